import { Attempt, type Bounds, type Peer, type Surroundings } from "./attempt.js";
import type { Decision, Question } from "./call.js";
import { closedError, codeOf, LimitdError, messageOf, UnavailableError } from "./errors.js";
import type { Answer, Command, Fields, HoldMessage, Link, Message } from "./link.js";
import { now, retryPause, sleep, within } from "./time.js";

const TEMPORARY = new Set(["clusterdown", "tryagain", "indoubt", "busy", "loading"]);
const MAX_WAIT_MS = 600_000;
/** An unanswered probe is not repeated sooner, or a process that is overloaded would keep adding to its load. */
const SLOW_PROBE_MS = 2000;
/** How often the search for the leader includes a non-voter. */
const PROMOTION_MS = 60_000;
/** How often a refused login is tried again, and how long the call that does so waits for it. */
const RELOGIN_MS = 1000;
const RELOGIN_WAIT_MS = 200;
/** Covers a node's longest delay of a failed login, and a first connection from a process that is busy starting. */
const FIRST_CONTACT_MS = 1500;

/** How much longer a node may take to answer than the current one, for the client to move to it. */
const SLOWER_BY_MS = 200;

/** A call skips a retry for this long after another call has failed at every node. Otherwise an outage would fill the event loop. */
const JUST_FAILED_MS = 100;

/** Shortens a call in a long outage. */
export interface Haste {
  /** Whether to give up once each node has been tried. */
  down(): boolean;
  /** The only node to try. */
  only?: Peer;
}

/** A refusal of the login or of a certificate. */
export const isRefusal = (error: unknown): boolean => codeOf(error) === "unauthorized" || codeOf(error) === "tls";

const misconfigured = (error: Error) => codeOf(error) === "unexpected_response" || codeOf(error) === "tls";

export const tooManyWaiters = (error: unknown): boolean => codeOf(error) === "busy" && /waiting|number of clients/.test(messageOf(error));

/** Sends messages to the leader, or to any node that answers. */
export class Cluster implements Surroundings {
  closed = false;
  untestedUntil: number;
  /** Until a login succeeds, every question gets this error. */
  refusal?: { error: unknown; triedAt: number };
  readonly #peers: Peer[];
  #current: Peer;
  #relogin?: Promise<void>;
  #searchedAt = -Infinity;
  #answers = 0;
  #failedRound: { of?: Bounds; at: number } = { at: -Infinity };
  #leader?: { peer: Peer; foundAt: number };

