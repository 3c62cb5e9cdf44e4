import { LimitdError, UnavailableError } from "./errors.js";
import { now, retryPause, sleep } from "./time.js";

/** Extracts the result from a response, or returns undefined if it has none. */
export type Reader<T> = (body: Record<string, unknown>, response: Response) => T | undefined;

const LEADER_HEADER = "Limitd-Leader";
const TEMPORARY = new Set(["clusterdown", "tryagain", "indoubt", "busy", "loading"]);
const MAX_RESPONSE_BYTES = 1 << 20;
/** How often an unanswered call looks for another leader. */
const LATE_MS = 200;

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
    return {};
  }
}

/** Sends requests that are safe to repeat to the leader, or to any node that answers. */
export class Cluster {
  readonly #urls: string[];
  readonly #headers: Record<string, string> = { "Content-Type": "application/json" };
  readonly #attemptMs: number;
  #current = 0;
  // Times rather than promises, because an edge runtime may drop a search when its request ends.
  #searchedAt = -Infinity;
  #leader = { node: -1, foundAt: -Infinity };

  constructor(urls: readonly string[], credentials: string | undefined, attemptMs: number) {
    if (!Array.isArray(urls) || urls.length === 0 || urls.length > 64) {
      throw new LimitdError("invalid_request", 'urls must list 1 to 64 nodes, as in ["http://127.0.0.1:8381"]');
    }
    this.#urls = urls.map((url, i) => baseOf(String(url), i));
    this.#attemptMs = attemptMs;
    if (credentials !== undefined) {
      this.#headers.Authorization = `Basic ${btoa(String.fromCharCode(...new TextEncoder().encode(credentials)))}`;
    }
  }

  async post<T>(path: string, body: object, read: Reader<T>, timeoutMs: number, signal?: AbortSignal): Promise<T> {
    const [deadline, text, count] = [now() + timeoutMs, JSON.stringify(body), this.#urls.length];
    const strangers = new Set<number>();
    for (let tries = 1; ; tries++) {
      signal?.throwIfAborted();
      const node = this.#current;
      let failure: Error;
      try {
        const [response, answer] = await this.#attempt(node, path, text, deadline, signal);
        const result = read(answer, response);
        if (result !== undefined) {
          if (response.headers.get(LEADER_HEADER) === "false") this.#findLeader(node, 1000);
          return result;
        }
        failure = problemOf(answer, response, this.#urls[node]);
      } catch (error) {
        signal?.throwIfAborted();
        failure = new Error(`${this.#urls[node]}: ${messageOf(error)}`, { cause: error });
      }
      if (failure instanceof LimitdError) {
        // One wrong URL is a failed node. If all are wrong, that is no outage, and no fallback may hide it.
        const permanent = failure.code === "unexpected_response" ? strangers.add(node).size === count : !TEMPORARY.has(failure.code);
        if (permanent) throw failure;
      }
      if (this.#current === node) this.#current = (node + 1) % count;
      if (tries % count === 0) await sleep(Math.min(retryPause(tries / count - 1), deadline - now()), signal);
      if (deadline - now() < 2) { // a timer can fire a millisecond early
        throw new UnavailableError("unavailable", `no answer within ${Math.round(timeoutMs)} ms; last error: ${messageOf(failure)}`, { cause: failure });
      }
    }
  }

  async #attempt(node: number, path: string, body: string, deadline: number, signal?: AbortSignal) {
    const [began, stop] = [now(), new AbortController()];
    const abort = () => stop.abort();
    const timeout = setTimeout(() => stop.abort(new Error("timed out")), Math.ceil(Math.max(0, Math.min(this.#attemptMs, deadline - began))));
    const late = setInterval(() => {
      if (this.#leader.foundAt > began && this.#leader.node !== node) stop.abort(new Error("another node leads"));
      else this.#findLeader(node, LATE_MS / 2);
    }, LATE_MS);
    signal?.addEventListener("abort", abort);
    try {
      const init: RequestInit = { method: "POST", headers: this.#headers, body, redirect: "manual", signal: stop.signal };
      const response = await fetch(this.#urls[node] + path, init);
      return [response, await bodyOf(response)] as const;
    } finally {
      clearTimeout(timeout);
      clearInterval(late);
      signal?.removeEventListener("abort", abort);
    }
  }

  /** Asks the other nodes whether they lead. Any node answers correctly, so no call waits for this. */
  #findLeader(except: number, intervalMs: number): void {
    if (now() - this.#searchedAt < intervalMs) return;
    this.#searchedAt = now();
    for (const [node, url] of this.#urls.entries()) {
      if (node !== except) this.#probe(node, url).catch(() => {});
    }
  }

  async #probe(node: number, url: string): Promise<void> {
    const response = await fetch(`${url}/healthz`, { method: "HEAD", redirect: "manual", signal: AbortSignal.timeout(this.#attemptMs) });
    if (response.headers.get(LEADER_HEADER) === "true") {
      this.#current = node;
      this.#leader = { node, foundAt: now() };
    }
  }
}

function messageOf(error: unknown): string {
  if (error instanceof LimitdError) return error.detail;
  if (error instanceof TypeError && error.cause instanceof Error) return error.cause.message || error.message; // of fetch
  return error instanceof Error ? error.message : String(error);
}

function problemOf(body: Record<string, unknown>, { status }: Response, url?: string): Error {
  const { code, message } = Object(body.error);
  if (typeof body.may_have_charged === "boolean" && typeof code === "string" && body.status === status) {
    return code === "oom" ? new UnavailableError(code, message) : new LimitdError(code, message);
  }
  const detail = `${url} answered with status ${status}, and not as limitd does`;
  return status >= 500 ? new Error(detail) : new LimitdError("unexpected_response", detail);
}
