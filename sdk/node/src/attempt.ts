import { closedError, UnavailableError } from "./errors.js";
import type { Link, Try } from "./link.js";
import { now } from "./time.js";

/** How often an unanswered call looks for another leader. */
const LATE_MS = 200;
/** How often a call that waits for admission checks on its node. */
const HEARTBEAT_MS = 100;
const LOGIN_POLL_MS = 20;

/** What the client knows about a node. Times rather than promises, because an edge runtime may drop a probe when its request ends. */
export interface Peer {
  readonly link: Link;
  /** When the probes that are on their way were sent. */
  readonly unanswered: { search: number; heartbeat: number };
  heartbeatAt: number;
  /** When it last said that it leads or has a leader. */
  healthyAt: number;
  /** The time of the first heartbeat after that, or Infinity. */
  doubtedAt: number;
  /** Its last failure was an error reply. */
  responds?: boolean;
}

/** What an attempt needs from the cluster. */
export interface Surroundings {
  readonly attemptMs: number;
  readonly closed: boolean;
  /** Until then, a new client whose login or certificates are untested does not take silence for an outage. */
  readonly untestedUntil: number;
  heartbeat(peer: Peer, intervalMs: number): void;
  findLeader(except: Peer, intervalMs: number): void;
  /** Whether another node has been found to lead since a time. */
  replaced(peer: Peer, since: number): boolean;
}

/** The times of a call with its retries. */
export interface Bounds {
  readonly timeoutMs: number;
  deadline: number;
  /** While only the verdict on a login is outstanding, the call may take until then. */
  readonly loginDeadline: number;
  readonly signal?: AbortSignal;
}

/** The rules for when to stop waiting for a node, on either transport. */
export class Attempt implements Try {
  sent = false;
  due: number;
  readonly signal?: AbortSignal;
  #checked = false;

  constructor(
    readonly cluster: Surroundings, readonly peer: Peer, readonly bounds: Bounds,
    readonly began: number, readonly first: boolean, readonly waitMs: number,
  ) {
    this.signal = bounds.signal;
    this.due = began + Math.min(LATE_MS, (this.#end() - began) / 4);
    if (waitMs > 0) this.due = Math.min(this.due, began + HEARTBEAT_MS);
  }

  get spanMs(): number {
    return this.#end() - this.began;
  }

  overdue(): Error | undefined {
    const { cluster, peer, began, waitMs } = this;
    const time = now();
    const loginPending = peer.link.loginPending(this);
    if (waitMs > 0) {
      if (cluster.closed) return closedError();
      cluster.heartbeat(peer, HEARTBEAT_MS);
      this.extendDeadline();
    }
    const end = this.#end();
    const onTime = time < end - 1; // a timer can fire a millisecond early
    const { deadline, loginDeadline } = this.bounds;
    if (loginPending && !onTime && time >= loginDeadline) {
      return new UnavailableError("login_pending", `${peer.link.name} has not accepted the login in time`);
    } else if (loginPending || (deadline < loginDeadline && time < Math.min(cluster.untestedUntil, loginDeadline))) {
      this.due = time + LOGIN_POLL_MS;
    } else if (cluster.replaced(peer, began)) {
      return new Error("another node leads");
    } else if (onTime) {
      const silent = waitMs > 0 ? time - Math.max(began, peer.doubtedAt) >= LATE_MS : time - began >= LATE_MS - 1;
      if (silent || (waitMs > 0 && peer.link.follows)) cluster.findLeader(peer, silent ? LATE_MS / 2 : LATE_MS);
      this.due = Math.min(end, waitMs > 0 ? time + HEARTBEAT_MS : time + LATE_MS - ((time - began + 1) % LATE_MS) + 1);
    } else if (!this.#checked) { // this process has stalled, so the node has not had its chance
      this.due = time + Math.min(LATE_MS, end - began) / 2;
    } else {
      return new Error("timed out");
    }
    this.#checked = true;
    return undefined;
  }

  /** Waiting at a healthy node is no outage, so the call's timeout counts from the first doubt. */
  extendDeadline(): void {
    const { peer, bounds, began, waitMs } = this;
    if (waitMs === 0 || peer.healthyAt < began) return;
    bounds.deadline = Math.max(bounds.deadline, Math.min(now(), peer.doubtedAt, began + waitMs) + bounds.timeoutMs);
  }

  #end(): number {
    const { began, waitMs } = this;
    const owedSince = waitMs === 0 ? began : Math.min(began + waitMs, Math.max(began, this.peer.doubtedAt));
    return Math.min(owedSince + this.cluster.attemptMs, this.bounds.deadline);
  }
}
