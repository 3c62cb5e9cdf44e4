import { type Call, CALL_FIELDS, checkOptions, type Decision, limitsIn, Question, wholeNumber } from "./call.js";
import { charge } from "./charge.js";
import type { Limitd } from "./client.js";
import { DeniedError, LimitdError, messageOf } from "./errors.js";
import type { Describe } from "./middleware.js";
import { denialResponse, forbidsRetry, libraryRetries, mayHaveActed, pauseMsOf, withoutRetry } from "./refusal.js";
import { MAX_MS, now, sleep } from "./time.js";

export interface FetchOptions {
  /** What sends the requests. Default: the global `fetch`. */
  fetch?: (input: string | URL | Request, init?: RequestInit) => Promise<Response>;
  /** Default: 5. */
  maxTries?: number;
  /** A response that asks for a longer pause is returned. Default: 60 s. */
  maxRetryAfterMs?: number;
  /**
   * Reads another provider's signal: the pause that a response asks for, or undefined to leave it to the usual signals.
   * A response below 400 pauses the limit, but is not sent again. To read the body, clone the response.
   */
  pauseMs?: (response: Response) => number | undefined | Promise<number | undefined>;
}

const OPTIONS = new Set(["fetch", "maxTries", "maxRetryAfterMs", "pauseMs"]);
/** Each try is a charge of its own, so a call has no `id`. */
const FIELDS = new Set([...CALL_FIELDS].filter((field) => field !== "id"));
const WAIT_MS = 600_000;
const MAX_PAUSE_MS = 3_600_000;
const MAX_PAUSES = 10_000;
const WARN_MS = 10_000;

async function askedPause(response: Response, pauseMs: FetchOptions["pauseMs"]): Promise<number | undefined> {
  try {
    const ms = (await pauseMs?.(response)) ?? pauseMsOf(response);
    if (ms === undefined) return undefined;
    if (typeof ms !== "number" || Number.isNaN(ms)) throw new LimitdError("invalid_request", `pauseMs must return a number or undefined, not ${String(ms)}`);
    return Math.max(0, Math.ceil(ms));
  } catch (error) {
    response.body?.cancel().catch(() => {});
    throw error;
  }
}

const isIdempotent = ({ method, headers }: Request) => /^(GET|HEAD|OPTIONS|PUT|DELETE)$/.test(method) || headers.has("Idempotency-Key");
const mayRepeat = (request: Request, response: Response) => !forbidsRetry(response) && (isIdempotent(request) || !mayHaveActed(response));
const isStream = (body: unknown) => typeof Object(body).getReader === "function" || Symbol.asyncIterator in Object(body);
const drainable = (call: Call) => limitsIn(call).filter(({ limit }) => !/^\s*(fixed|sliding|log|leaky|concurrent)/i.test(limit));

/** The names under which this process remembers the pauses of a call. */
function namesOf(call: Call, limits = limitsIn(call)): string[] {
  return limits.length > 0 ? limits.map((item) => JSON.stringify(item?.key)) : [call.fallbackKey ?? new Question(call, {}).subject];
}

/** Sends a client's requests to providers, and remembers their pauses, of which a fallback knows nothing. */
export class Provider {
  readonly #pausedUntil = new Map<string, number>();
  #warnedAt = -Infinity;

  constructor(readonly client: Limitd, readonly warn: (error: unknown) => void) {}

