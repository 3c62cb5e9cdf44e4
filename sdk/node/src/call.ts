import { InputError, LimitdError } from "./errors.js";
import type { LocalLimit } from "./local.js";
import { MAX_MS } from "./time.js";

/** The attributes of a call under a policy. Those that are null or undefined are left out. */
export type Attributes = Record<string, string | number | boolean | null | undefined>;

/** What to charge: a key under a limit such as `100/min`, or a policy. */
export type Target =
  | { key: string; limit: string; policy?: undefined; attributes?: undefined }
  | { policy: string; attributes: Attributes; key?: undefined; limit?: undefined };

/** What decides when the cluster cannot. `closed` throws an `UnavailableError`, and `open` admits. */
export type Fallback = "closed" | "open" | LocalLimit;

export interface CallOptions {
  /** The units to charge. Default: 1. */
  cost?: number;
  /** How long to keep asking after a denial. Default: 0. */
  maxWaitMs?: number;
  /** Replaces the client's fallback for this call. */
  fallback?: Fallback;
  /** What a local limit counts by. Default: the key, or the policy and all attributes. */
  fallbackKey?: string;
  /** The idempotency key, or the name of a hold. Default: random. A call that repeats one is free. */
  id?: string;
  /** Ends the call with the signal's reason. */
  signal?: AbortSignal;
}

export type Call = Target & CallOptions;

export type Reason =
  | "ok" | "exempt" | "degraded" | "fallback" | "rate" | "blocked" | "banned" | "quota" | "budget" | "overload";

/** The answer to a call. Under a policy, it describes the denying limit or else the tightest. */
export interface Decision {
  allowed: boolean;
  /** -1 if no limit applies. */
  limit: number;
  /** -1 if no limit applies. */
  remaining: number;
  /** Of a denial; -1 if no wait will admit the call. */
  retryAfterMs: number;
  /** Until the whole limit is available. */
  resetAfterMs: number;
  /** Under a leaky limit: how long to wait before acting. */
  delayMs: number;
  reason: Reason;
  policy?: string;
  rule?: string;
  /** The flag rules that would have denied. */
  flags: string[];
}

/** What the client knows about a decision beyond its fields. */
export interface Details {
  /** The cluster's time of the decision. */
  at?: number;
  /** The seconds until more units are available. */
  moreIn?: number;
  /** The policy hides its limits from end users. */
  hidden?: boolean;
}

export const details = new WeakMap<Decision, Details>();

export function wholeNumber(name: string, value: number, min: number, max = Number.MAX_SAFE_INTEGER): number {
  if (!Number.isInteger(value) || value < min || value > max) {
    throw new LimitdError("invalid_request", `${name} must be a whole number from ${min} to ${max}, not ${value}`);
  }
  return value;
}

export function checkFallback(fallback: Fallback): Fallback {
  if (fallback !== "closed" && fallback !== "open" && typeof fallback?.decide !== "function") {
    throw new LimitdError("invalid_request", 'fallback must be "closed", "open" or a LocalLimit');
  }
  return fallback;
}

const MAX_ATTRIBUTES = 64;
const MAX_BYTES = 60 << 10;

const isText = (value: unknown): value is string => typeof value === "string" && !/\p{Surrogate}/u.test(value);

function attributesOf(given: Attributes): Record<string, string> {
  const entries = Object.entries(given ?? {}).filter(([, value]) => value !== undefined && value !== null);
  if (entries.length > MAX_ATTRIBUTES) throw new InputError(`a call has at most ${MAX_ATTRIBUTES} attributes`);
  if (!entries.every(([, value]) => isText(value) || typeof value === "boolean" || Number.isFinite(value))) {
    throw new InputError("an attribute must be text, a finite number or a boolean");
  }
  entries.sort(([a], [b]) => (a < b ? -1 : 1));
  return Object.fromEntries(entries.map(([name, value]) => [name, String(value)]));
}

/** A valid call in the form of the HTTP API. `subject` identifies whom it charges. */
export interface Question {
  path: string;
  body: object;
  subject: string;
}

export function questionOf(call: Call): Question {
  const cost = wholeNumber("cost", call.cost ?? 1, 0);
  wholeNumber("maxWaitMs", call.maxWaitMs ?? 0, 0, MAX_MS);
  let question: Question;
  if (call.policy === undefined && call.attributes === undefined && isText(call.limit) && call.limit !== "") {
    // An empty key is usually a missing header, and would put all such callers on one counter.
    if (!isText(call.key) || call.key === "") throw new InputError("the key is empty or is not text");
    question = { path: "/v1/take", body: { key: call.key, limit: call.limit, cost }, subject: JSON.stringify(call.key) };
  } else if (call.key === undefined && call.limit === undefined && isText(call.policy) && /[^.]/.test(call.policy)) {
    const attributes = attributesOf(call.attributes);
    const subject = JSON.stringify([call.policy, attributes]);
    question = { path: `/v1/check/${encodeURIComponent(call.policy)}`, body: { attributes, cost }, subject };
  } else {
    throw new LimitdError("invalid_request", "a call needs either a key and a limit, or a policy and attributes");
  }
  if (question.subject.length > MAX_BYTES / 3 && new TextEncoder().encode(question.subject).length > MAX_BYTES) {
    throw new InputError("the key or the attributes are larger than 60 KiB");
  }
  return question;
}

/** Reads a decision, or returns undefined if the response is not one. */
export function decisionOf(body: Record<string, unknown>, response: Response): Decision | undefined {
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
  const { headers } = response;
  const reset = headers.get("RateLimit")?.match(/;[tw]=(\d+)/)?.[1] ?? headers.get("RateLimit-Reset") ?? headers.get("X-RateLimit-Reset");
  details.set(decision, {
    at: Number(body.at_ms),
    moreIn: reset === null ? undefined : Number(reset),
    hidden: reset === null && decision.policy !== undefined,
  });
  return decision;
}
