// Everything that needs Node's modules. In other runtimes, the import "#node" is no-node.ts.
import { Buffer } from "node:buffer";
import { connect, isIP } from "node:net";
import process from "node:process";
import { finished, Readable } from "node:stream";
import { setImmediate } from "node:timers";
import { connect as connectTls, createSecureContext } from "node:tls";
import type { TlsOptions } from "./link.js";

export interface Socket {
  write(text: string): unknown;
  destroy(): unknown;
  on(event: "error" | "close" | "lookup", listener: (error: unknown) => void): unknown;
}

/** Opens a socket that does not keep the process alive. The bytes are valid only during `onData`. */
export type Dial = (host: string, port: number, onData: (bytes: Uint8Array) => void) => Socket;

export interface NodeReadable<T = unknown> extends AsyncIterable<T> {
  readonly readableObjectMode: boolean;
  readonly readableEncoding: string | null;
  destroy(): unknown;
  isPaused(): boolean;
  listenerCount(event: string): number;
  on(event: string, listener: (detail: unknown) => void): unknown;
}

export interface NodeRuntime {
  dialer(tls?: TlsOptions): Dial;
  byteLength(text: string): number;
  /** Runs a function once the event loop has handled the input that is waiting. */
  afterInput(run: () => void): void;
  /** Returns a function that removes the listener. */
  onExit(listener: () => void): () => void;
  destroy(stream: NodeReadable): Promise<unknown>;
  readableLike(model: NodeReadable, items: AsyncIterable<unknown>): NodeReadable;
}

let input: Uint8Array | undefined;
let exitListeners: Set<() => void> | undefined;

export const node: NodeRuntime | undefined = {
  dialer(tls) {
    const secureContext = tls && createSecureContext({ ca: tls.ca, cert: tls.cert, key: tls.key });
    const buffer = (input ??= new Uint8Array(64 << 10));
    return (host, port, onData) => {
      const options = { host, port, onread: { buffer, callback: (size: number) => void onData(buffer.subarray(0, size)) } };
      const servername = tls?.servername ?? (isIP(host) ? undefined : host);
      const socket = tls ? connectTls({ ...options, secureContext, servername }) : connect(options);
      return socket.setNoDelay(true).setKeepAlive(true, 15_000).unref();
    };
  },
  byteLength: (text) => Buffer.byteLength(text),
  afterInput: (run) => void setImmediate(run),
  onExit(listener) {
    if (!exitListeners) process.on("exit", () => exitListeners?.forEach((run) => run()));
    (exitListeners ??= new Set()).add(listener);
    return () => exitListeners?.delete(listener);
  },
  destroy: (stream) => new Promise((resolve) => finished(stream.destroy(), resolve)),
  // defaultEncoding says that the model's strings have been decoded already.
  readableLike: ({ readableObjectMode: objectMode, readableEncoding: encoding }, items) =>
    Readable.from(items, { objectMode, encoding, defaultEncoding: encoding ?? undefined, highWaterMark: 1 }),
};
