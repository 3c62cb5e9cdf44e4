import type { NodeRequest } from "./address.js";
import { type Attributes, CALL_OPTIONS, type CallOptions, checkFallback, checkOptions, type Decision } from "./call.js";
import { type Fallback, type Limit, Question, type Target, wholeNumber } from "./call.js";
import { Cluster } from "./cluster.js";
import { Decider } from "./decider.js";
import { LimitdError } from "./errors.js";
import { type FetchOptions, Provider } from "./fetch.js";
import { type HoldCall, Holds, type Work } from "./hold.js";
import { HttpLink } from "./http.js";
import type { Link, TlsOptions } from "./link.js";
import * as middleware from "./middleware.js";
import type { Describe, ExpressMiddleware, ExpressOptions, Handler, HandlerOptions, HonoContext, HonoMiddleware, Host, NodeResponse } from "./middleware.js";
import { Operations } from "./operations.js";
import { respLinks } from "./resp.js";
import { CLOSE_MS, Settler, type Stats } from "./settler.js";
import { MAX_MS, now } from "./time.js";

export interface Options {
  /**
   * The nodes' RESP listeners, such as `127.0.0.1:6381`.
   * There can be up to 64. 1,000 calls of a client can queue at the leader, and further ones poll.
   */
  addrs?: readonly string[];
  /** Connects to `addrs` with TLS. `true` trusts the default CAs. */
  tls?: boolean | TlsOptions;
  /**
   * In place of `addrs`, for runtimes without sockets: the HTTP listeners, such as `http://127.0.0.1:8381`.
   * For TLS, use `https://` and `NODE_EXTRA_CA_CERTS`. `fetch` cannot connect while a name's lookup takes
   * longer than an attempt, so with slow DNS, use `addrs`.
   */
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
  /**
   * How long a call with a fallback waits for the cluster. Default: 200 ms.
   * In a long outage, two calls a second still wait, as probes. Over `urls`, a very busy process can fall
   * back before it learns that its login or call is refused.
   */
  fallbackTimeoutMs?: number;
  /** If false, the client uses the first node that works, and returns to an earlier one when that works again. Default: true. */
  followLeader?: boolean;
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

const OPTIONS = new Set([
  "addrs", "tls", "urls", "user", "password", "timeoutMs", "attemptTimeoutMs", "fallback", "fallbackTimeoutMs", "followLeader", "onError",
]);

const PEEK_FIELDS = new Set(["key", "limit", "policy", "attributes", "limits", "cost", "signal"]);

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

/**
 * A client of one cluster. Create it once and share it.
 * Pending commits keep the process alive for 15 s, but idle connections do not.
 */
export class Limitd extends Operations {
  readonly #decider: Decider;
  readonly #holds: Holds;
  readonly #host: Host;
  readonly #provider: Provider;

  constructor(options: Options) {
    const { timeoutMs = 5000, attemptTimeoutMs, fallback, fallbackTimeoutMs, followLeader = true, onError } = checkOptions(options, OPTIONS);
    if (typeof followLeader !== "boolean") throw new LimitdError("invalid_request", "followLeader must be true or false");
    const settings = {
      timeoutMs: wholeNumber("timeoutMs", timeoutMs, 1, MAX_MS),
      fallback: checkFallback(fallback ?? "closed"),
      fallbackTimeoutMs: wholeNumber("fallbackTimeoutMs", fallbackTimeoutMs ?? 200, 1, MAX_MS),
      onError: onError ?? sparseLog(),
    };
    const attemptMs = wholeNumber("attemptTimeoutMs", attemptTimeoutMs ?? Math.min(2000, Math.ceil(timeoutMs / 2)), 1, MAX_MS);
    const links = linksOf(options, attemptMs, timeoutMs);
    const secured = Boolean(options.password || options.tls) || links.some(({ name }) => name.startsWith("https://"));
    const cluster = new Cluster(links, attemptMs, secured, followLeader);
    const onLost = onError ?? ((error: unknown) => console.error(String(error)));
    super(cluster, timeoutMs);
    this.#decider = new Decider(cluster, settings);
    this.#holds = new Holds(this.#decider, new Settler(cluster, settings, onLost));
    this.#host = { client: this, decider: this.#decider, warn: this.#holds.settler.warn };
    this.#provider = new Provider(this, this.#host.warn);
  }

  /** Charges a key if it is within a limit such as `100/min`. A denial is not an error. */
  take(key: string, limit: string, options: CallOptions = {}): Promise<Decision> {
    return this.#charge({ key, limit }, options);
  }

  /** Charges all of up to 32 limits, or none. */
  takeAll(limits: readonly Limit[], options: CallOptions = {}): Promise<Decision> {
    return this.#charge({ limits }, options);
  }

  /** Charges a call if a policy admits it. A denial is not an error. */
  check(policy: string, attributes: Attributes, options: CallOptions = {}): Promise<Decision> {
    return this.#charge({ policy, attributes }, options);
  }

  async #charge(target: Target, options: CallOptions): Promise<Decision> {
    const decider = this.#decider;
    try {
      return decider.count(await decider.admit(new Question(target, checkOptions(options, CALL_OPTIONS)), options));
    } catch (error) {
      decider.countError(error, options);
      throw error;
    }
  }

  /** Says whether a call would be admitted, and charges nothing. It never falls back. */
  async peek(call: Target & Pick<CallOptions, "cost" | "signal">): Promise<Decision> {
    const question = new Question(checkOptions(call, PEEK_FIELDS), call, 0, true);
    return await this.#decider.admit(question, { fallback: "closed", signal: call.signal });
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
    return { ...this.#decider.counts, ...this.#holds.settler.stats() };
  }

  /** @internal */
  get settling(): boolean {
    return this.#holds.settler.busy;
  }

  /** Refuses new calls, ends open streams, and waits for running work and pending commits: 15 s by default. */
  async close(options: { timeoutMs?: number } = {}): Promise<void> {
    const { timeoutMs = CLOSE_MS } = checkOptions(options, new Set(["timeoutMs"]));
    wholeNumber("timeoutMs", timeoutMs, 0, MAX_MS);
    this.#decider.cluster.closed = true;
    await this.#holds.close(timeoutMs);
    this.#decider.cluster.disconnect();
  }

  /** Returns a `fetch` that waits for a turn before each try, and shares a provider's pause with all workers. */
  fetch(describe: Describe<[Request]>, options: FetchOptions = {}): (input: string | URL | Request, init?: RequestInit) => Promise<Response> {
    return this.#provider.wrap(describe, options);
  }

  /** Middleware for Express. Handlers find the decision in `res.locals.limitd`. */
  express<Req extends NodeRequest, Res extends NodeResponse = NodeResponse>(
    describe: Describe<[Req]>, options: ExpressOptions<Req, Res> = {},
  ): ExpressMiddleware<Req, Res> {
    return middleware.express(this.#host, describe, options);
  }

  /** Middleware for Hono. */
  hono<Context extends HonoContext>(describe: Describe<[Context]>, options: HandlerOptions<Context> = {}): HonoMiddleware<Context> {
    return middleware.hono(this.#host, describe, options);
  }

  /** Limits a function from a Fetch request to a response, such as a Next.js route or an edge function. */
  protect<Req extends Request, Rest extends unknown[] = []>(
    describe: Describe<[Req, ...Rest]>, handler: Handler<[Req, ...Rest]>, options: HandlerOptions<Req> = {},
  ): (request: Req, ...rest: Rest) => Promise<Response> {
    return middleware.protect<[Req, ...Rest]>(this.#host, describe, handler, options);
  }
}
