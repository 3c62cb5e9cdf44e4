import { type Call, CALL_FIELDS, checkOptions, type Decision, details, isName, MAX_ATTRIBUTES, Question, wholeNumber } from "./call.js";
import { isRefusal } from "./cluster.js";
import type { Decider } from "./decider.js";
import { closedError, DeniedError, HoldLostError, LimitdError } from "./errors.js";
import type { Report } from "./link.js";
import { estimateFor, type Settler } from "./settler.js";
import { type Ending, isOwnStream, type Owner, type Tie, tieTo } from "./stream.js";
import { MAX_MS, now, sleep, within } from "./time.js";

export type HoldCall = Call & {
  /** How long the hold lasts unless it is renewed. Default: 60 s. */
  ttlMs?: number;
};

/** The decision that admitted the work of `reserve` or `acquire`. */
export interface Hold extends Decision {
  /** Aborts with the call's signal, when a stream ends early, or with a `HoldLostError` when a permit is lost. */
  signal: AbortSignal;
  /** Sets what is committed when the work ends, even if it throws afterwards. It throws once the hold has ended. */
  report(report: Report): void;
  /**
   * Keeps the hold until a stream ends for any reason, and settles it then. Use the returned stream in place
   * of the source.
   * If your function creates and returns a `ReadableStream` or `Response`, the SDK calls `hold.stream` for
   * you, unless the hold has expired. Call it yourself for a response from `fetch` or of a subclass.
   * If the consumer stops, the call's `signal` aborts, or nobody reads for `ttlMs`, the source is closed and
   * the hold is committed. Pass `hold.signal` to whatever the source awaits, or closing can take up to
   * `ttlMs` (2 s once the hold is lost).
   * Cancel or destroy a stream that you no longer need, because a silent source can otherwise keep its hold.
   */
  stream<T>(source: ReadableStream<T>): ReadableStream<T>;
  stream(source: Response): Response;
  stream<T extends AsyncIterable<unknown> & { readableObjectMode: boolean }>(source: T): T;
  stream<T>(source: AsyncIterable<T>): AsyncIterableIterator<T>;
}

export type Work<T> = (hold: Hold) => T | Promise<T>;

/** Work that throws this is not charged, whatever it has reported. */
export const FREE = Symbol("free");

/** How long the source of a lost hold has to close. The time in which the cluster accepts its commit is running out. */
const LOST_CLOSE_MS = 2000;
/** How long work may go on after its hold was lost: half of the default `limits.id_ttl`, after which the cluster refuses the commit. */
const LOST_WORK_MS = 30_000;
/** The pause before a renewal whose login was refused is tried again. */
const REFUSED_RETRY_MS = 250;
export const TTL_MS = 60_000;
const HOLD_FIELDS = new Set([...CALL_FIELDS, "ttlMs"]);

const lostHolds = new WeakSet<Hold>();

/** A hold's signal cannot tell this if the call's own signal has aborted first. */
export const isLost = (hold: Hold): boolean => lostHolds.has(hold);

export function checkReport({ cost, costs, outcome, ...unknown }: Report): void {
  if (Object.keys(unknown).length > 0 || (outcome !== undefined && outcome !== "ok" && outcome !== "fail")) {
    throw new LimitdError("invalid_request", 'a report has only cost, costs, and an outcome of "ok" or "fail"');
  }
  if (cost !== undefined) wholeNumber("cost", cost, 0);
  const names = Object.keys(costs ?? {});
  if (names.length > MAX_ATTRIBUTES || !names.every((name) => isName(name) && !name.includes("="))) {
    throw new LimitdError("invalid_request", `costs must have at most ${MAX_ATTRIBUTES} names of attributes`);
  }
  for (const [name, value] of Object.entries(costs ?? {})) wholeNumber(`costs.${name}`, value, 0);
}

/** Whether an error says that the work was cancelled. The openai client's error has only its class to show that. */
function isAbort(error: unknown): boolean {
  const { name, code, constructor } = Object(error);
  return name === "AbortError" || code === "ERR_STREAM_PREMATURE_CLOSE" || constructor?.name === "APIUserAbortError";
}

/** One admitted call, from the start of its work until it is settled. */
class Permit implements Owner {
  readonly ttlMs: number;
  readonly hold: Hold;
  tie?: Tie;
  readonly #stored: boolean;
  readonly #work = new AbortController();
  readonly #renewals = new AbortController();
  #renewing = false;
  #report?: Report;
  #lost?: HoldLostError;
  #begun = false;
  #ended = false;
  /** The hold was lost, and committed before its work had ended. */
  #overdue = false;

