import type { NodeRequest } from "./address.js";
import { type Call, CALL_FIELDS, checkOptions, type Decision, limitsIn, wholeNumber } from "./call.js";
import { charge } from "./charge.js";
import type { Limitd } from "./client.js";
import type { Decider } from "./decider.js";
import { DeniedError, LimitdError } from "./errors.js";
import type { Hold } from "./hold.js";
import { denial, failure, type HeaderValues, limitHeaders, moreIn, type Refusal, responseOf, type ResponseOptions, sharedHeaders } from "./response.js";
import { type Settle, Ticket } from "./settle.js";
import { MAX_MS, sleep } from "./time.js";

// A limit of nesting. If you nest protect inside limitd.hono, a reported outcome misses the outer
// hold when something between them replaces the Request. app.mount does that, and so does bodyLimit
// for a chunked body. Use one kind of middleware there.

/** Says what a request is charged to. */
export type Describe<Args extends unknown[]> = (...args: Args) => Call | Promise<Call>;

export interface MiddlewareOptions<Req> extends ResponseOptions {
  /** Exempts the requests for which it returns true, such as health checks. */
  skip?: (request: Req) => boolean | Promise<boolean>;
  /** Holds the cost until the response has ended, and then says by its status how it counts. A hang-up is `fail`. */
  settle?: Settle;
  /** With `settle`: how long the hold outlasts a crash of this process. Default: 60 s. */
  ttlMs?: number;
}

export interface ExpressOptions<Req, Res = NodeResponse> extends MiddlewareOptions<Req> {
  /**
   * Answers a request that was denied or could not be checked, and must end the response. Its status, Retry-After and
   * rate limit headers are already set. An error goes to Express's error handlers.
   */
  onRefusal?: (request: Req, response: Res, refusal: Refusal) => unknown;
}

/** The options of `hono` and `protect`. */
export interface HandlerOptions<Req> extends MiddlewareOptions<Req> {
  /**
   * Returns the answer to a request that was denied or could not be checked, or undefined for the problem document.
   * The middleware adds Retry-After and the rate limit headers, and replaces status 200 with that of the refusal.
   */
  onRefusal?: (request: Req, refusal: Refusal) => Response | undefined | Promise<Response | undefined>;
}

interface Emitter {
  destroyed?: boolean;
  once?(event: string, listener: () => void): unknown;
  off?(event: string, listener: () => void): unknown;
}

/** The parts of Express's response that the middleware uses. */
export interface NodeResponse extends Emitter {
  statusCode: number;
  locals?: Record<string, unknown>;
  setHeader(name: string, value: string): unknown;
  end(body: string): unknown;
}

export type ExpressMiddleware<Req, Res = NodeResponse> = (request: Req, response: Res, next: (error?: unknown) => void) => void;

/** The parts of Hono's context that the middleware uses. */
export interface HonoContext {
  req: { raw: Request; path: string; header(name: string): string | undefined };
  res?: Response;
  finalized?: boolean;
  header(name: string, value: string): void;
}

export type HonoMiddleware<Context> = (context: Context, next: () => Promise<void>) => Promise<Response | undefined>;

export type Handler<Args extends unknown[]> = (...args: Args) => Response | Promise<Response>;

/** What the middleware needs from its client. */
export interface Host {
  client: Limitd;
  decider: Decider;
  warn(error: unknown): void;
}

const OPTIONS = new Set(["retryAfterOnly", "skip", "settle", "ttlMs", "onRefusal"]);
const tickets = new WeakMap<object, Ticket>();

/**
 * The hold that the innermost middleware with `settle` has taken for a request of Express or Fetch, or for Hono's context.
 * An outcome reported on it applies to all holds of the request.
 */
export const holdOf = (request: object): Hold | undefined => tickets.get(request)?.hold;

/** Hono's context shares its holds with its request, which `protect` may have seen. */
function attach(request: object, ticket: Ticket): void {
  const raw = (request as Partial<HonoContext>).req?.raw ?? request;
  ticket.nestIn(tickets.get(request) ?? tickets.get(raw));
  tickets.set(request, ticket).set(raw, ticket);
}