  wrap(describe: Describe<[Request]>, options: FetchOptions): NonNullable<FetchOptions["fetch"]> {
    const { fetch: send = (...args: Parameters<typeof fetch>) => fetch(...args), maxTries = 5, maxRetryAfterMs = 60_000, pauseMs } = checkOptions(options, OPTIONS);
    if (typeof describe !== "function" || typeof send !== "function") throw new LimitdError("invalid_request", "describe and the option fetch must be functions");
    if (pauseMs !== undefined && typeof pauseMs !== "function") throw new LimitdError("invalid_request", "the option pauseMs must be a function");
    wholeNumber("maxTries", maxTries, 1, 1000);
    wholeNumber("maxRetryAfterMs", maxRetryAfterMs, 0, MAX_PAUSE_MS);
    return async (input, init) => {
      const request = new Request(input, init);
      const replayable = !request.body || (init?.body !== undefined && init.body !== null && !isStream(init.body));
      const call = checkOptions(await describe(request), FIELDS);
      const signal = call.signal ? AbortSignal.any([call.signal, request.signal]) : request.signal;
      const earlier = libraryRetries(request);
      const inLibrary = earlier !== undefined;
      for (let tries = 1; ; tries++) {
        try {
          await this.#turn(call, signal);
        } catch (error) {
          if (inLibrary && error instanceof DeniedError) return denialResponse(error);
          throw error;
        }
        const response = await (replayable ? send(input, init) : send(request));
        const askedMs = await askedPause(response, pauseMs);
        const retryAt = now() + (askedMs ?? 0) + Math.random() * Math.min(60_000, 500 * 2 ** tries);
        if (askedMs !== undefined) await this.#pause(call, Math.min(askedMs, MAX_PAUSE_MS));
        if (response.status < 400) return response;
        const final = (earlier ?? 0) + tries >= maxTries || (askedMs ?? 0) > maxRetryAfterMs;
        // Either the wrapper or the library repeats a call. If both did, their tries would multiply.
        if (final || askedMs === undefined || earlier || !replayable || !mayRepeat(request, response)) {
          return inLibrary && (final || tries > 1) ? withoutRetry(response) : response;
        }
        response.body?.cancel().catch(() => {});
        while (now() < retryAt) await sleep(retryAt - now(), signal);
      }
    };
  }

  /** A turn that comes during a pause is not used, or all such turns would be used together at its end. */
  async #turn(call: Call, signal: AbortSignal): Promise<void> {
    let maxWaitMs = wholeNumber("maxWaitMs", call.maxWaitMs ?? WAIT_MS, 0, MAX_MS);
    const deadline = now() + maxWaitMs;
    for (;; maxWaitMs = Math.max(0, Math.ceil(deadline - now()))) {
      const pauseMs = this.#pauseLeft(call);
      if (pauseMs > maxWaitMs) {
        const denial: Decision = { allowed: false, limit: -1, remaining: 0, retryAfterMs: pauseMs, resetAfterMs: pauseMs, delayMs: 0, reason: "rate", flags: [] };
        throw new DeniedError(denial);
      }
      if (pauseMs > 0) {
        await sleep(pauseMs, signal);
        continue;
      }
      const decision = await charge(this.client, { ...call, maxWaitMs, signal });
      if (!decision.allowed) throw new DeniedError(decision);
      if (decision.delayMs > 0) await sleep(decision.delayMs, signal);
      if (this.#pauseLeft(call) === 0) return;
    }
  }

  #pauseLeft(call: Call): number {
    if (this.#pausedUntil.size === 0) return 0;
    return Math.max(0, ...namesOf(call).map((name) => Math.ceil((this.#pausedUntil.get(name) ?? 0) - now())));
  }

  /** The caller's signal does not end this, because the other workers need to know. */
  async #pause(call: Call, ms: number): Promise<void> {
    const limits = drainable(call);
    if (ms > 0) this.#remember(limits.length > 0 ? namesOf(call, limits) : namesOf(call), now() + ms);
    try {
      if (limits.length === 0) throw new Error("that needs a key with a gcra or token limit");
      const drains = await Promise.allSettled(limits.map(({ key, limit }) => this.client.drain(key, limit, ms > 0 ? { forMs: ms } : {})));
      for (const drain of drains) {
        if (drain.status === "rejected") throw drain.reason;
      }
    } catch (cause) {
      if (now() - this.#warnedAt < WARN_MS) return;
      this.#warnedAt = now();
      this.warn(new LimitdError("pause_not_shared", `other processes were not told of a provider's pause: ${messageOf(cause)}`, { cause }));
    }
  }

  /** The oldest pauses make room. */
  #remember(names: string[], until: number): void {
    const pauses = this.#pausedUntil;
    for (const name of names) {
      const latest = Math.max(until, pauses.get(name) ?? 0);
      pauses.delete(name);
      pauses.set(name, latest);
    }
    for (const [name, end] of pauses) {
      if (end > now() && pauses.size <= MAX_PAUSES) break;
      pauses.delete(name);
    }
  }
}
