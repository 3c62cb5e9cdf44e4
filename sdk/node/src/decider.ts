import { type Call, checkFallback, type Decision, decisionOf, details, type Fallback, type Question, questionOf } from "./call.js";
import type { Cluster } from "./cluster.js";
import { UnavailableError } from "./errors.js";
import { now, sleep, waitPause } from "./time.js";

export interface Settings {
  timeoutMs: number;
  fallback: Fallback;
  fallbackTimeoutMs: number;
  onError: (error: unknown) => void;
}

/** In a long outage, one call in this time still asks the cluster. */
const TRIAL_MS = 500;

/** Gets decisions from the cluster or a fallback, and waits for admission. */
export class Decider {
  #outage?: { since: number; triedAt: number; error: UnavailableError };

  constructor(readonly cluster: Cluster, readonly settings: Settings) {}

  fallbackOf(call: Call): Fallback {
    return checkFallback(call.fallback ?? this.settings.fallback);
  }

  /** Asks until the call is admitted or its wait is used up. `sentAt` is when the last question began. */
  async admit(call: Call, ttlMs?: number): Promise<{ decision: Decision; id: string; sentAt: number }> {
    const [question, id] = [questionOf(call), call.id ?? crypto.randomUUID()];
    // A hold's name makes it safe to repeat, but a policy stores a denial only under an ID.
    const sendsId = ttlMs === undefined || (call.policy !== undefined && Boolean(call.maxWaitMs) && call.id === undefined);
    question.body = { ...question.body, ...(sendsId && { id }), ...(ttlMs !== undefined && { hold: id, ttl: `${ttlMs}ms` }) };
    const deadline = now() + (call.maxWaitMs ?? 0);
    let deniedAt: number | undefined;
    for (let tries = 0; ; tries++) {
      const sentAt = now();
      const decision = await this.#decide(call, question);
      // A rule with charge = "always" stores its denial under the ID. A repeat then has the same time.
      const mayBeStored = sendsId && decision.policy !== undefined && decision.reason !== "degraded";
      const at = mayBeStored ? details.get(decision)?.at : undefined;
      const left = deadline - now();
      // For a hold the wait is only a hint, because a holder may finish at any time.
      let wait = ttlMs === undefined ? decision.retryAfterMs : Math.min(decision.retryAfterMs, left, 5 * 2 ** Math.min(tries, 5));
      if (decision.allowed || decision.retryAfterMs < 0 || left <= 0 || wait > left || (mayBeStored && at === deniedAt)) {
        return { decision, id, sentAt };
      }
      if (mayBeStored && tries === 0) wait = Math.min(wait, 5); // find out before the long wait
      deniedAt = at;
      await sleep(waitPause(tries, wait, left), call.signal);
    }
  }

  async #decide(call: Call, question: Question): Promise<Decision> {
    const fallback = this.fallbackOf(call);
    if (fallback === "closed") return this.#ask(question, this.settings.timeoutMs, call.signal);
    try {
      call.signal?.throwIfAborted();
      this.#refuseInOutage();
      return await this.#ask(question, Math.min(this.settings.timeoutMs, this.settings.fallbackTimeoutMs), call.signal);
    } catch (error) {
      if (!(error instanceof UnavailableError)) throw error;
      this.settings.onError(error);
    }
    if (fallback === "open") {
      return { allowed: true, limit: -1, remaining: -1, retryAfterMs: 0, resetAfterMs: 0, delayMs: 0, reason: "fallback", flags: [] };
    }
    return fallback.decide(call.fallbackKey ?? question.subject, call.cost ?? 1, now());
  }

  /** Once calls have failed for the whole timeout, most calls with a fallback stop waiting. */
  #refuseInOutage(): void {
    const outage = this.#outage;
    if (!outage || outage.triedAt - outage.since < this.settings.timeoutMs) return;
    if (now() - outage.triedAt < TRIAL_MS) throw outage.error;
    outage.triedAt = now();
  }

  async #ask({ path, body }: Question, timeoutMs: number, signal?: AbortSignal): Promise<Decision> {
    try {
      const decision = await this.cluster.post(path, body, decisionOf, timeoutMs, signal);
      this.#outage = undefined;
      return decision;
    } catch (error) {
      if (error instanceof UnavailableError && error.code !== "oom") { // a full cluster still decides other calls
        const last = this.#outage;
        const since = last && now() - last.triedAt < this.settings.timeoutMs ? last.since : now();
        this.#outage = { since, triedAt: now(), error };
      }
      throw error;
    }
  }
}