function checkSetup<Req>(options: MiddlewareOptions<Req> & { onRefusal?: unknown }): void {
  const { settle, ttlMs, onRefusal } = checkOptions(options, OPTIONS);
  if (onRefusal !== undefined && typeof onRefusal !== "function") throw new LimitdError("invalid_request", "onRefusal must be a function");
  if (settle !== undefined && typeof settle !== "function") throw new LimitdError("invalid_request", "settle must be a function of the response's status");
  if (ttlMs === undefined) return;
  if (!settle) throw new LimitdError("invalid_request", "ttlMs needs settle, without which the middleware takes no hold");
  wholeNumber("ttlMs", ttlMs, 1, MAX_MS);
}

const ADD_SETTLE = "so the middleware needs the option settle, such as settle: () => \"fail\" with a handler that reports each success on holdOf(request)";
const REMOVE_SETTLE = "a leaky limit takes no holds, so remove the middleware's option settle or use another algorithm";

/** A limit that cannot work is refused here, because in an outage a fallback would hide the cluster's refusal. */
function checkLimits(host: Host, call: Call, settles: boolean): void {
  const unfit = settles ? /^\s*leaky/i : /^\s*concurrent/i;
  if (!limitsIn(call).some((item) => unfit.test(item?.limit))) return;
  host.decider.counts.errors++;
  throw new LimitdError("setup_error", settles ? REMOVE_SETTLE : `a concurrent limit has only holds, ${ADD_SETTLE}`);
}

/** Rewords the cluster's refusal of a rule that cannot work through this middleware. */
function explained(error: LimitdError): LimitdError {
  const needsHold = /^rule \S+ counts failures or concurrent calls/.exec(error.detail);
  return needsHold ? new LimitdError("setup_error", `${needsHold[0]}, ${ADD_SETTLE}`, { cause: error }) : error;
}

interface Admission {
  headers: HeaderValues;
  decision?: Decision;
  ticket?: Ticket;
}

/** The answer to a client that has hung up before it was admitted. Only logs see it. */
const GONE: Refusal = { status: 499 as Refusal["status"], headers: {}, body: "", message: "", retryAfterMs: 0 };

/** `gone` returns a signal that aborts when the client hangs up. */
async function judge<Args extends [object, ...unknown[]]>(
  host: Host, describe: Describe<Args>, options: MiddlewareOptions<Args[0]>, args: Args, gone: () => AbortSignal,
): Promise<Refusal | Admission> {
  if (options.skip && (await options.skip(args[0])) === true) return { headers: {} };
  const { settle, ttlMs } = options;
  const settling = settle && { settle, gone: gone() };
  const call = await describe(...args);
  try {
    checkLimits(host, checkOptions(call, CALL_FIELDS), Boolean(settle));
    if (settling) {
      const ticket = await Ticket.open(host.client, { ...call, ttlMs }, settling.settle, settling.gone, host.warn);
      attach(args[0], ticket);
      return { headers: limitHeaders(ticket.granted, options, moreIn(ticket.granted, call.limit)), decision: ticket.hold, ticket };
    }
    const decision = await charge(host.client, call);
    if (!decision.allowed) return denial(decision, options);
    if (decision.delayMs > 0) await sleep(decision.delayMs, call.signal);
    return { headers: limitHeaders(decision, options, moreIn(decision, call.limit)), decision };
  } catch (error) {
    if (settling?.gone.aborted && error === settling.gone.reason) return GONE;
    if (!(error instanceof LimitdError)) throw error;
    if (error instanceof DeniedError) return denial(error.decision, options);
    const problem = explained(error);
    host.decider.settings.onError(problem);
    return failure(problem);
  }
}

/** Watches a response of Node. `ended` has its status, or undefined after a hang-up. */
function watch(request: object, response: NodeResponse): { gone: AbortSignal; ended: Promise<number | undefined> } {
  const hangUp = new AbortController();
  const { socket } = request as { socket?: Emitter }; // a response that waits behind a pipelined one has no close event
  const ended = new Promise<number | undefined>((resolve) => {
    const close = () => {
      hangUp.abort();
      resolve(undefined);
    };
    if (response.destroyed || socket?.destroyed) return close();
    response.once?.("close", close);
    socket?.once?.("close", close);
    response.once?.("finish", () => {
      if (socket?.destroyed) return close();
      response.off?.("close", close);
      socket?.off?.("close", close);
      resolve(response.statusCode);
    });
  });
  return { gone: hangUp.signal, ended };
}

