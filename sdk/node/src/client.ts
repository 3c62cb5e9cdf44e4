import type { NodeRequest } from "./address.js";
import { type Attributes, CALL_OPTIONS, type CallOptions, checkFallback, checkOptions, type Decision } from "./call.js";
import { type Fallback, Question, wholeNumber } from "./call.js";
import { Cluster } from "./cluster.js";
import { Decider } from "./decider.js";
import { LimitdError } from "./errors.js";
import { type HoldCall, Holds, type Work } from "./hold.js";
import { HttpLink } from "./http.js";
import type { Link, TlsOptions } from "./link.js";
import * as middleware from "./middleware.js";
import type { Describe, ExpressMiddleware, Handler, HonoContext, HonoMiddleware, MiddlewareOptions } from "./middleware.js";
import { respLinks } from "./resp.js";
import { CLOSE_MS, Settler, type Stats } from "./settler.js";
import { MAX_MS, now } from "./time.js";

export interface Options {
  /** The nodes' RESP listeners, such as `127.0.0.1:6381`. */
  addrs?: readonly string[];
  /** Connects to `addrs` with TLS. `true` trusts the default CAs. */
  tls?: boolean | TlsOptions;
  /** In place of `addrs`, for runtimes without sockets: the HTTP listeners, such as `http://127.0.0.1:8381`. */
  urls?: readonly string[];
  /** Default: the default user. */
  user?: string;
  password?: string;
  /** Bounds a call with its retries. Keep it below the cluster's `limits.id_ttl`. Default: 5 s. */
  timeoutMs?: number;
  /** Bounds one try on one node. Default: 2 s, or half of `timeoutMs` if that is less. */
  attemptTimeoutMs?: number;
  /** What decides when the cluster cannot. Default: `closed`. */
  fallback?: Fallback;
  /** How long a call with a fallback waits for the cluster. Default: 200 ms. */
  fallbackTimeoutMs?: number;
  /** Receives the errors that are not thrown. The default logs every lost commit, and one other error in 10 s. */
  onError?: (error: unknown) => void;
}

function sparseLog(): (error: unknown) => void {
  let loggedAt = -Infinity;
  return (error) => {
    if (now() - loggedAt < 10_000) return;
    loggedAt = now();
    console.warn("rate limit call failed:", JSON.stringify(String(error)));
  };
}

const OPTIONS = new Set(["addrs", "tls", "urls", "user", "password", "timeoutMs", "attemptTimeoutMs", "fallback", "fallbackTimeoutMs", "onError"]);

function linksOf({ addrs, tls, urls, user, password }: Options, attemptMs: number, timeoutMs: number): Link[] {
  const nodes = addrs ?? urls;
  if (!Array.isArray(nodes) || nodes.length === 0 || nodes.length > 64 || (addrs && urls)) {
    throw new LimitdError("invalid_request", 'either addrs or urls must list 1 to 64 nodes, as in addrs: ["127.0.0.1:6381"]');
  }
  if (user && !password) throw new LimitdError("invalid_request", "a user needs a password");
  const settings = { login: password ? { user: String(user || "default"), password: String(password) } : undefined, attemptMs, timeoutMs };
  if (addrs) return respLinks(addrs, tls ?? false, settings);
  if (tls) throw new LimitdError("invalid_request", "tls is for addrs; with urls, use https://");
  return nodes.map((url, i) => new HttpLink(String(url), i, settings));
}

/** A client of one cluster. Create it once and share it. */
export class Limitd {
  readonly #decider: Decider;
  readonly #holds: Holds;

  constructor(options: Options) {
    const { timeoutMs = 5000, attemptTimeoutMs, fallback, fallbackTimeoutMs, onError } = checkOptions(options, OPTIONS);
    const settings = {
      timeoutMs: wholeNumber("timeoutMs", timeoutMs, 1, MAX_MS),
      fallback: checkFallback(fallback ?? "closed"),
      fallbackTimeoutMs: wholeNumber("fallbackTimeoutMs", fallbackTimeoutMs ?? 200, 1, MAX_MS),
      onError: onError ?? sparseLog(),
    };
    const attemptMs = wholeNumber("attemptTimeoutMs", attemptTimeoutMs ?? Math.min(2000, Math.ceil(timeoutMs / 2)), 1, MAX_MS);
    const links = linksOf(options, attemptMs, timeoutMs);
    const secured = Boolean(options.password || options.tls) || links.some(({ name }) => name.startsWith("https://"));
    const cluster = new Cluster(links, attemptMs, secured);
    const onLost = onError ?? ((error: unknown) => console.error(String(error)));
    this.#decider = new Decider(cluster, settings);
    this.#holds = new Holds(this.#decider, new Settler(cluster, settings, onLost));
  }

  /** Charges a key if it is within a limit such as `100/min`. A denial is not an error. */
  async take(key: string, limit: string, options: CallOptions = {}): Promise<Decision> {
    return await this.#decider.admit(new Question({ key, limit }, checkOptions(options, CALL_OPTIONS)), options);
  }

  /** Charges a call if a policy admits it. A denial is not an error. */
  async check(policy: string, attributes: Attributes, options: CallOptions = {}): Promise<Decision> {
    return await this.#decider.admit(new Question({ policy, attributes }, checkOptions(options, CALL_OPTIONS)), options);
  }

  /**
   * Holds the cost while `work` runs, and returns its result. It commits when `work` returns or is aborted,
   * and cancels if it throws another error before it has reported anything. A denial is a `DeniedError`.
   */
  reserve<T>(call: HoldCall, work: Work<T>): Promise<T> {
    return this.#holds.run(call, false, work);
  }

  /** `reserve` for work of unknown length, under a limit such as `concurrent:10`. It renews every third of `ttlMs`. */
  acquire<T>(call: HoldCall, work: Work<T>): Promise<T> {
    return this.#holds.run(call, true, work);
  }

  stats(): Stats {
    return this.#holds.settler.stats();
  }

  /** Refuses new calls, ends open streams, and waits for running work and pending commits: 15 s by default. */
  async close(options: { timeoutMs?: number } = {}): Promise<void> {
    const { timeoutMs = CLOSE_MS } = checkOptions(options, new Set(["timeoutMs"]));
    wholeNumber("timeoutMs", timeoutMs, 0, MAX_MS);
    this.#decider.cluster.closed = true;
    await this.#holds.close(timeoutMs);
    this.#decider.cluster.disconnect();
  }

  /** Middleware for Express. Handlers find the decision in `res.locals.limitd`. */
  express<Req extends NodeRequest>(describe: Describe<[Req]>, options: MiddlewareOptions<Req> = {}): ExpressMiddleware<Req> {
    return middleware.express(this.#decider, describe, options);
  }

  /** Middleware for Hono. */
  hono<Context extends HonoContext>(describe: Describe<[Context]>, options: MiddlewareOptions<Context> = {}): HonoMiddleware<Context> {
    return middleware.hono(this.#decider, describe, options);
  }

  /** Limits a function from a Fetch request to a response, such as a Next.js route or an edge function. */
  protect<Req extends Request, Rest extends unknown[] = []>(
    describe: Describe<[Req, ...Rest]>, handler: Handler<[Req, ...Rest]>, options: MiddlewareOptions<Req> = {},
  ): (request: Req, ...rest: Rest) => Promise<Response> {
    return middleware.protect<[Req, ...Rest]>(this.#decider, describe, handler, options);
  }
}
