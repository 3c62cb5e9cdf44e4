import { type Call, type Decision, wholeNumber } from "./call.js";
import type { Decider } from "./decider.js";
import { DeniedError, HoldLostError, LimitdError, UnavailableError } from "./errors.js";
import { MAX_MS, now, sleep } from "./time.js";

export type HoldCall = Call & {
  /** How long the hold lasts unless it is renewed. Default: 60 s. */
  ttlMs?: number;
};

/** What the work cost or how it ended. */
export interface Report {
  /** The actual cost, which may be 0 or more than was held. */
  cost?: number;
  /** The actual values of a policy's cost attributes. */
  costs?: Record<string, number>;
  outcome?: "ok" | "fail";
}

/** The decision that admitted the work of `reserve` or `acquire`. */
export interface Hold extends Decision {
  /** Aborts with the call's signal, or with a `HoldLostError` when a permit is lost. */
  signal: AbortSignal;
  /** Sets what is committed when the work ends, even if it throws afterwards. */
  report(report: Report): void;
}

export type Work<T> = (hold: Hold) => T | Promise<T>;

function commitBody({ cost, costs, outcome, ...unknown }: Report): object {
  if (Object.keys(unknown).length > 0 || (outcome !== undefined && outcome !== "ok" && outcome !== "fail")) {
    throw new LimitdError("invalid_request", 'a report has only cost, costs, and an outcome of "ok" or "fail"');
  }
  if (cost !== undefined) wholeNumber("cost", cost, 0);
  for (const [name, value] of Object.entries(costs ?? {})) wholeNumber(`costs.${name}`, value, 0);
  return { cost, attributes: costs, outcome };
}

/** A hold that the cluster has stored. */
class Stored {
  constructor(readonly decider: Decider, readonly name: string, readonly ttlMs: number, public renewedAt: number) {}

  #send(verb: string, field: string, body: object, timeoutMs = this.decider.settings.timeoutMs, signal?: AbortSignal) {
    const read = (answer: Record<string, unknown>, { status }: Response) =>
      status === 200 && typeof answer[field] === "boolean" ? answer[field] : undefined;
    return this.decider.cluster.post(`/v1/holds/${encodeURIComponent(this.name)}/${verb}`, body, read, timeoutMs, signal);
  }

  cancel(): Promise<boolean> {
    return this.#send("cancel", "cancelled", {});
  }

  /** An invalid report commits the estimate before it throws, because the work was done. */
  async commit(report: Report): Promise<void> {
    try {
      await this.#send("commit", "committed", commitBody(report));
    } catch (error) {
      if (error instanceof LimitdError && error.code === "invalid_request") {
        await this.#send("commit", "committed", report.outcome === "fail" ? { outcome: "fail" } : {}).catch(this.decider.settings.onError);
      }
      throw error;
    }
  }

  async renew(timeoutMs?: number, signal?: AbortSignal): Promise<void> {
    const sentAt = now();
    if (!(await this.#send("renew", "renewed", { ttl: `${this.ttlMs}ms` }, timeoutMs, signal))) throw new HoldLostError();
    this.renewedAt = sentAt;
  }

  /** Renews until `done`, and rejects with the reason why it stopped. */
  async keep(done: AbortSignal): Promise<never> {
    for (;;) {
      await sleep(this.renewedAt + this.ttlMs / 3 - now(), done);
      await this.renew(Math.max(0, this.renewedAt + this.ttlMs - now()), done);
    }
  }
}

/** Runs work under a hold, and settles it. */
export async function withHold<T>(decider: Decider, call: HoldCall, renews: boolean, work: Work<T>): Promise<T> {
  if (typeof work !== "function") throw new LimitdError("invalid_request", "reserve and acquire need a function to run");
  const ttlMs = wholeNumber("ttlMs", call.ttlMs ?? 60_000, 1, MAX_MS);
  const { decision, id, sentAt } = await decider.admit(call, ttlMs);
  if (!decision.allowed) throw new DeniedError(decision);

  const [lost, done] = [new AbortController(), new AbortController()];
  const signal = call.signal ? AbortSignal.any([call.signal, lost.signal]) : lost.signal;
  let reported: Report | undefined;
  const hold: Hold = { ...decision, signal, report: (report) => void (reported = { ...reported, ...report }) };
  if (decision.reason === "fallback" || decision.reason === "degraded") return work(hold);

  const stored = new Stored(decider, id, ttlMs, sentAt);
  if (renews) {
    if (now() - sentAt > ttlMs / 3) await stored.renew(); // after retries, the answer may be an old one
    stored.keep(done.signal).catch((error: unknown) => {
      if (!done.signal.aborted) lost.abort(error instanceof HoldLostError ? error : new HoldLostError(error));
    });
  }
  let result: T;
  try {
    result = await work(hold);
  } catch (error) {
    done.abort();
    if (reported) await stored.commit(reported).catch(decider.settings.onError);
    else if (!lost.signal.aborted) await stored.cancel().catch(decider.settings.onError);
    throw error;
  }
  done.abort();
  try {
    await stored.commit(reported ?? {});
  } catch (error) {
    const tolerated = lost.signal.aborted || (error instanceof UnavailableError && decider.fallbackOf(call) !== "closed");
    if (!tolerated) throw error;
    decider.settings.onError(error);
  }
  lost.signal.throwIfAborted();
  return result;
}
