import { type CallOptions, checkFallback, type Decision, details, type Fallback, type Question } from "./call.js";
import { type Cluster, tooManyWaiters } from "./cluster.js";
import { closedError, InputError, LimitdError, UnavailableError } from "./errors.js";
import { now, sleep, waitPause } from "./time.js";

export interface Settings {
  timeoutMs: number;
  fallback: Fallback;
  fallbackTimeoutMs: number;
  onError: (error: unknown) => void;
}

/** How the charging calls of a client have ended. Each call is in at most one count. */
export interface Counts {
  /** Admitted by the cluster. */
  allowed: number;
  /** Denied by the cluster. */
  denied: number;
  /** Decided by a fallback, either way. */
  fallbacks: number;
  /** Ended with an error, other than by their own signal. */
  errors: number;
}

/** In a long outage, one call in this time still asks the cluster. */
const TRIAL_MS = 500;
const LONGEST_FAILOVER_MS = 2500;

/** Gets decisions from the cluster or a fallback, and waits for admission. */
export class Decider {
  readonly counts: Counts = { allowed: 0, denied: 0, fallbacks: 0, errors: 0 };
  #outage?: { since: number; failedAt: number; triedAt: number; error: UnavailableError };
  /** When the latest call that was answered began. */
  #answeredAt = -Infinity;
  /** The calls under way that will show whether the outage is over. */
  #trials = 0;

  constructor(readonly cluster: Cluster, readonly settings: Settings) {}

  /** Asks until the call is admitted or its wait is used up. */
  admit(question: Question, options: CallOptions): Promise<Decision> {
    return options.maxWaitMs ? this.#wait(question, options, now() + options.maxWaitMs) : this.#decide(question, options);
  }

  count(decision: Decision): Decision {
    if (decision.reason === "fallback") this.counts.fallbacks++;
    else if (decision.allowed) this.counts.allowed++;
    else this.counts.denied++;
    return decision;
  }

  countError(error: unknown, options?: CallOptions): void {
    if (!options?.signal?.aborted || error !== options.signal.reason) this.counts.errors++;
  }

  async #wait(question: Question, options: CallOptions, deadline: number): Promise<Decision> {
    // A hold joins the queue at once, or it would overtake those who wait. Its stated wait is only a hint.
    const holds = question.ttlMs > 0;
    if (holds) question.waitUntil = deadline;
    let deniedAt: number | undefined;
    for (let tries = 0; ; tries++) {
      let decision: Decision;
      try {
        decision = await this.#decide(question, options);
      } catch (error) {
        if (!tooManyWaiters(error)) throw error;
        await sleep(waitPause(tries + 3, 0, deadline - now()), options.signal);
        continue;
      }
      // A rule with charge = "always" stores its denial under the ID. A repeat then has the same time.
      const mayBeStored = question.sendsId && decision.policy !== undefined && decision.reason !== "degraded";
      const at = mayBeStored ? details.get(decision)?.at : undefined;
      const [left, wait] = [deadline - now(), decision.retryAfterMs];
      if (decision.allowed || wait < 0 || left <= 0 || (wait > left && !holds) || (mayBeStored && at === deniedAt)) return decision;
      deniedAt = at;
      if (decision.reason === "fallback") await sleep(waitPause(tries, Math.min(wait, left, holds ? 200 : Infinity), left), options.signal);
      else if (question.waitUntil > 0) await sleep(waitPause(tries, 0, left), options.signal); // the node has ended the wait early
      question.waitUntil = deadline;
    }
  }

  async #decide(question: Question, options: CallOptions): Promise<Decision> {
    const { cluster, settings } = this;
    const fallback = checkFallback(options.fallback ?? settings.fallback);
    options.signal?.throwIfAborted();
    if (cluster.closed) throw closedError();
    if (cluster.refusal) await cluster.checkRefusal();
    const closed = fallback === "closed";
    const down = () => this.#down(closed, options);
    const trial = down() && this.#beginTrial();
    const skips = !trial && down();
    // Under a policy, a responding node knows the bans and on_error, which a fallback does not.
    const only = skips && (closed || question.policy) ? cluster.respondingPeer() : undefined;
    if (!skips || only) {
      const timeoutMs = closed ? settings.timeoutMs : Math.min(settings.timeoutMs, settings.fallbackTimeoutMs);
      const began = now();
      if (trial) this.#trials++;
      try {
        const decision = await cluster.send(question, timeoutMs, options.signal, settings.timeoutMs, { down, only });
        this.#answeredAt = began;
        if (!only) this.#outage = undefined;
        return decision;
      } catch (error) {
        if (!(error instanceof UnavailableError) || error.code === "login_pending") {
          const answered = error instanceof LimitdError && !(error instanceof InputError) && !options.signal?.aborted;
          if (answered || cluster.refusal) this.#outage = undefined;
          throw error;
        }
        // A full cluster still decides other calls.
        if (error.code !== "oom" && !only) this.#noteOutage(error, closed && !options.maxWaitMs ? began : now());
        if (cluster.refusal) throw cluster.refusal.error;
        if (closed) throw error;
        settings.onError(error);
      } finally {
        if (trial) this.#trials--;
      }
    } else if (closed) {
      throw new UnavailableError("unavailable", "the cluster is still down", { cause: this.#outage?.error });
    } else {
      settings.onError(this.#outage?.error);
    }
    if (fallback === "open") {
      return { allowed: true, limit: -1, remaining: -1, retryAfterMs: 0, resetAfterMs: 0, delayMs: 0, reason: "fallback", flags: [] };
    }
    return fallback.decide(options.fallbackKey ?? question.subject, question.cost, now());
  }

  /** Whether the outage is too long for a call to wait for its end. `closed` means that it has no fallback. */
  #down(closed: boolean, options: CallOptions): boolean {
    if (!this.#outage) return false;
    const { since, failedAt } = this.#outage;
    const { timeoutMs } = this.settings;
    if (this.#trials === 0 && now() - failedAt >= 3 * TRIAL_MS) return false; // it may have ended since
    const lastedMs = failedAt - since + 2; // a call can end that much before its timeout
    if (!closed) return lastedMs >= Math.min(timeoutMs, LONGEST_FAILOVER_MS);
    return !options.maxWaitMs && lastedMs >= Math.max(timeoutMs, LONGEST_FAILOVER_MS);
  }

  /** Reports whether it is time for a call to find out if the outage is over. */
  #beginTrial(): boolean {
    if (!this.#outage || now() - this.#outage.triedAt < TRIAL_MS) return false;
    this.#outage.triedAt = now();
    return true;
  }

  #noteOutage(error: UnavailableError, began: number): void {
    const last = this.#outage;
    if (last && began - last.failedAt < this.settings.timeoutMs + TRIAL_MS) this.#outage = { ...last, failedAt: now(), error };
    else this.#outage = { since: Math.max(began, this.#answeredAt), failedAt: now(), triedAt: now(), error };
  }
}
