import type { Connection } from "./connection.js";
import type { Try } from "./link.js";
import { now, unref } from "./time.js";

const MAX_LANES = 64;
const MAX_WAIT_MS = 500;
/** An answer within this time did not come from a distant leader. */
const LOCAL_MS = 20;
const MIN_CROWDED_MS = 1000;
const IDLE_MS = 2000;
const SUSPENSION_MS = 10_000;

/** Ends a check's wait, with a lane or without. */
type Wake = (lane?: Connection) => void;

/**
 * Connections to a non-voter that carry one check at a time. The node forwards whatever is pipelined behind a call
 * that needs the leader, and the client cannot tell which call that is.
 *
 * A policy whose checks all need the leader can fill the lanes. Once one has waited in vain, the policy is crowded:
 * its checks are pipelined if no lane is free, until the node answers one itself.
 *
 * Lanes must not cost other clients their connections. Idle ones are closed, and so are all after the node has refused one.
 */
export class Lanes {
  readonly all = new Set<Connection>();
  /** The one that was used last is at the end. */
  readonly #free: { lane: Connection; since: number }[] = [];
  readonly #queue = new Set<Wake>();
  readonly #crowdedSince = new Map<string, number>();
  #closings = 0;
  #suspendedUntil = -Infinity;
  #sweeping = false;

  constructor(readonly connect: () => Connection) {}

  /** Calls `send` with a lane, or without one if the check is to be pipelined. */
  async run<T>(policy: string, attempt: Try, send: (lane?: Connection) => Promise<T>): Promise<T> {
    if (now() < this.#suspendedUntil) return send();
    const closings = this.#closings;
    const lane = this.#take() ?? (this.#crowdedSince.has(policy) ? undefined : await this.#wait(policy, attempt));
    const began = now();
    try {
      attempt.signal?.throwIfAborted();
      if (closings !== this.#closings || lane?.state === "closed") throw new Error("the connection was closed");
      const answer = await send(lane);
      const since = this.#crowdedSince.get(policy) ?? Infinity;
      if (lane && now() - began < LOCAL_MS && now() - since > MIN_CROWDED_MS) this.#crowdedSince.delete(policy);
      return answer;
    } catch (error) {
      const refused = lane?.state === "closed" && !attempt.sent && closings === this.#closings;
      if (!refused || attempt.signal?.aborted) throw error;
      this.#suspend();
      return send();
    } finally {
      if (lane) this.#leave(lane);
    }
  }

  close(): void {
    this.#closings++;
    for (const wake of this.#queue) wake();
    for (const lane of this.all) lane.close();
  }

  #suspend(): void {
    this.#suspendedUntil = now() + SUSPENSION_MS;
    for (const wake of this.#queue) wake();
    for (const { lane } of this.#free) lane.close();
  }

  /** Closes the lanes that have been idle for long, and runs again while others are left. */
  #sweepLater(): void {
    if (this.#sweeping || this.#free.length === 0) return;
    this.#sweeping = true;
    unref(setTimeout(() => {
      this.#sweeping = false;
      const recent = this.#free.findIndex(({ since }) => now() - since < IDLE_MS);
      for (const { lane } of this.#free.splice(0, recent < 0 ? Infinity : recent)) {
        lane.close();
        this.all.delete(lane);
      }
      this.#sweepLater();
    }, IDLE_MS / 2));
  }

  /** Waits for at most a quarter of the try's time. */
  #wait(policy: string, { signal, spanMs = Infinity }: Try): Promise<Connection | undefined> {
    return new Promise((resolve) => {
      const abort = () => wake();
      const wake: Wake = (lane) => {
        clearTimeout(timer);
        signal?.removeEventListener("abort", abort);
        this.#queue.delete(wake);
        resolve(lane);
      };
      const timer = setTimeout(() => {
        this.#crowdedSince.set(policy, now());
        wake();
      }, Math.min(MAX_WAIT_MS, Math.ceil(spanMs / 4)));
      signal?.addEventListener("abort", abort);
      this.#queue.add(wake);
    });
  }

  #leave(lane: Connection): void {
    if (!lane.idle) lane.close(); // it still owes the reply to a call that gave up
    if (now() < this.#suspendedUntil) lane.close();
    this.#free.push({ lane, since: now() });
    this.#sweepLater();
    const [next] = this.#queue;
    next?.(this.#take());
  }

  #take(): Connection | undefined {
    for (let free = this.#free.pop(); free; free = this.#free.pop()) {
      if (free.lane.idle) return free.lane;
      this.all.delete(free.lane);
    }
    if (this.all.size >= MAX_LANES) return undefined;
    const lane = this.connect();
    this.all.add(lane);
    return lane;
  }
}
