import { InputError, LimitdError } from "./errors.js";
import type { LocalLimit } from "./local.js";
import { MAX_MS } from "./time.js";

/** The attributes of a call under a policy. Those that are null or undefined are left out. */
export type Attributes = Record<string, string | number | boolean | null | undefined>;

/** One of several limits. Its cost defaults to that of the call. */
export interface Limit {
  key: string;
  limit: string;
  cost?: number;
}

/** What to charge: a key under a limit such as `100/min`, a policy, or all or none of up to 32 limits. */
export type Target =
  | { key: string; limit: string; policy?: undefined; attributes?: undefined; limits?: undefined }
  | { policy: string; attributes: Attributes; key?: undefined; limit?: undefined; limits?: undefined }
  | { limits: readonly Limit[]; key?: undefined; limit?: undefined; policy?: undefined; attributes?: undefined };

/** What decides when the cluster cannot. `closed` throws an `UnavailableError`, and `open` admits. */
export type Fallback = "closed" | "open" | LocalLimit;

export interface CallOptions {
  /** The units to charge. Default: 1. */
  cost?: number;
  /** How long to wait for admission. Default: 0. */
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

/** The answer to a call. Under a policy or several limits, it describes the denying limit or else the tightest. */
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
  /** The state of each of the call's `limits`, unless a fallback has decided. */
  limits?: LimitState[];
}

export type LimitState = Pick<Decision, "limit" | "remaining" | "retryAfterMs" | "resetAfterMs" | "delayMs">;

/** What the client knows about a decision beyond its fields. */
export interface Details {
  /** The cluster's time of the decision. */
  at?: number;
  /** The seconds until more units are available. */
  moreIn?: number;
  /** The policy hides its limits from end users. */
  hidden?: boolean;
  /** It also hides when to retry. */
  silent?: boolean;
}

export const details = new WeakMap<Decision, Details>();

export function wholeNumber(name: string, value: number, min: number, max = Number.MAX_SAFE_INTEGER): number {
  if (!Number.isInteger(value) || value < min || value > max) {
    throw new LimitdError("invalid_request", `${name} must be a whole number from ${min} to ${max}, not ${value}`);
  }
  return value;
}

/** Refuses options that would be ignored. One that is undefined asks for nothing. */
export function checkOptions<T extends object>(options: T, known: ReadonlySet<string>): T {
  if (typeof options !== "object" || options === null) throw new LimitdError("invalid_request", "options must be an object, such as { cost: 5 }");
  for (const name in options) {
    if (known.has(name) || options[name] === undefined) continue;
    throw new LimitdError("invalid_request", `unknown option ${JSON.stringify(name.slice(0, 64))}; use ${[...known].join(", ")}`);
  }
  return options;
}

export const CALL_OPTIONS = new Set(["cost", "maxWaitMs", "fallback", "fallbackKey", "id", "signal"]);
export const CALL_FIELDS = new Set(["key", "limit", "policy", "attributes", "limits", ...CALL_OPTIONS]);

export function checkFallback(fallback: Fallback): Fallback {
  if (fallback !== "closed" && fallback !== "open" && typeof fallback?.decide !== "function") {
    throw new LimitdError("invalid_request", 'fallback must be "closed", "open" or a LocalLimit');
  }
  return fallback;
}

// Beyond these bounds a node may close the connection, which other calls share.
export const MAX_ATTRIBUTES = 64;
const MAX_BYTES = 60 << 10;
const MAX_NAME = 1024;
const MAX_LIMITS = 32;
const LIMIT_FIELDS = new Set(["key", "limit", "cost"]);

const isText = (value: unknown): value is string => typeof value === "string" && !/\p{Surrogate}/u.test(value);
export const isName = (value: unknown): value is string => isText(value) && value !== "" && value.length <= MAX_NAME;

function checkSize(text: string): void {
  if (text.length > MAX_BYTES / 3 && new TextEncoder().encode(text).length > MAX_BYTES) {
    throw new InputError("the key or the attributes are larger than 60 KiB");
  }
}

/** An empty key is usually a missing header, and would put all such callers on one counter. */
export function checkKey(key: unknown): string {
  if (!isText(key) || key === "") throw new InputError("the key is empty or is not text");
  checkSize(key);
  return key;
}

