import type { Connection } from "./connection.js";
import type { Try } from "./link.js";
import { now } from "./time.js";

const MAX_LANES = 64;
const MAX_WAIT_MS = 500;
/** An answer within this time did not come from a distant leader. */
const LOCAL_MS = 20;
const MIN_CROWDED_MS = 1000;

/** Ends a check's wait, with a lane or without. */
type Wake = (lane?: Connection) => void;

/**
 * Connections to a non-voter that carry one check at a time. The node forwards whatever is pipelined behind a call
 * that needs the leader, and the client cannot tell which call that is.
 *
 * A policy whose checks all need the leader can fill the lanes. Once one has waited in vain, the policy is crowded:
 * its checks are pipelined if no lane is free, until the node answers one itself.
 */
export class Lanes {
  readonly all = new Set<Connection>();
  readonly #free: Connection[] = [];
  readonly #queue = new Set<Wake>();
  readonly #crowdedSince = new Map<string, number>();
  #closings = 0;

  constructor(readonly connect: () => Connection) {}

  /** Calls `send` with a lane, or without one if the check is to be pipelined. */
  async run<T>(policy: string, attempt: Try, send: (lane?: Connection) => Promise<T>): Promise<T> {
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
    } finally {
      if (lane) this.#leave(lane);
    }
  }

  close(): void {
    this.#closings++;
    for (const wake of this.#queue) wake();
    for (const lane of this.all) lane.close();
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
    this.#free.push(lane);
    const [next] = this.#queue;
    next?.(this.#take());
  }

  #take(): Connection | undefined {
    while (this.#free.length > 0) {
      const lane = this.#free.pop() as Connection;
      if (lane.idle) return lane;
      this.all.delete(lane);
    }
    if (this.all.size >= MAX_LANES) return undefined;
    const lane = this.connect();
    this.all.add(lane);
    return lane;
  }
}
