import { node } from "#node";
import { type Decision, details, type Reason } from "./call.js";
import { codeOf, connectError, LimitdError, messageOf, nodeError } from "./errors.js";
import { type Answer, type Fields, type Link, type LinkSettings, LOGIN_MS, type Message, OLD_NODE_MS, type Role, type Try } from "./link.js";
import { camelCased } from "./records.js";
import { now } from "./time.js";

const LEADER_HEADER = "Limitd-Leader";
const MAX_RESPONSE_BYTES = 1 << 20;
const CLOSED_CODES = /^(UND_ERR_SOCKET|ECONNRESET|EPIPE)$/;
/** For this long, retries share a refused connection. A `fetch` for each would fill the event loop in an outage. */
const REFUSED_MS = 100;
const SETTLED = { commit: "committed", cancel: "cancelled", abandon: "cancelled", renew: "renewed" };

function baseOf(text: string, index: number): string {
  const url = /^https?:\/\/[^/?#@\s]+(\/[^?#]*)?$/i.test(text.trim()) && URL.canParse(text) && new URL(text);
  if (!url) { // the text is not repeated, because it may hold a password
    throw new LimitdError("invalid_request", `urls[${index}] must be like http://127.0.0.1:8381, without a user or query`);
  }
  return url.href.replace(/\/+$/, "");
}

async function bodyOf(response: Response): Promise<Record<string, unknown>> {
  const [reader, decoder] = [response.body?.getReader(), new TextDecoder()];
  let [text, size] = ["", 0];
  for (let part = await reader?.read(); part?.value; part = await reader?.read()) {
    size += part.value.length;
    if (size > MAX_RESPONSE_BYTES) {
      await reader?.cancel();
      return {};
    }
    text += decoder.decode(part.value, { stream: true });
  }
  try {
    return Object(JSON.parse(text));
  } catch {
    return { text };
  }
}

function requestOf(message: Message, waitMs: number, newId: boolean): [path: string, body?: object] {
  if (message.op === "command") return [message.path, message.body];
  if (message.op === "decide") {
    const { key, limit, limits, policy, attributes = [], cost, id, ttlMs } = message;
    const options = {
      cost, ...(message.sendsId && { id }), ...(newId && { new_id: true }), ...(message.peek && { peek: true }),
      ...(ttlMs > 0 && { hold: id, ttl: `${ttlMs}ms` }), ...(waitMs > 0 && { wait: `${waitMs}ms` }),
    };
    if (limits) return ["/v1/take", { limits, ...options }];
    if (policy === undefined) return ["/v1/take", { key, limit, ...options }];
    return [`/v1/check/${encodeURIComponent(policy)}`, { attributes: Object.fromEntries(attributes), ...options }];
  }
  const hold = `/v1/holds/${encodeURIComponent(message.hold)}`;
  if (message.op === "renew") return [`${hold}/renew`, { ttl: `${message.ttlMs}ms` }];
  if (message.op !== "commit") return [`${hold}/cancel`, message.op === "abandon" ? { abandon: true } : {}];
  const { cost, costs, outcome } = message.report;
  return [`${hold}/commit`, Array.isArray(costs) ? { cost, costs, outcome } : { cost, attributes: costs, outcome }];
}

/** Reads a decision, or returns undefined if the response is not one. */
function decisionOf(body: Record<string, unknown>, response: Response): Decision | undefined {
  const numbers = [body.limit, body.remaining, body.retry_after_ms, body.reset_after_ms, body.delay_ms, body.at_ms];
  const agrees = body.allowed === true ? response.status === 200 : body.allowed === false && response.status >= 400;
  if (!agrees || !numbers.every(Number.isInteger) || typeof body.reason !== "string") return undefined;
  const decision: Decision = {
    allowed: body.allowed === true,
    limit: Number(body.limit),
    remaining: Number(body.remaining),
    retryAfterMs: Number(body.retry_after_ms),
    resetAfterMs: Number(body.reset_after_ms),
    delayMs: Number(body.delay_ms),
    reason: body.reason as Reason,
    flags: Array.isArray(body.flags) ? body.flags : [],
  };
  if (typeof body.policy === "string") decision.policy = body.policy;
  if (typeof body.rule === "string") decision.rule = body.rule;
  if (Array.isArray(body.limits)) decision.limits = body.limits.map((limit) => camelCased(limit));
  const { headers } = response;
  const reset = headers.get("RateLimit")?.match(/;[tw]=(\d+)/)?.[1] ?? headers.get("RateLimit-Reset") ?? headers.get("X-RateLimit-Reset");
  details.set(decision, {
    at: Number(body.at_ms),
    moreIn: reset === null ? undefined : Number(reset),
    hidden: reset === null && decision.policy !== undefined,
    silent: !headers.has("Retry-After") && decision.policy !== undefined,
  });
  return decision;
}

function answerOf(message: Message, body: Fields, response: Response): Answer | undefined {
  if (message.op === "decide") return decisionOf(body, response);
  if (response.status !== 200) return undefined;
  if (message.op === "command") return (message.expects ? message.expects in body : !("text" in body)) ? body : undefined;
  const settled = body[SETTLED[message.op]];
  return typeof settled === "boolean" ? settled : undefined;
}

function problemOf(body: Record<string, unknown>, { status }: Response, url: string): Error {
  const { code, message } = Object(body.error);
  if (typeof body.may_have_charged === "boolean" && typeof code === "string" && body.status === status) return nodeError(code, message);
  if (status === 400 && /HTTP request to an HTTPS server/.test(String(body.text))) return new LimitdError("tls", `${url} requires TLS; use https://`);
  const detail = `${url} answered with status ${status}, and not as limitd does`;
  return status >= 500 ? new Error(detail) : new LimitdError("unexpected_response", detail);
}

/** A RESP port closes an HTTP request without an answer, as a failing node does. Only a PING tells them apart. */
function speaksResp({ protocol, hostname, port }: URL, signal: AbortSignal): Promise<boolean> {
  return new Promise((resolve) => {
    if (!node || signal.aborted) return resolve(false);
    const secure = protocol === "https:";
    const end = (found: boolean) => {
      socket.destroy();
      resolve(found);
    };
    const dial = node.dialer(secure ? {} : undefined);
    const socket = dial(hostname.replace(/^\[|\]$/g, ""), Number(port) || (secure ? 443 : 80), (bytes) => {
      end(/^(\+PONG|-[A-Z]+ )/.test(new TextDecoder().decode(bytes)));
    });
    socket.on("error", () => end(false));
    socket.on("close", () => end(false));
    signal.addEventListener("abort", () => end(false));
    socket.write("PING\r\n");
  });
}

/** A node's HTTP API. Calls share no timer or promise, because an edge runtime may drop those when a request ends. */
export class HttpLink implements Link {
  readonly name: string;
  follows = false;
  onRefusal?: (error: Error) => void;
  #speaksHttp = false;
  #oldUntil = -Infinity;
  #refused?: { error: unknown; until: number };
  readonly #settings: LinkSettings;
  readonly #headers: Record<string, string> = { "Content-Type": "application/json" };
  /** When the last check of the login began, the last that found the node alive, and the last that met no login delay. */
  readonly #checks = { latest: -Infinity, alive: -Infinity, passed: -Infinity };

  constructor(url: string, index: number, settings: LinkSettings) {
    this.name = baseOf(url, index);
    this.#settings = settings;
    if (settings.login) {
      const bytes = new TextEncoder().encode(`${settings.login.user}:${settings.login.password}`);
      this.#headers.Authorization = `Basic ${btoa(String.fromCharCode(...bytes))}`;
    }
  }

  async send(message: Message, attempt: Try): Promise<Answer> {
    if (!attempt.first && this.#refused && attempt.began < this.#refused.until) throw this.#refused.error;
    const newId = message.op === "decide" && message.newId && attempt.began >= this.#oldUntil;
    const [[path, request], stop] = [requestOf(message, attempt.waitMs, newId), new AbortController()];
    const abort = () => stop.abort();
    const delay = () => Math.max(0, Math.ceil(attempt.due - now()));
    const watch = () => {
      const error = attempt.overdue();
      if (error) stop.abort(error);
      else timer = setTimeout(watch, delay());
    };
    let timer = setTimeout(watch, delay());
    attempt.signal?.addEventListener("abort", abort);
    attempt.sent = true;
    try {
      const response = await this.#request(path, request, stop.signal);
      this.#speaksHttp = true;
      this.#refused = undefined;
      const body = await bodyOf(response);
      const answer = answerOf(message, body, response);
      if (answer === undefined) throw problemOf(body, response, this.name);
      if (message.op === "decide") this.follows = response.headers.get(LEADER_HEADER) === "false";
      return answer;
    } catch (error) {
      if (newId && codeOf(error) === "invalid_request" && /unknown.*"new_id"/.test(messageOf(error))) {
        this.#oldUntil = now() + OLD_NODE_MS;
        attempt.signal?.throwIfAborted();
        return this.send(message, attempt);
      }
      const { code, name } = Object(Object(error).cause);
      if (code === "ECONNREFUSED") {
        attempt.sent = false;
        this.#refused = { error, until: now() + REFUSED_MS };
      }
      const broken = name === "HTTPParserError" || CLOSED_CODES.test(String(code));
      if (broken && !this.#speaksHttp && (await speaksResp(new URL(this.name), stop.signal))) {
        throw new LimitdError("unexpected_response", `${this.name} is a RESP port; use addrs, or give urls the HTTP port`, { cause: error });
      }
      throw connectError(this.name, error);
    } finally {
      clearTimeout(timer);
      attempt.signal?.removeEventListener("abort", abort);
    }
  }

  async role(thorough: boolean): Promise<Role> {
    const leads = (await this.#head("/healthz")).headers.get(LEADER_HEADER);
    this.follows = leads === "false";
    if (leads === "true") return "leader";
    return thorough && (await this.#head("/readyz")).ok ? "follower" : "cut off";
  }

  /** An empty call is invalid on any node, even without a quorum, but its credentials are checked first. */
  async login(): Promise<boolean> {
    const response = await this.#request("/v1/take", {}, AbortSignal.timeout(LOGIN_MS));
    return response.status !== 401 && typeof (await bodyOf(response)).may_have_charged === "boolean";
  }

  /** A node that answers a health check, but not an empty call, is delaying a failed login. */
  loginPending({ began: since }: Try): boolean {
    const [checks, began] = [this.#checks, now()];
    if (this.#settings.login && checks.latest < since) {
      checks.latest = began;
      const note = (fact: "alive" | "passed") => (checks[fact] = Math.max(checks[fact], began));
      this.#head("/healthz").then(() => note("alive"), () => {});
      this.#request("/v1/take", {}, AbortSignal.timeout(LOGIN_MS))
        .then(async (response) => {
          if (response.status === 401) return this.onRefusal?.(problemOf(await bodyOf(response), response, this.name));
          note("passed");
          await response.body?.cancel();
        })
        .catch(() => note("passed"));
    }
    return checks.alive >= since && checks.passed < since;
  }

  disconnect(): void {}

  #request(path: string, body: object | undefined, signal: AbortSignal): Promise<Response> {
    return fetch(this.name + path, { method: body ? "POST" : "GET", headers: this.#headers, body: JSON.stringify(body), redirect: "manual", signal });
  }

  #head(path: string): Promise<Response> {
    return fetch(this.name + path, { method: "HEAD", redirect: "manual", signal: AbortSignal.timeout(this.#settings.attemptMs) });
  }
}