function limitsOf(given: readonly Limit[], callCost: number): Required<Limit>[] {
  if (!Array.isArray(given) || given.length === 0 || given.length > MAX_LIMITS || !given.every((item) => isName(item?.limit))) {
    throw new LimitdError("invalid_request", `limits must list 1 to ${MAX_LIMITS} items such as { key: "a", limit: "100/min" }`);
  }
  const limits = given.map((item: Limit) => {
    const { key, limit, cost } = checkOptions(item, LIMIT_FIELDS);
    return { key: checkKey(key), limit, cost: wholeNumber("cost", cost ?? callCost, 0) };
  });
  checkSize(limits.map(({ key }) => key).join(""));
  return limits;
}

/** The keys and limits that a call names. A policy has none. */
export function limitsIn({ key, limit, limits }: Target): readonly Limit[] {
  if (Array.isArray(limits)) return limits;
  return key === undefined ? [] : [{ key, limit }];
}

export function attributesOf(given: Attributes): [string, string][] {
  const entries = Object.entries(given ?? {}).filter(([, value]) => value !== undefined && value !== null);
  if (entries.length > MAX_ATTRIBUTES) throw new InputError(`a call has at most ${MAX_ATTRIBUTES} attributes`);
  let all = "";
  for (const [name, value] of entries) {
    if (!isText(value) && typeof value !== "boolean" && !Number.isFinite(value)) {
      throw new InputError("an attribute must be text, a finite number or a boolean");
    }
    if (name.includes("=")) throw new InputError("the name of an attribute cannot contain =");
    all += name + value;
  }
  checkSize(all);
  return entries.map(([name, value]) => [name, String(value)]);
}

/** A valid call. */
export class Question {
  readonly op = "decide";
  readonly key: string = "";
  readonly limit: string = "";
  readonly policy?: string;
  readonly attributes?: [string, string][];
  readonly limits?: Required<Limit>[];
  readonly cost: number;
  /** The idempotency key, or the name of the hold. */
  readonly id: string;
  readonly generatedId: boolean;
  readonly sendsId: boolean;
  /** The ID was generated and has never been sent, so any node may deny the call. */
  newId: boolean;
  /** Until when the node may wait for admission; 0 for not at all. */
  waitUntil = 0;
  /** A node may have received the question without the client getting its answer. */
  inDoubt = false;

  /** With `ttlMs`, it asks for a hold. */
  constructor(target: Target, options: CallOptions, readonly ttlMs = 0, readonly peek = false) {
    this.cost = wholeNumber("cost", options.cost ?? 1, 0);
    wholeNumber("maxWaitMs", options.maxWaitMs ?? 0, 0, MAX_MS);
    if (target.limits !== undefined) {
      if ((target.key ?? target.limit ?? target.policy ?? target.attributes) !== undefined) {
        throw new LimitdError("invalid_request", "a call with limits has no key, limit, policy or attributes of its own");
      }
      this.limits = limitsOf(target.limits, this.cost);
    } else if (target.policy === undefined && target.attributes === undefined && isName(target.limit)) {
      this.key = checkKey(target.key);
      this.limit = target.limit;
    } else if (target.key === undefined && target.limit === undefined && isName(target.policy) && /[^.]/.test(target.policy)) {
      this.policy = target.policy;
      this.attributes = attributesOf(target.attributes);
    } else {
      throw new LimitdError("invalid_request", "a call needs either a key and a limit, limits, or a policy and attributes");
    }
    this.id = options.id ?? crypto.randomUUID();
    this.generatedId = this.id !== options.id;
    if (!this.generatedId && !isName(this.id)) throw new LimitdError("invalid_request", "id must be text of 1 to 128 bytes");
    // A hold's name makes it safe to repeat, but a policy stores a denial only under an ID.
    this.sendsId = (ttlMs === 0 && !peek) || (this.policy !== undefined && Boolean(options.maxWaitMs) && this.generatedId);
    this.newId = this.generatedId && ttlMs === 0 && !peek; // only the leader decides a hold
  }

  /** Identifies whom the call charges. */
  get subject(): string {
    if (this.limits) return JSON.stringify(this.limits.map(({ key }) => key));
    return JSON.stringify(this.attributes ? [this.policy, this.attributes.toSorted(([a], [b]) => (a < b ? -1 : 1))] : this.key);
  }
}
