/** The longest delay of a timer, about 24 days. */
export const MAX_MS = 2 ** 31 - 1;

export const now = (): number => performance.now();

export function sleep(ms: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    signal?.throwIfAborted();
    const abort = () => {
      clearTimeout(timer);
      reject(signal?.reason);
    };
    const timer = setTimeout(() => {
      signal?.removeEventListener("abort", abort);
      resolve();
    }, Math.min(MAX_MS, Math.max(0, Math.ceil(ms))));
    signal?.addEventListener("abort", abort, { once: true });
  });
}

/** Waits for a promise that does not reject, for at most some time. */
export async function within(ms: number, promise: Promise<unknown>): Promise<void> {
  let timer: number | undefined;
  await Promise.race([promise, new Promise((resolve) => (timer = setTimeout(resolve, ms)))]);
  clearTimeout(timer);
}

/** Lets the process exit before a timer fires, in runtimes that have such a thing. */
export const unref = (timer: unknown): void => Object(timer).unref?.();

/** The pause after all nodes have failed for the given time, counted from 0. */
export const retryPause = (round: number): number => Math.random() * 25 * 2 ** Math.min(round, 4);

/** The pause before a denied call asks again. Waiters that keep colliding spread out further. */
export function waitPause(tries: number, waitMs: number, leftMs: number): number {
  return waitMs + Math.random() * Math.min(5 * 2 ** Math.min(tries, 8), (leftMs - waitMs) / 2);
}
