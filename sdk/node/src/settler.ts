import { node } from "#node";
import type { Question } from "./call.js";
import { type Cluster, isRefusal } from "./cluster.js";
import type { Counts, Settings } from "./decider.js";
import { codeOf, LimitdError, messageOf, UnavailableError } from "./errors.js";
import type { HoldMessage, Report } from "./link.js";
import { now, unref } from "./time.js";

export interface Stats extends Counts {
  /** Commits that got no answer, and are being retried in the background. */
  pendingCommits: number;
  /** Commits that the client has given up. Each one was logged. */
  lostCommits: number;
}

/** How long `close` waits by default, and how long a new pending commit keeps the process alive. */
export const CLOSE_MS = 15_000;
const MAX_QUEUED = 10_000;
const BATCH = 32;

interface Entry {
  message: HoldMessage;
  /** For the log. It has no attributes that are text, which may be secrets. */
  label: string;
  /** When to stop trying. */
  expires: number;
}

function entryOf({ key, limit, limits, policy, cost, ttlMs, generatedId }: Question, message: HoldMessage, numbers?: object): Entry {
  // Under on_expiry = "charge", a cancel matters after the ttl too. But by then, a caller's own name may be a later attempt's.
  if (message.op !== "commit") return { message, label: "", expires: generatedId ? Infinity : now() + ttlMs };
  const keys = limits ? { limits: limits.map((item) => ({ ...item, key: item.key.slice(0, 256) })) } : { key: key.slice(0, 256), limit };
  const target = policy === undefined ? keys : { policy, attributes: numbers };
  return { message, label: JSON.stringify({ hold: message.hold, ...target, estimate: cost, report: message.report }), expires: Infinity };
}

const unanswered = (error: unknown) => (error instanceof UnavailableError && error.code !== "oom") || isRefusal(error) || codeOf(error) === "unexpected_response";

/** The commit of the estimate, for when the cluster refuses a report. */
export const estimateFor = (report: Report): Report => (report.outcome === "fail" ? { outcome: "fail" } : {});

/** What to send in place of a message that the cluster has refused, if anything. */
function substitute(message: HoldMessage, error: unknown): HoldMessage | undefined {
  if (message.op === "abandon") return { op: "cancel", hold: message.hold };
  if (message.op !== "commit" || codeOf(error) !== "invalid_request") return undefined;
  const { cost, costs, outcome } = message.report;
  return cost !== undefined || costs || outcome === "ok" ? { ...message, report: estimateFor(message.report) } : undefined;
}

/** Commits and cancels holds, and retries in the background those that get no answer. */
export class Settler {
  readonly #cluster: Cluster;
  readonly #settings: Settings;
  readonly #onLost: (error: unknown) => void;
  /** What callers still wait for. */
  readonly #sending = new Map<Entry, AbortController>();
  readonly #commits = new Set<Entry>();
  readonly #cancels = new Set<Entry>();
  #stopped = false;
  #lost = 0;
  #draining?: Promise<void>;
  #keepAlive?: number;
  #forgetExit?: () => void;

  constructor(cluster: Cluster, settings: Settings, onLost: (error: unknown) => void) {
    this.#cluster = cluster;
    this.#settings = settings;
    this.#onLost = onLost;
  }

  /** Whether a commit or a cancellation is on its way. */
  get busy(): boolean {
    return this.#sending.size > 0 || this.#draining !== undefined;
  }