  constructor(
    readonly holds: Holds, readonly call: HoldCall, readonly question: Question, decision: Decision,
    public renewedAt: number, readonly onSettled: () => void,
  ) {
    this.ttlMs = question.ttlMs;
    this.#stored = decision.reason !== "fallback" && decision.reason !== "degraded";
    this.hold = {
      ...decision,
      signal: call.signal ? AbortSignal.any([call.signal, this.#work.signal]) : this.#work.signal,
      report: (report) => {
        this.#checkLive("report");
        const fields = typeof report === "object" && report ? report : { report: true }; // refused at the end, like an unknown field
        const given = Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined));
        const replaced = "cost" in given || "costs" in given ? { cost: undefined, costs: undefined } : {};
        this.#report = { ...this.#report, ...replaced, ...given };
      },
      stream: (source: unknown) => this.#stream(source) as never,
    };
    details.set(this.hold, details.get(decision) ?? {});
  }

  async run<T>(renews: boolean, work: Work<T>): Promise<T> {
    const { signal } = this.call;
    try {
      const mayBeOld = this.#stored && (renews || this.call.maxWaitMs) && now() - this.renewedAt > this.ttlMs / 3;
      if (mayBeOld) await this.#renew(this.holds.decider.settings.timeoutMs, signal);
      signal?.throwIfAborted();
      if (this.holds.decider.cluster.closed) throw closedError();
    } catch (error) { // the work has not begun, but another process may be working under a caller's own name
      if (this.#stored && this.question.generatedId) this.holds.settler.sendLater(this.question, { op: "cancel", hold: this.question.id });
      this.onSettled();
      throw error;
    }
    signal?.addEventListener("abort", this.#onAbort);
    if (renews) this.#keep();
    this.#begun = true;
    let result: T;
    let mayBeComplete = false;
    try {
      result = await work(this.hold);
      const expired = this.#lost || now() - this.renewedAt >= this.ttlMs;
      if (!this.tie && !expired && isOwnStream(result)) {
        mayBeComplete = result instanceof Response;
        result = this.#stream(result) as T;
      }
    } catch (error) {
      const ending = { kind: "failed", error } as const;
      await (this.tie?.end(ending) ?? this.settle(ending, false).catch(this.holds.settler.warn));
      throw error;
    }
    if (this.#overdue) throw this.#lost;
    if (!this.tie) await this.settle({ kind: "done" }, true);
    else if (mayBeComplete) await this.tie.settleIfComplete();
    return result;
  }

  abort(reason: unknown): void {
    this.#work.abort(reason);
  }

  warn(error: unknown): void {
    if (!isAbort(error)) this.holds.settler.warn(error);
  }

  interrupt(error: unknown): void {
    void this.tie?.end({ kind: "interrupted", error });
  }

  /** Commits work that is still running when the client closes. */
  giveUp(): void {
    if (this.tie) return this.tie.hurry();
    if (!this.#begun) return;
    const error = closedError();
    this.settle({ kind: "interrupted", error }, true).catch(this.holds.settler.warn);
    this.abort(error);
  }

  /** Work that began is committed. Only a failure with nothing to show for it is free. */
  async settle(ending: Ending, delivered: boolean): Promise<void> {
    if (this.#ended) return;
    this.#ended = true;
    this.#renewals.abort();
    this.call.signal?.removeEventListener("abort", this.#onAbort);
    const stopped = ending.kind === "failed" ? isAbort(ending.error) : ending.kind !== "done";
    const cancelled = stopped || Boolean(this.#lost) || Boolean(this.call.signal?.aborted);
    try {
      if (!this.#stored) return;
      const free = ending.kind === "failed" && ending.error === FREE;
      if (!free && (cancelled || delivered || this.#report || ending.kind === "done")) await this.#commit(cancelled);
      else await this.holds.settler.send(this.question, { op: "cancel", hold: this.question.id });
      if (this.#lost && ending.kind === "done") throw this.#lost;
    } finally {
      this.onSettled();
    }
  }

  /** An invalid report commits the estimate before it throws, because the work was done. */
  async #commit(cancelled: boolean): Promise<void> {
    const { question, holds: { settler } } = this;
    const report = { ...this.#report };
    if (cancelled && question.policy !== undefined) report.outcome ??= "fail";
    const numbers = Object.fromEntries(Object.entries(this.call.attributes ?? {}).filter(([, value]) => typeof value === "number"));
    const send = async (valid: Report) => {
      const message = { op: "commit", hold: question.id, report: valid } as const;
      if (this.#lost?.cause) settler.sendLater(question, message, numbers); // the cluster did not answer the renewal
      else if (this.#lost) await settler.send(question, message, numbers).catch(() => {}); // the loss is the error to throw
      else await settler.send(question, message, numbers);
    };
    try {
      checkReport(report);
    } catch (error) {
      await send(estimateFor(report)).catch(() => {});
      throw error;
    }
    await send(report);
  }

  #checkLive(method: string): void {
    if (!this.#ended) return;
    if (this.#overdue) throw this.#lost;
    throw new LimitdError("invalid_request", `hold.${method}() came after the hold had ended; to keep a hold during a stream, return hold.stream(source)`);
  }

  #stream(source: unknown): unknown {
    this.#checkLive("stream");
    if (this.tie) throw new LimitdError("invalid_request", "a hold can be tied to only one stream");
    if (source instanceof Response && !source.body) return source;
    const [tie, stream] = tieTo(source, this);
    this.tie = tie;
    this.#keep();
    if (this.#work.signal.aborted) this.interrupt(this.#work.signal.reason);
    else if (this.holds.decider.cluster.closed) this.interrupt(closedError());
    this.#hurryIfLost();
    return stream;
  }

  #hurryIfLost(): void {
    if (this.tie && this.#lost) sleep(LOST_CLOSE_MS, this.#renewals.signal).then(() => this.tie?.hurry(), () => {});
  }

  #commitOverdue(): void {
    if (this.tie || this.#ended) return;
    this.#overdue = true;
    this.settle({ kind: "interrupted", error: this.#lost }, true).catch(this.holds.settler.warn);
  }

  readonly #onAbort = (): void => this.#stop(this.call.signal?.reason);

  #stop(reason: unknown): void {
    this.interrupt(reason);
    this.abort(reason);
  }

  async #renew(timeoutMs: number, signal?: AbortSignal): Promise<void> {
    const sentAt = now();
    const renewed = await this.holds.decider.cluster.send({ op: "renew", hold: this.question.id, ttlMs: this.ttlMs }, timeoutMs, signal);
    if (!renewed) throw new HoldLostError();
    this.renewedAt = sentAt;
  }

  /** Renews until the hold is settled or lost. */
  #keep(): void {
    if (this.#renewing || !this.#stored) return;
    this.#renewing = true;
    const { signal } = this.#renewals;
    const left = () => Math.max(0, this.renewedAt + this.ttlMs - now());
    const renew = async () => {
      for (;;) {
        await sleep(this.renewedAt + this.ttlMs / 3 - now(), signal);
        await this.#renew(left(), signal).catch((error: unknown) => {
          if (!isRefusal(error) || left() === 0) throw error;
          return sleep(Math.min(left(), REFUSED_RETRY_MS), signal); // a refused login says nothing about the hold
        });
      }
    };
    renew().catch((error: unknown) => {
      if (signal.aborted) return;
      this.#lost = error instanceof HoldLostError ? error : new HoldLostError(error);
      lostHolds.add(this.hold);
      this.#stop(this.#lost);
      this.#hurryIfLost();
      sleep(LOST_WORK_MS, signal).then(() => this.#commitOverdue(), () => {});
    });
  }
}

/** A call of `reserve` or `acquire` that is not settled yet. */
interface Running {
  permit?: Permit;
}

/** Runs work under holds, and knows which are unsettled. */
export class Holds {
  readonly #running = new Set<Running>();
  readonly #whenIdle: (() => void)[] = [];

  constructor(readonly decider: Decider, readonly settler: Settler) {}

  async run<T>(call: HoldCall, renews: boolean, work: Work<T>): Promise<T> {
    const [question, began] = [this.#questionOf(call, work), now()];
    const running: Running = {};
    const finish = () => {
      this.#running.delete(running);
      if (this.#running.size === 0) for (const resolve of this.#whenIdle.splice(0)) resolve();
    };
    this.#running.add(running);
    let decision: Decision | undefined;
    try {
      decision = this.decider.count(await this.decider.admit(question, call));
      if (!decision.allowed) throw new DeniedError(decision);
    } catch (error) {
      if (!decision) this.decider.countError(error, call);
      throw error;
    } finally {
      const held = decision?.allowed && decision.reason !== "fallback" && decision.reason !== "degraded";
      if (!held && question.inDoubt && question.generatedId) this.settler.sendLater(question, { op: "abandon", hold: question.id });
      if (!decision?.allowed) finish();
    }
    // A node answers a wait as it grants the hold, but the answer to a repeat may be an old one.
    const grantedAt = call.maxWaitMs && !question.inDoubt && question.generatedId ? now() : began;
    running.permit = new Permit(this, call, question, decision, grantedAt, finish);
    return running.permit.run(renews, work);
  }

  #questionOf(call: HoldCall, work: unknown): Question {
    try {
      if (typeof work !== "function") throw new LimitdError("invalid_request", "reserve and acquire need a function to run");
      return new Question(call, call, wholeNumber("ttlMs", checkOptions(call, HOLD_FIELDS).ttlMs ?? TTL_MS, 1, MAX_MS));
    } catch (error) {
      this.decider.countError(error);
      throw error;
    }
  }

  async close(timeoutMs: number): Promise<void> {
    const deadline = now() + timeoutMs;
    const idle = new Promise<void>((resolve) => (this.#running.size === 0 ? resolve() : this.#whenIdle.push(resolve)));
    for (const { permit } of this.#running) permit?.interrupt(closedError());
    await within(timeoutMs / 2, idle);
    for (const { permit } of this.#running) permit?.giveUp();
    await within(Math.max(0, deadline - now()), idle.then(() => this.settler.drained()));
    this.settler.stop("the client was closed");
  }
}
