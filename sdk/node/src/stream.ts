import { node } from "#node";
import { LimitdError } from "./errors.js";
import type { NodeReadable } from "./node.js";
import { now, sleep, within } from "./time.js";

// Rare ends of a stream:
//
//   - Consume each item within ttlMs, or the stream counts as unread. Time spent waiting for the
//     source does not count.
//   - pipeline notices a hang-up only at the next item, so give the call a signal too.
//   - A source whose first read fails charges nothing, unless there was a report or the failure is
//     a cancellation.

/** Why a stream ends. */
export type Ending = { kind: "done" } | { kind: "stopped" } | { kind: "failed" | "interrupted"; error: unknown };

/** The hold's side of a stream. */
export interface Owner {
  readonly ttlMs: number;
  /** Tells the work to stop. */
  abort(reason: unknown): void;
  /** Called once, after the source is closed. */
  settle(ending: Ending, delivered: boolean): Promise<void>;
  warn(error: unknown): void;
}

interface Source {
  next(): Promise<{ done?: boolean; value?: unknown }>;
  close(reason: unknown): Promise<unknown>;
}

const DONE = { done: true, value: undefined } as const;
const abortError = (message: string) => new DOMException(message, "AbortError");

/** Passes on the items of a source, and settles a hold once when that ends for any reason. */
export class Tie implements AsyncIterableIterator<unknown> {
  readonly #source: Source;
  readonly #owner: Owner;
  #delivered = false;
  #readAt = now();
  /** The reads in progress, each with a way to end it. */
  readonly #reads = new Set<(step: typeof DONE) => void>();
  /** Whether a consumer waits for the reads in progress. They can also be made ahead of it. */
  wanted = () => true;
  #idleTimer?: number;
  #ended?: Promise<void>;
  /** What the consumer is told after the end. */
  #failure?: { error: unknown };
  #hurry?: () => void;

