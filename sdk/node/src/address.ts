import { wholeNumber } from "./call.js";

/** The parts of Node's and Express's request that this package uses. */
export interface NodeRequest {
  headers: Record<string, string | string[] | undefined>;
  socket: { remoteAddress?: string };
  url?: string;
}

const IPV4 = /^((25[0-5]|2[0-4]\d|1\d\d|[1-9]?\d)\.){3}(25[0-5]|2[0-4]\d|1\d\d|[1-9]?\d)$/;

/** The canonical form of an IPv6 address, in which all groups are hexadecimal. */
const compress = (ip: string) => new URL(`http://[${ip}]`).hostname.slice(1, -1);

function groupsOf(ip: string): string[] {
  const [head = [], tail = []] = ip.split("::").map((part) => (part ? part.split(":") : []));
  return [...head, ...Array<string>(8 - head.length - tail.length).fill("0"), ...tail];
}

function parseIp(text = ""): string | undefined {
  const host = text.trim().replace(/^\[(.*)\]:\d+$|^([\d.]+):\d+$/, "$1$2").replace(/%.*/, "");
  if (IPV4.test(host)) return host;
  if (!/^[\da-f:.]+$/i.test(host) || !URL.canParse(`http://[${host}]`)) return undefined;
  const ip = compress(host);
  if (!/^::ffff:\w+:\w+$/.test(ip)) return ip;
  return groupsOf(ip).slice(6).map((group) => parseInt(group, 16)).flatMap((n) => [n >> 8, n & 255]).join(".");
}

/** A request of Node, Express or the Fetch API, or Hono's request or context. */
type AnyRequest = NodeRequest | Request | { raw: Request } | { req: { raw: Request } };

/** The peer of a Fetch request from @hono/node-server, which keeps Node's request under a symbol. */
function peerOf(request: Request): string | undefined {
  const parts = Object.getOwnPropertySymbols(request).map((symbol) => Reflect.get(request, symbol));
  const incoming = parts.find((part) => part?.rawHeaders);
  return incoming && (incoming.socket?.remoteAddress ?? "unknown"); // a closed socket has no address
}

/**
 * The caller's address, for an attribute of type `ip`. Behind n proxies that append to X-Forwarded-For it is
 * the n-th entry from the right, which the caller cannot forge. Without such an entry it is the peer's
 * address, or "unknown". Outside @hono/node-server a Fetch request has no peer, so pass the one that your runtime reports.
 */
export function clientIp(request: AnyRequest, proxies = 0, peer?: string): string {
  wholeNumber("proxies", proxies, 0);
  let forwarded: string;
  if ("socket" in request) {
    forwarded = String(request.headers["x-forwarded-for"] ?? "");
    peer ??= request.socket.remoteAddress;
  } else {
    const raw = "req" in request ? request.req.raw : "raw" in request ? request.raw : request;
    peer ??= peerOf(raw);
    if (proxies === 0 && peer === undefined) {
      throw new TypeError("limitd: a Fetch request has no address; pass the number of proxies or the peer");
    }
    forwarded = raw.headers.get("X-Forwarded-For") ?? "";
  }
  const hop = proxies > 0 ? forwarded.split(",").at(-proxies) : undefined;
  return parseIp(hop) ?? parseIp(peer) ?? "unknown";
}

/** `clientIp` as a key. It counts IPv6 by /64, because one caller controls all of that. */
export function ipKey(request: AnyRequest, proxies = 0, peer?: string): string {
  const ip = clientIp(request, proxies, peer);
  return ip.includes(":") ? `${compress(`${groupsOf(ip).slice(0, 4).join(":")}::`)}/64` : ip;
}
