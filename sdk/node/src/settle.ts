import type { Limitd } from "./client.js";
import { LimitdError } from "./errors.js";
import { checkReport, FREE, type Hold, type HoldCall, isLost, TTL_MS } from "./hold.js";
import type { Report } from "./link.js";
import { tieTo } from "./stream.js";
import { sleep } from "./time.js";

/** Says how a response counts: `ok` and `fail` commit its hold with that outcome, and `free` cancels it. */
export type Settle = (status: number) => "ok" | "fail" | "free";

/** An invalid report is a failure. */
function outcomeIn(report: Report): Report["outcome"] {
  try {
    checkReport(report);
    return typeof report === "object" ? report.outcome : "fail";
  } catch {
    return "fail";
  }
}

/** The hold of one request, from its admission until its response has ended. */
export class Ticket {
  /** What the handler gets. */
  readonly hold: Hold;
  #outer?: Ticket;
  #reportedOutcome: Report["outcome"];
  #concluded = false;
  #end!: (status: number | undefined) => void;
  readonly #ended = new Promise<number | undefined>((resolve) => (this.#end = resolve));

  /** Resolves once the request is admitted. Until then, `gone` ends the call, which charges nothing. */
  static open(client: Limitd, call: HoldCall, settle: Settle, gone: AbortSignal, warn: (error: unknown) => void): Promise<Ticket> {
    return new Promise((resolve, reject) => {
      let ticket: Ticket | undefined;
      const signal = call.signal ? AbortSignal.any([call.signal, gone]) : gone;
      const acquire = async () => client.acquire({ ...call, signal }, async (hold) => {
        if (hold.delayMs > 0) await sleep(hold.delayMs, hold.signal); // of a policy's leaky rule
        ticket = new Ticket(hold, call, () => settled, warn);
        resolve(ticket);
        return ticket.#conclude(settle);
      });
      const settled: Promise<void> = acquire().then(() => {
        if (!ticket) reject(new Error("acquire has returned without running its function"));
      }, (error: unknown) => {
        if (!ticket) reject(error);
        else if (error !== FREE) warn(error);
      });
    });
  }

  private constructor(
    readonly granted: Hold, readonly call: HoldCall, readonly settled: () => Promise<void>, readonly warn: (error: unknown) => void,
  ) {
    this.hold = {
      ...granted,
      report: (report) => {
        const outcome = outcomeIn(report);
        if (outcome) this.#noteOutcome(outcome);
        try {
          // A plain limit takes no outcome, and the handler need not know which kind it has.
          granted.report(outcome && call.policy === undefined && report?.outcome === outcome ? { ...report, outcome: undefined } : report);
        } catch (error) { // a hang-up can end the hold at any time, and must not make the handler throw
          warn(error);
        }
      },
      stream: (source: unknown) => source as never, // the hold lasts until the response ends anyway
    };
  }

  /** Reported outcomes then also apply to `outer`, an earlier hold of the same request. */
  nestIn(outer: Ticket | undefined): void {
    if (outer && !outer.#concluded) this.#outer = outer;
  }

  #noteOutcome(outcome: Report["outcome"]): void {
    if (this.#concluded && outcome !== "fail") return; // a late report cannot acquit the outer holds
    this.#reportedOutcome = outcome;
    if (this.#outer) this.#outer.#noteOutcome(outcome);
  }

  /** Settles the hold. Without a status, the response was cut off. Only the first call counts. */
  end(status?: number): Promise<void> {
    this.#end(status);
    return this.settled();
  }

  /** Settles the hold when the body of a response has ended. Send the returned response in its place. */
  async follow(request: Request, response: Response): Promise<Response> {
    const { status, body } = response;
    if (!body || status < 200 || request.method === "HEAD" || request.signal.aborted) {
      await this.end(request.signal.aborted ? undefined : status);
      return response;
    }
    const hangUp = () => void tie.end({ kind: "interrupted", error: request.signal.reason });
    const [tie, tied] = tieTo(new Response(body, response), {
      ttlMs: this.call.ttlMs ?? TTL_MS,
      abort() {},
      warn: this.warn,
      settle: (ending) => {
        request.signal.removeEventListener("abort", hangUp);
        return this.end(ending.kind === "done" ? status : undefined);
      },
    });
    request.signal.addEventListener("abort", hangUp);
    await tie.settleIfComplete();
    return tied as Response;
  }

  async #conclude(settle: Settle): Promise<void> {
    const status = await this.#ended;
    this.#concluded = true;
    // The loss may have stopped the handler before its answer, so the status says nothing.
    if (isLost(this.granted) && !this.#reportedOutcome) this.#noteOutcome("fail");
    const outcome = this.#reportedOutcome ?? (status === undefined ? "fail" : this.#outcomeOf(settle, status));
    if (outcome === "free") throw FREE;
    if (this.call.policy !== undefined) this.granted.report({ outcome });
  }

  #outcomeOf(settle: Settle, status: number): ReturnType<Settle> {
    try {
      const outcome: unknown = settle(status);
      if (outcome === "ok" || outcome === "fail" || outcome === "free") return outcome;
      if (outcome instanceof Promise) outcome.catch(() => {});
      throw new LimitdError("invalid_request", `settle must return "ok", "fail" or "free", but for ${status} it returned ${String(outcome).slice(0, 64)}`);
    } catch (error) {
      this.warn(error);
      return "fail";
    }
  }
}
