// A Fetch handler that allows each address 5 requests a minute, as a Next.js route or an edge function.
import { ipKey, Limitd } from "limitd";

const limitd = new Limitd({ urls: ["http://127.0.0.1:8381", "http://127.0.0.1:8382", "http://127.0.0.1:8383"] });

// The number of proxies that append to X-Forwarded-For, such as your platform's own. Counting one
// that is not there would let callers choose their address. With none, the runtime must report the peer.
const PROXIES = 0;

export const GET = limitd.protect(
  (request) => ({ key: `edge:${ipKey(request, PROXIES)}`, limit: "5/min" }),
  () => new Response("Hello\n"),
);

export default { fetch: GET };