  stats(): Omit<Stats, keyof Counts> {
    return { pendingCommits: this.#commits.size, lostCommits: this.#lost };
  }

  /** Waits for the answer for the client's timeout, and then queues the message. It throws only if the cluster refuses it. */
  async send(question: Question, message: HoldMessage, numbers?: object): Promise<void> {
    const [entry, stop] = [entryOf(question, message, numbers), new AbortController()];
    this.#sending.set(entry, stop);
    this.#watchExit();
    try {
      await this.#cluster.send(message, this.#settings.timeoutMs, stop.signal);
    } catch (error) {
      if (!this.#sending.delete(entry)) return; // close has counted it
      if (unanswered(error)) return this.#enqueue(entry);
      const next = substitute(message, error);
      if (next) await this.send(question, next, numbers).catch(() => {});
      else this.#lose(entry, messageOf(error));
      throw error;
    } finally {
      this.#sending.delete(entry);
      this.#watchExit();
    }
  }

  sendLater(question: Question, message: HoldMessage, numbers?: object): void {
    this.#enqueue(entryOf(question, message, numbers));
  }

  async drained(): Promise<void> {
    while (this.#draining) await this.#draining;
  }

  /** Gives up all that is left. */
  stop(reason: string): void {
    this.#stopped = true;
    const left = [...this.#sending.keys(), ...this.#commits];
    for (const stop of this.#sending.values()) stop.abort();
    for (const entries of [this.#sending, this.#commits, this.#cancels]) entries.clear();
    for (const entry of left) this.#lose(entry, reason);
    this.#watchExit();
  }

  /** Calls the application's `onError`, where nobody could catch what that throws. */
  readonly warn = (error: unknown, listener = this.#settings.onError): void => {
    try {
      listener(error);
    } catch (thrown) {
      console.error(String(error), thrown);
    }
  };

  #enqueue(entry: Entry): void {
    if (this.#stopped) return this.#lose(entry, "the client is closed");
    const commits = entry.message.op === "commit";
    if (this.#commits.size + this.#cancels.size >= MAX_QUEUED) {
      const [oldest] = this.#cancels;
      if (!oldest) return this.#lose(entry, `${MAX_QUEUED} commits are already pending`);
      this.#cancels.delete(oldest);
    }
    (commits ? this.#commits : this.#cancels).add(entry);
    if (commits) {
      clearTimeout(this.#keepAlive);
      this.#keepAlive = setTimeout(() => {}, CLOSE_MS);
    }
    this.#watchExit();
    this.#draining ??= this.#drain();
  }

  async #drain(): Promise<void> {
    let failures = 0;
    do {
      const batch: Entry[] = [];
      for (const entries of [this.#commits, this.#cancels]) {
        for (const entry of entries) {
          if (batch.length === (failures > 0 ? 1 : BATCH)) break;
          if (entry.expires < now()) entries.delete(entry);
          else batch.push(entry);
        }
      }
      const answered = await Promise.all(batch.map((entry) => this.#retry(entry)));
      failures = answered.includes(false) ? failures + 1 : 0;
      this.#watchExit();
      if (failures > 0) await new Promise((resolve) => unref(setTimeout(resolve, Math.min(1000, 10 * 2 ** failures) * (1 - Math.random() / 2))));
    } while (this.#commits.size + this.#cancels.size > 0);
    this.#draining = undefined;
  }

  /** Reports whether the cluster has answered. */
  async #retry(entry: Entry): Promise<boolean> {
    const entries = entry.message.op === "commit" ? this.#commits : this.#cancels;
    try {
      await this.#cluster.sendOnce(entry.message);
      entries.delete(entry);
    } catch (error) {
      if (!entries.delete(entry)) return true;
      if (unanswered(error)) {
        entries.add(entry); // at the back
        return false;
      }
      const next = substitute(entry.message, error);
      if (next) entries.add({ ...entry, message: next });
      else this.#lose(entry, messageOf(error));
      if (next?.op === "commit") this.warn(error);
    }
    return true;
  }

  #lose({ message, label }: Entry, reason: string): void {
    if (message.op !== "commit") return;
    this.#lost++;
    this.warn(new LimitdError("commit_lost", `a commit is lost: ${label}: ${JSON.stringify(reason)}`), this.#onLost);
  }

  /** Listens for the end of the process only while that would lose a commit. */
  #watchExit(): void {
    if (this.#commits.size === 0) clearTimeout(this.#keepAlive);
    if (this.#commits.size + this.#sending.size > 0) {
      this.#forgetExit ??= node?.onExit(() => this.stop("the process has exited"));
    } else {
      this.#forgetExit?.();
      this.#forgetExit = undefined;
    }
  }
}