  constructor(source: Source, owner: Owner) {
    this.#source = source;
    this.#owner = owner;
    this.#watchIdle();
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  async next(): Promise<IteratorResult<unknown>> {
    if (!this.#ended) {
      try {
        const step = await this.#read();
        if (!step.done && !this.#ended) {
          this.#delivered = true;
          return { done: false, value: step.value };
        }
        void this.end({ kind: "done" });
      } catch (error) {
        void this.end({ kind: "failed", error });
      }
    }
    await this.#ended;
    if (this.#failure) throw this.#failure.error;
    return DONE;
  }

  async return(): Promise<IteratorResult<unknown>> {
    await this.end({ kind: "stopped" });
    return DONE;
  }

  /** Only the first ending counts. It resolves once the hold is settled. */
  end(ending: Ending): Promise<void> {
    this.#ended ??= Promise.resolve().then(() => this.#finish(ending));
    return this.#ended;
  }

  /** Waits for the settlement if the source ends without waiting for anything, as a text does. */
  async settleIfComplete(): Promise<void> {
    await sleep(0);
    await this.#ended;
  }

  /** Notes that a consumer has just been there. */
  touch(): void {
    this.#readAt = now();
  }

  /** Stops waiting for a source that is slow to close. */
  hurry(): void {
    this.#hurry?.();
  }

  async #read(): ReturnType<Source["next"]> {
    let interrupt!: (step: typeof DONE) => void;
    try {
      return await new Promise((resolve, reject) => {
        interrupt = resolve;
        this.#reads.add(interrupt);
        Promise.resolve(this.#source.next()).then(resolve, reject);
      });
    } finally {
      this.#reads.delete(interrupt);
      this.#readAt = now();
    }
  }

  async #finish(ending: Ending): Promise<void> {
    const owner = this.#owner;
    clearTimeout(this.#idleTimer);
    if ("error" in ending) this.#failure = ending;
    for (const interrupt of this.#reads) interrupt(DONE);
    if (ending.kind !== "done") {
      // A generator cannot be closed while it awaits something, but the signal can end that.
      const reason = "error" in ending ? ending.error : abortError("the consumer has stopped reading");
      owner.abort(reason);
      const closed = this.#source.close(reason).catch(() => {});
      await within(owner.ttlMs, Promise.race([closed, new Promise<void>((resolve) => (this.#hurry = resolve))]));
    }
    await owner.settle(ending, this.#delivered).catch((error: unknown) => {
      if (ending.kind === "done") this.#failure = { error };
      else owner.warn(error);
    });
  }

  #watchIdle(): void {
    const left = this.#owner.ttlMs - (this.#reads.size > 0 && this.wanted() ? 0 : now() - this.#readAt);
    if (left > 0) this.#idleTimer = setTimeout(() => this.#watchIdle(), Math.ceil(left));
    else void this.end({ kind: "interrupted", error: abortError("nobody has read the stream for the hold's ttl") });
  }
}

const isWebStream = (value: unknown): value is ReadableStream => typeof Object(value).getReader === "function";
const isNodeStream = (value: unknown): value is NodeReadable => typeof Object(value).pipe === "function" && "readableObjectMode" in Object(value);

/** A framework may have replaced the global class, so the runtime's own counts too. */
function isPlainResponse(value: unknown): value is Response {
  if (!(value instanceof Response)) return false;
  const prototype = Object.getPrototypeOf(value);
  return prototype === Response.prototype || Object.getPrototypeOf(prototype) === Object.prototype;
}

function isByteStream(stream: ReadableStream): boolean {
  try {
    stream.getReader({ mode: "byob" }).releaseLock();
    return true;
  } catch {
    return false;
  }
}

/**
 * Whether the work's result is a stream that it made. A program may never read the body of a response that it
 * fetched, and one of a subclass could not be rebuilt.
 */
export function isOwnStream(result: unknown): boolean {
  const body = isPlainResponse(result) && result.type === "default" && result.url === "" ? result.body : result;
  return isWebStream(body) && !body.locked;
}

function tieWebStream(source: ReadableStream, owner: Owner, highWaterMark: number): [Tie, ReadableStream] {
  const type = highWaterMark === 0 && isByteStream(source) ? "bytes" : undefined;
  const reader = source.getReader();
  const tie = new Tie({ next: () => reader.read(), close: (reason) => reader.cancel(reason) }, owner);
  let cancelled = false;
  const stream = new ReadableStream({
    type: type as undefined,
    async pull(controller) {
      const { done, value } = await tie.next();
      if (cancelled) return;
      if (!done) return controller.enqueue(value);
      controller.close();
      (controller as unknown as ReadableByteStreamController).byobRequest?.respond(0);
    },
    async cancel() {
      cancelled = true;
      await tie.return();
    },
  }, { highWaterMark });
  tie.wanted = () => stream.locked;
  return [tie, stream];
}

/** Reading ahead finds the end of a body that is only a text, so that its hold need not wait for a reader. */
function tieBody(source: ReadableStream, owner: Owner): [Tie, ReadableStream] {
  const [tie, ahead] = tieWebStream(source, owner, 2);
  const reader = ahead.getReader();
  let waiting = false;
  const body = new ReadableStream({
    async pull(controller) {
      waiting = true;
      const { done, value } = await reader.read();
      waiting = false;
      tie.touch();
      if (done) controller.close();
      else controller.enqueue(value);
    },
    cancel: (reason) => reader.cancel(reason),
  }, { highWaterMark: 0 });
  tie.wanted = () => waiting && body.locked;
  return [tie, body];
}

function tieIterable(source: AsyncIterable<unknown>, owner: Owner): [Tie, unknown] {
  const items = source[Symbol.asyncIterator]();
  const runtime = node;
  if (!runtime || !isNodeStream(source)) {
    const tie = new Tie({ next: () => items.next(), close: async () => items.return?.() }, owner);
    return [tie, tie];
  }
  source.on("error", () => {}); // the next read reports it
  const tie = new Tie({ next: () => items.next(), close: () => runtime.destroy(source) }, owner);
  const stream = runtime.readableLike(source, tie);
  stream.on("error", (error) => stream.listenerCount("error") === 1 && owner.warn(error)); // a hang-up must not end the process
  // A Readable reads ahead, also while it is paused or has lost its destination.
  tie.wanted = () => !stream.isPaused() || stream.listenerCount("readable") > 0;
  stream.on("pause", () => tie.touch());
  return [tie, stream];
}

/** Returns the tie, and a stream of the same kind as the source. */
export function tieTo(source: unknown, owner: Owner): [Tie, unknown] {
  if (isWebStream(source)) return tieWebStream(source, owner, 0);
  if (source instanceof Response && source.body) {
    const [tie, body] = tieBody(source.body, owner);
    const { status, statusText } = source;
    const headers = new Headers(source.headers);
    if (source.url !== "" && headers.has("Content-Encoding")) { // fetch has decoded the body
      headers.delete("Content-Encoding");
      headers.delete("Content-Length");
    }
    return [tie, new Response(body, { status, statusText, headers })];
  }
  if (typeof Object(source)[Symbol.asyncIterator] === "function") return tieIterable(source as AsyncIterable<unknown>, owner);
  throw new LimitdError("invalid_request", "hold.stream needs a ReadableStream, a Response, a Readable or an async iterable");
}