  constructor(links: Link[], readonly attemptMs: number, secured: boolean, readonly followLeader = true) {
    this.untestedUntil = secured ? Infinity : -Infinity;
    this.#peers = links.map((link) => ({
      link, unanswered: { search: -Infinity, heartbeat: -Infinity }, heartbeatAt: -Infinity, healthyAt: -Infinity, doubtedAt: Infinity,
    }));
    this.#current = this.#peers[0] as Peer;
    for (const link of links) link.onRefusal = (error) => this.#remember(error);
  }

  /** Tries the nodes in turn for `timeoutMs`, or for `loginMs` while only the verdict on the login is outstanding. */
  send(message: Question, timeoutMs: number, signal?: AbortSignal, loginMs?: number, haste?: Haste): Promise<Decision>;
  send(message: HoldMessage, timeoutMs: number, signal?: AbortSignal): Promise<boolean>;
  send(message: Command, timeoutMs: number, signal?: AbortSignal): Promise<Fields>;
  async send(message: Message, timeoutMs: number, signal?: AbortSignal, loginMs = timeoutMs, haste?: Haste): Promise<Answer> {
    let began = now();
    const bounds: Bounds = { timeoutMs, deadline: began + timeoutMs, loginDeadline: began + loginMs, signal };
    if (this.untestedUntil === Infinity) this.untestedUntil = began + FIRST_CONTACT_MS;
    const question = message.op === "decide" ? message : undefined;
    const command = message.op === "command" ? message : undefined;
    let failures: Map<Peer, Error> | undefined;
    for (let tries = 1; ; tries++, began = now()) {
      signal?.throwIfAborted();
      if ((question || command) && this.closed) throw closedError();
      const peer = (command?.listing && this.#peers.find(({ link }) => link === command.listing?.link)) ?? haste?.only ?? this.#current;
      const waitMs = question?.waitUntil ? Math.max(0, Math.min(MAX_WAIT_MS, Math.ceil(question.waitUntil - began))) : 0;
      const attempt = new Attempt(this, peer, bounds, began, tries === 1, waitMs);
      let failure: Error;
      try {
        const answer = await peer.link.send(message, attempt);
        this.#answers++;
        this.untestedUntil = -Infinity;
        if (!this.followLeader) this.#findEarlier(peer, began);
        else if (question && peer.link.follows) this.findLeader(peer, 1000, now() - began + SLOWER_BY_MS);
        if (command?.listing) command.listing.link = peer.link;
        return answer;
      } catch (error) {
        // The reason of a signal can be any error, even one of another call.
        const unanswered = signal?.aborted || ["", "indoubt", "closed", "login_pending"].includes(codeOf(error));
        if (question && attempt.sent && unanswered) question.inDoubt = true;
        signal?.throwIfAborted();
        if (command?.once && attempt.sent && unanswered) {
          this.#leave(peer);
          throw new UnavailableError("indoubt", `the call may have taken effect, and is not safe to repeat: ${messageOf(error)}`, { cause: error });
        }
        failure = error instanceof LimitdError ? error : new Error(`${peer.link.name}: ${messageOf(error)}`, { cause: error });
      } finally {
        if (question) question.newId = false;
      }
      if (waitMs > 0 && tooManyWaiters(failure)) throw failure;
      failures ??= new Map();
      // A node that has refused a certificate may reset the next connection before its reason is read.
      if (failure instanceof LimitdError || codeOf(failures.get(peer)) !== "tls") failures.set(peer, failure);
      this.#throwIfFinal(failure, [...failures.values()]);
      peer.responds = TEMPORARY.has(codeOf(failure));
      if (haste?.only) throw this.#giveUp(failure, [], now() - began);
      attempt.extendDeadline();
      this.#leave(peer);
      const rounds = tries / this.#peers.length;
      if (rounds >= 1 && haste?.down()) throw this.#giveUp(failure, [...failures.values()], timeoutMs);
      if (Number.isInteger(rounds)) await this.#pause(rounds, bounds, haste);
      if (bounds.deadline - now() < 2) throw this.#giveUp(failure, [...failures.values()], timeoutMs); // a timer can fire a millisecond early
    }
  }

  /** Even without a quorum, such a node may decide a call: under `on_error`, or under a regional policy. */
  respondingPeer(): Peer | undefined {
    return this.#peers.find((peer) => peer.responds);
  }

  /** Tries one node, and probes no other, so that nothing is left to keep the process alive. */
  async sendOnce(message: HoldMessage): Promise<void> {
    const [peer, began] = [this.#current, now()];
    try {
      const attempt = { began, first: false, waitMs: 0, sent: false, due: began + this.attemptMs, overdue: () => new Error("timed out") };
      await peer.link.send(message, attempt);
    } catch (error) {
      if (error instanceof LimitdError && !TEMPORARY.has(error.code) && error.code !== "unexpected_response" && !isRefusal(error)) throw error;
      this.#leave(peer);
      throw new UnavailableError("unavailable", `${peer.link.name}: ${messageOf(error)}`, { cause: error });
    }
  }

  /** Throws the remembered refusal, unless the login works again. */
  async checkRefusal(): Promise<void> {
    const [refusal, peer] = [this.refusal, this.#current];
    if (refusal && now() - refusal.triedAt >= RELOGIN_MS) {
      refusal.triedAt = now();
      this.#leave(peer);
      this.#relogin = within(RELOGIN_WAIT_MS, peer.link.login().then((accepted) => {
        if (!accepted) return;
        this.refusal = undefined;
        this.#current = peer;
      }, () => {}));
    }
    await this.#relogin;
    if (this.refusal) throw this.refusal.error;
  }

  /** Any node answers correctly, so no call waits for this. */
  findLeader(except: Peer, intervalMs: number, withinMs = Infinity): void {
    if (!this.followLeader || now() - this.#searchedAt < intervalMs) return;
    this.#searchedAt = now();
    for (const peer of this.#peers) {
      if (peer !== except && now() - (peer.link.nonvoterAt ?? -Infinity) >= PROMOTION_MS) void this.#probe(peer, "search", withinMs);
    }
  }

  /** Waits between two rounds of a call. It skips none once another call has had an answer. */
  async #pause(rounds: number, bounds: Bounds, haste?: Haste): Promise<void> {
    const answers = this.#answers;
    this.#failedRound = { of: bounds, at: now() };
    let backoff = rounds - 1;
    do {
      await sleep(Math.min(retryPause(backoff++), bounds.deadline - now()), bounds.signal);
      if (this.#answers > answers) return;
      if (this.closed || haste?.down() || bounds.deadline - now() < 2) return;
    } while (this.#failedRound.of !== bounds && now() - this.#failedRound.at < JUST_FAILED_MS);
  }

  #findEarlier(peer: Peer, askedAt: number): void {
    if (peer === this.#peers[0] || now() - this.#searchedAt < 1000) return;
    this.#searchedAt = now();
    for (const earlier of this.#peers.slice(0, this.#peers.indexOf(peer))) void this.#probe(earlier, "search", now() - askedAt + SLOWER_BY_MS);
  }

  heartbeat(peer: Peer, intervalMs: number): void {
    if (now() - peer.heartbeatAt < intervalMs) return;
    peer.heartbeatAt = now();
    peer.doubtedAt = Math.min(peer.doubtedAt, now());
    void this.#probe(peer, "heartbeat");
  }

  replaced(peer: Peer, since: number): boolean {
    return this.#leader !== undefined && this.#leader.foundAt > since && this.#leader.peer !== peer;
  }

  disconnect(): void {
    for (const { link } of this.#peers) link.disconnect();
  }

  /** Moves the client to the node if that is the better one, and says so within `withinMs`. */
  async #probe(peer: Peer, kind: "search" | "heartbeat", withinMs = Infinity): Promise<void> {
    if (now() - peer.unanswered[kind] < SLOW_PROBE_MS) return;
    const began = now();
    peer.unanswered[kind] = began;
    const role = await peer.link.role(kind === "heartbeat" || !this.followLeader).catch(() => "cut off");
    peer.unanswered[kind] = -Infinity;
    if (role === "cut off") return;
    peer.healthyAt = now();
    peer.doubtedAt = Infinity;
    if (now() - began > withinMs) return;
    if (!this.followLeader) {
      if (kind === "search" && this.#peers.indexOf(peer) < this.#peers.indexOf(this.#current)) this.#current = peer;
    } else if (role === "leader") {
      this.#current = peer;
      this.#leader = { peer, foundAt: now() };
    }
  }

  #leave(peer: Peer): void {
    if (this.#current === peer) this.#current = this.#peers[(this.#peers.indexOf(peer) + 1) % this.#peers.length] ?? peer;
  }

  /** One wrong address or certificate is a failed node. If all are wrong, that is no outage, and no fallback may hide it. */
  #throwIfFinal(failure: Error, all: Error[]): void {
    if (!(failure instanceof LimitdError) || TEMPORARY.has(failure.code)) return;
    if (misconfigured(failure) && all.filter(misconfigured).length < this.#peers.length) return;
    throw this.#remember(failure);
  }

  #giveUp(last: Error, all: Error[], timeoutMs: number): Error {
    const refused = all.find(isRefusal);
    if (refused && !all.some((error) => TEMPORARY.has(codeOf(error)))) return this.#remember(refused);
    return new UnavailableError("unavailable", `no answer within ${Math.round(timeoutMs)} ms; last error: ${messageOf(last)}`, { cause: last });
  }

  #remember(error: Error): Error {
    if (isRefusal(error)) this.refusal ??= { error, triedAt: now() };
    return error;
  }
}
