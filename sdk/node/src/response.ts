import { checkOptions, type Decision, details } from "./call.js";
import { DeniedError, InputError, LimitdError } from "./errors.js";

export interface ResponseOptions {
  /** Hide limits and rule names, for routes such as a login. */
  retryAfterOnly?: boolean;
}

export type HeaderValues = Record<string, string>;

/** A response that refuses a request. */
export interface Refusal {
  status: Status;
  headers: HeaderValues;
  /** A problem document in JSON. */
  body: string;
  /** It may be shown to the caller. */
  message: string;
  /** The value of the header Retry-After, or 0 if there is none. */
  retryAfterMs: number;
}

const TITLES = {
  400: "Bad Request", 402: "Payment Required", 403: "Forbidden", 429: "Too Many Requests", 500: "Internal Server Error", 503: "Service Unavailable",
};
type Status = keyof typeof TITLES;

const DENIALS: Record<string, [Status, string]> = {
  quota: [402, "quota_exceeded"],
  budget: [503, "budget_exhausted"],
  overload: [503, "overloaded"],
};

const seconds = (ms: number) => Math.ceil(ms / 1000);
const hides = (decision: Decision, options: ResponseOptions) => options.retryAfterOnly || details.get(decision)?.hidden;

/** The seconds until more units are available after an admission. Unless the node has said, it is an upper bound. */
export function moreIn(decision: Decision, limit?: string): number {
  const [told, used] = [details.get(decision)?.moreIn, decision.limit - decision.remaining];
  if (told !== undefined) return told;
  if (decision.resetAfterMs === 0) return Math.min(used, 1); // held units can return at any time
  const refillsEvenly = limit !== undefined && !/^\s*(fixed|sliding|log)/i.test(limit);
  return seconds(decision.resetAfterMs / (refillsEvenly ? Math.max(1, used) : 1));
}

export function limitHeaders(decision: Decision, options: ResponseOptions, reset: number): HeaderValues {
  if (hides(decision, options) || !(decision.limit >= 0)) return {}; // a mock may have no limit
  const { limit, remaining } = decision;
  const name = JSON.stringify(decision.rule ?? "default");
  const headers: HeaderValues = { RateLimit: `${name};r=${remaining};t=${reset}`, "RateLimit-Policy": `${name};q=${limit}` };
  for (const prefix of ["RateLimit", "X-RateLimit"]) {
    headers[`${prefix}-Limit`] = String(limit);
    headers[`${prefix}-Remaining`] = String(remaining);
    headers[`${prefix}-Reset`] = String(reset);
  }
  return headers;
}

interface Problem {
  code: string;
  message: string;
  retry_after?: number;
  policy?: string;
  scope?: string;
}

function refuse(status: Status, error: Problem, limits: HeaderValues = {}): Refusal {
  const headers: HeaderValues = { ...limits, "Content-Type": "application/problem+json", "Cache-Control": "no-store" };
  if (error.retry_after) headers["Retry-After"] = String(error.retry_after);
  const body = JSON.stringify({ title: TITLES[status], status, detail: error.message, error });
  return { status, headers, body, message: error.message, retryAfterMs: (error.retry_after ?? 0) * 1000 };
}

export function denial(decision: Decision, options: ResponseOptions): Refusal {
  if (decision.reason === "banned") return refuse(403, { code: "banned", message: "banned" });
  const [status, code] = DENIALS[decision.reason] ?? [429, "rate_limit_exceeded"];
  if (details.get(decision)?.silent) return refuse(status, { code, message: "limit exceeded" });
  const never = decision.retryAfterMs < 0;
  const wait = never ? 60 : Math.max(1, seconds(decision.retryAfterMs || 0)); // clients should always back off
  const message = never ? "the request is larger than the limit" : `limit exceeded; retry in ${wait} s`;
  const names = hides(decision, options) ? {} : { policy: decision.policy, scope: decision.rule };
  return refuse(status, { code, message, retry_after: wait, ...names }, limitHeaders(decision, options, wait));
}

export function failure(error: LimitdError): Refusal {
  if (error.code === "setup_error") return refuse(500, { code: error.code, message: "the rate limit is not set up correctly" });
  if (error instanceof InputError || /^(attribute |key is too long)/.test(error.detail)) {
    return refuse(400, { code: "invalid_request", message: "the request lacks a valid value for its rate limit" });
  }
  return refuse(503, { code: "unavailable", message: "the rate limit could not be checked", retry_after: 1 });
}

export const responseOf = ({ body, status, headers }: Refusal): Response => new Response(body, { status, headers });

/** The headers of a refusal that also suit the application's own answer. */
export const sharedHeaders = ({ headers }: Refusal): [string, string][] => Object.entries(headers).filter(([name]) => name !== "Content-Type");

/** The response that the middleware would send for an error of this package. Any other error is thrown again. */
export function errorResponse(error: unknown, options: ResponseOptions = {}): Response {
  if (!(error instanceof LimitdError)) throw error;
  checkOptions(options, new Set(["retryAfterOnly", "skip", "settle", "ttlMs", "onRefusal"])); // the middleware's options may be passed as they are
  return responseOf(error instanceof DeniedError ? denial(error.decision, options) : failure(error));
}