async function sendRefusal<Req, Res extends NodeResponse>(request: Req, response: Res, refusal: Refusal, { onRefusal }: ExpressOptions<Req, Res>): Promise<void> {
  response.statusCode = refusal.status;
  if (!onRefusal || refusal === GONE) {
    for (const [name, value] of Object.entries(refusal.headers)) response.setHeader(name, value);
    response.end(refusal.body);
    return;
  }
  for (const [name, value] of sharedHeaders(refusal)) response.setHeader(name, value);
  const result = await onRefusal(request, response, refusal);
  if (result instanceof Response) throw new LimitdError("invalid_request", "in Express, onRefusal must send its answer with res, not return a Response");
}

async function refusalResponse<Req>(request: Req, refusal: Refusal, { onRefusal }: HandlerOptions<Req>): Promise<Response> {
  const own = refusal === GONE ? undefined : await onRefusal?.(request, refusal);
  if (own === undefined) return responseOf(refusal);
  // Not instanceof, because @hono/node-server replaces the global class.
  if (typeof own?.headers?.has !== "function") throw new LimitdError("invalid_request", "onRefusal must return a Response, or undefined for the default");
  const status = own.status === 200 ? refusal.status : own.status;
  const response = new Response(own.body, { status, headers: own.headers }); // the headers of a redirect are immutable
  for (const [name, value] of sharedHeaders(refusal)) {
    if (!response.headers.has(name)) response.headers.set(name, value);
  }
  return response;
}

export function express<Req extends NodeRequest, Res extends NodeResponse>(
  host: Host, describe: Describe<[Req]>, options: ExpressOptions<Req, Res>,
): ExpressMiddleware<Req, Res> {
  checkSetup(options);
  async function admits(request: Req, response: Res): Promise<boolean> {
    let watched: ReturnType<typeof watch> | undefined;
    const verdict = await judge(host, describe, options, [request], () => {
      watched = watch(request, response);
      return watched.gone;
    });
    if ("ticket" in verdict) void watched?.ended.then((status) => verdict.ticket?.end(status));
    if ("status" in verdict) {
      await sendRefusal(request, response, verdict, options);
      return false;
    }
    for (const [name, value] of Object.entries(verdict.headers)) response.setHeader(name, value);
    if (response.locals) response.locals.limitd = verdict.decision;
    return true;
  }
  return (request, response, next) => {
    admits(request, response).then(
      (admitted) => admitted && next(),
      // Express would go on to a handler if it got undefined or "route".
      (error: unknown) => next(error instanceof Error ? error : new Error("the rate limit failed", { cause: error })),
    );
  };
}

export function hono<Context extends HonoContext>(host: Host, describe: Describe<[Context]>, options: HandlerOptions<Context>): HonoMiddleware<Context> {
  checkSetup(options);
  return async (context, next) => {
    const verdict = await judge(host, describe, options, [context], () => context.req.raw.signal);
    if ("status" in verdict) return refusalResponse(context, verdict, options);
    try {
      await next();
      for (const [name, value] of Object.entries(verdict.headers)) context.header(name, value);
      if (verdict.ticket && context.finalized && context.res) {
        const response = await verdict.ticket.follow(context.req.raw, context.res);
        if (response !== context.res) context.res = response;
      } else {
        await verdict.ticket?.end(500); // Hono's answer if the handler has given none
      }
    } catch (error) {
      await verdict.ticket?.end(context.req.raw.signal.aborted ? undefined : 500);
      throw error;
    }
    return undefined;
  };
}

export function protect<Args extends [Request, ...unknown[]]>(
  host: Host, describe: Describe<Args>, handler: Handler<Args>, options: HandlerOptions<Args[0]>,
): (...args: Args) => Promise<Response> {
  checkSetup(options);
  return async (...args) => {
    const [request] = args;
    const verdict = await judge(host, describe, options, args, () => request.signal);
    if ("status" in verdict) return refusalResponse(request, verdict, options);
    try {
      let response = await handler(...args);
      if (response.status >= 200) { // an upgrade cannot be copied
        response = new Response(response.body, response); // the headers of a redirect or a fetch are immutable
        for (const [name, value] of Object.entries(verdict.headers)) response.headers.set(name, value);
      }
      return verdict.ticket ? await verdict.ticket.follow(request, response) : response;
    } catch (error) {
      await verdict.ticket?.end(request.signal.aborted ? undefined : 500);
      throw error;
    }
  };
}
