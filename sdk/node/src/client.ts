import type { NodeRequest } from "./address.js";
import { type Attributes, type CallOptions, checkFallback, type Decision, type Fallback, wholeNumber } from "./call.js";
import { Cluster } from "./cluster.js";
import { Decider } from "./decider.js";
import { LimitdError } from "./errors.js";
import { type HoldCall, withHold, type Work } from "./hold.js";
import * as middleware from "./middleware.js";
import type { Describe, ExpressMiddleware, Handler, HonoContext, HonoMiddleware, MiddlewareOptions } from "./middleware.js";
import { MAX_MS, now } from "./time.js";

export interface Options {
  /** The nodes' HTTP listeners, such as `http://127.0.0.1:8381`. */
  urls: readonly string[];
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
  /** Receives the errors that are not thrown. The default logs one in 10 s. */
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

/** A client of one cluster. Create it once and share it. It needs no closing. */
export class Limitd {
  readonly #decider: Decider;

  constructor({ urls, user, password, timeoutMs = 5000, attemptTimeoutMs, fallback, fallbackTimeoutMs, onError, ...unknown }: Options) {
    for (const name of Object.keys(unknown)) throw new LimitdError("invalid_request", `unknown option ${name}`);
    if (user && !password) throw new LimitdError("invalid_request", "a user needs a password");
    const settings = {
      timeoutMs: wholeNumber("timeoutMs", timeoutMs, 1, MAX_MS),
      fallback: checkFallback(fallback ?? "closed"),
      fallbackTimeoutMs: wholeNumber("fallbackTimeoutMs", fallbackTimeoutMs ?? 200, 1, MAX_MS),
      onError: onError ?? sparseLog(),
    };
    const attemptMs = wholeNumber("attemptTimeoutMs", attemptTimeoutMs ?? Math.min(2000, Math.ceil(timeoutMs / 2)), 1, MAX_MS);
    this.#decider = new Decider(new Cluster(urls, password ? `${user || "default"}:${password}` : undefined, attemptMs), settings);
  }

  /** Charges a key if it is within a limit such as `100/min`. A denial is not an error. */
  async take(key: string, limit: string, options: CallOptions = {}): Promise<Decision> {
    return (await this.#decider.admit({ ...checkOptions(options), key, limit })).decision;
  }

  /** Charges a call if a policy admits it. A denial is not an error. */
  async check(policy: string, attributes: Attributes, options: CallOptions = {}): Promise<Decision> {
    return (await this.#decider.admit({ ...checkOptions(options), policy, attributes })).decision;
  }

  /**
   * Holds the cost while `work` runs, and returns its result. It commits when `work` returns, and
   * cancels if it throws before it has reported anything. A denial is a `DeniedError`.
   */
  reserve<T>(call: HoldCall, work: Work<T>): Promise<T> {
    return withHold(this.#decider, call, false, work);
  }

  /** `reserve` for work of unknown length, under a limit such as `concurrent:10`. It renews every third of `ttlMs`. */
  acquire<T>(call: HoldCall, work: Work<T>): Promise<T> {
    return withHold(this.#decider, call, true, work);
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

/** Without this, `take(key, limit, 5)` would charge 1. */
function checkOptions(options: CallOptions): CallOptions {
  if (typeof options !== "object") throw new LimitdError("invalid_request", "options must be an object, such as { cost: 5 }");
  return options;
}
