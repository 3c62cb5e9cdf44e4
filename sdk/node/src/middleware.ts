import type { NodeRequest } from "./address.js";
import { type Call, CALL_FIELDS, checkOptions, type Decision, Question } from "./call.js";
import type { Decider } from "./decider.js";
import { LimitdError } from "./errors.js";
import { denial, failure, type HeaderValues, limitHeaders, moreIn, type Refusal, responseOf, type ResponseOptions } from "./response.js";
import { sleep } from "./time.js";

/** Says what a request is charged to. */
export type Describe<Args extends unknown[]> = (...args: Args) => Call | Promise<Call>;

export interface MiddlewareOptions<Req> extends ResponseOptions {
  /** Exempts the requests for which it returns true, such as health checks. */
  skip?: (request: Req) => boolean;
}

/** The parts of Express's response that the middleware uses. */
export interface NodeResponse {
  statusCode: number;
  locals?: Record<string, unknown>;
  setHeader(name: string, value: string): unknown;
  end(body: string): unknown;
}

export type ExpressMiddleware<Req> = (request: Req, response: NodeResponse, next: (error?: unknown) => void) => void;

/** The parts of Hono's context that the middleware uses. */
export interface HonoContext {
  req: { raw: Request; path: string; header(name: string): string | undefined };
  header(name: string, value: string): void;
}

export type HonoMiddleware<Context> = (context: Context, next: () => Promise<void>) => Promise<Response | undefined>;

export type Handler<Args extends unknown[]> = (...args: Args) => Response | Promise<Response>;

const OPTIONS = new Set(["retryAfterOnly", "skip"]);

type Verdict = Refusal | { headers: HeaderValues; decision?: Decision };

async function judge<Args extends [unknown, ...unknown[]]>(
  decider: Decider, describe: Describe<Args>, options: MiddlewareOptions<Args[0]>, args: Args,
): Promise<Verdict> {
  if (options.skip?.(args[0]) === true) return { headers: {} }; // a promise must not exempt everything
  const call = await describe(...args);
  try {
    const decision = await decider.admit(new Question(checkOptions(call, CALL_FIELDS), call), call);
    if (!decision.allowed) return denial(decision, options);
    if (decision.delayMs > 0) await sleep(decision.delayMs, call.signal);
    return { headers: limitHeaders(decision, options, moreIn(decision, call.limit)), decision };
  } catch (error) {
    if (!(error instanceof LimitdError)) throw error;
    decider.settings.onError(error);
    return failure(error);
  }
}

export function express<Req extends NodeRequest>(
  decider: Decider, describe: Describe<[Req]>, options: MiddlewareOptions<Req>,
): ExpressMiddleware<Req> {
  checkOptions(options, OPTIONS);
  async function admits(request: Req, response: NodeResponse): Promise<boolean> {
    const verdict = await judge(decider, describe, options, [request]);
    for (const [name, value] of Object.entries(verdict.headers)) response.setHeader(name, value);
    if ("status" in verdict) {
      response.statusCode = verdict.status;
      response.end(verdict.body);
      return false;
    }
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

export function hono<Context extends HonoContext>(
  decider: Decider, describe: Describe<[Context]>, options: MiddlewareOptions<Context>,
): HonoMiddleware<Context> {
  checkOptions(options, OPTIONS);
  return async (context, next) => {
    const verdict = await judge(decider, describe, options, [context]);
    if ("status" in verdict) return responseOf(verdict);
    await next();
    for (const [name, value] of Object.entries(verdict.headers)) context.header(name, value);
    return undefined;
  };
}

export function protect<Args extends [Request, ...unknown[]]>(
  decider: Decider, describe: Describe<Args>, handler: Handler<Args>, options: MiddlewareOptions<Args[0]>,
): (...args: Args) => Promise<Response> {
  checkOptions(options, OPTIONS);
  return async (...args) => {
    const verdict = await judge(decider, describe, options, args);
    if ("status" in verdict) return responseOf(verdict);
    const response = await handler(...args);
    if (response.status < 200) return response; // an upgrade cannot be copied
    const copy = new Response(response.body, response); // the headers of a redirect or a fetch are immutable
    for (const [name, value] of Object.entries(verdict.headers)) copy.headers.set(name, value);
    return copy;
  };
}
