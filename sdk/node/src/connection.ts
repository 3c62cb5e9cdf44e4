import { node } from "#node";
import { connectError, LimitdError, nodeError } from "./errors.js";
import { type LinkSettings, LOGIN_MS, type Try } from "./link.js";
import type { Dial, Socket } from "./node.js";
import { now, unref } from "./time.js";
import { encode, ErrorReply, Parser, type Reply } from "./wire.js";

export interface Address {
  name: string;
  host: string;
  port: number;
  dial: Dial;
}

/** Bounds the lookup of a name, which takes 5 s for each search domain if a name server is silent. */
const LOOKUP_MS = 30_000;
const IP_ADDRESS = /^[\d.]+$|:/;

/** The codes of the HTTP API for error replies. Other prefixes are their own code. */
const CODES: [RegExp, string][] = [
  [/^(NOAUTH|WRONGPASS)/, "unauthorized"],
  [/^NOPERM/, "forbidden"],
  [/^ERR this port requires TLS/, "tls"],
  [/^ERR max number of clients/, "busy"],
  [/^ERR unknown command/, "unexpected_response"],
  [/^ERR unknown policy/, "unknown_policy"],
  [/^ERR unknown hold/, "unknown_hold"],
  [/^ERR ID is not that of/, "unknown_id"],
  [/^ERR ID was used/, "id_conflict"],
  [/^ERR (hold name is in use|this ID may have been billed)/, "hold_conflict"],
  [/^ERR (this feature is not|the leader does not know|this node cannot read)/, "upgrading"],
  [/^ERR /, "invalid_request"],
];

function errorOf({ text }: ErrorReply): LimitdError {
  const space = text.indexOf(" ");
  const code = CODES.find(([pattern]) => pattern.test(text))?.[1] ?? text.slice(0, space).toLowerCase();
  return nodeError(code, text.slice(space + 1, 1000));
}

/** Interprets a reply, or returns undefined if limitd would not send it. */
export type Decode<T> = (reply: Reply) => T | undefined;

interface Command {
  text: string;
  /** Undefined once the command has ended. Its reply may still be on the way. */
  attempt: Try | undefined;
  decode: Decode<unknown>;
  resolve(value: never): void;
  reject(error: unknown): void;
  abort: (() => void) | undefined;
}

/** A RESP connection. It writes the commands of one turn of the event loop together, and has one timer for all of them. */
export class Connection {
  /** In "login", the node has answered a PING but not the AUTH behind it. */
  state: "connecting" | "login" | "ready" | "closed" = "connecting";
  readonly #name: string;
  readonly #settings: LinkSettings;
  readonly #socket: Socket;
  readonly #parser = new Parser();
  #unsent: Command[] = [];
  /** In the order of their replies, from `#head` on. */
  #sent: Command[] = [];
  #head = 0;
  #running = 0;
  #resolving: boolean;
  /** Since when the node owes a reply and has sent nothing. */
  #silentSince = now();
  /** It keeps the process alive while commands run. */
  #timer: number | undefined;
  #timerDue = Infinity;

  constructor({ name, host, port, dial }: Address, settings: LinkSettings) {
    this.#name = name;
    this.#settings = settings;
    this.#socket = dial(host, port, (bytes) => this.#read(bytes));
    this.#socket.on("error", (error) => this.close(this.state === "ready" ? error : connectError(name, error)));
    this.#socket.on("close", () => this.close());
    this.#resolving = !IP_ADDRESS.test(host);
    this.#socket.on("lookup", () => {
      if (this.state === "closed") return;
      this.#resolving = false;
      this.#silentSince = now();
      this.#arm(Math.min(this.#timerDue, now() + settings.attemptMs));
    });
    const { login } = settings;
    this.#socket.write(encode(["PING"]) + (login ? encode(["AUTH", login.user, login.password]) : ""));
  }

  get idle(): boolean {
    return this.state === "ready" && this.#unsent.length === 0 && this.#head === this.#sent.length;
  }

  request<T>(args: string[], attempt: Try, decode: Decode<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      const command: Command = { text: encode(args), attempt, decode, resolve, reject, abort: undefined };
      if (attempt.signal) {
        command.abort = () => this.#fail(command, attempt.signal?.reason);
        attempt.signal.addEventListener("abort", command.abort);
      }
      if (this.#unsent.push(command) === 1) node?.afterInput(this.#flush);
      if (attempt.due < this.#timerDue) this.#arm(attempt.due);
      if (this.#running++ === 0) Object(this.#timer).ref?.();
    });
  }

  close(error: unknown = new Error("the connection was closed")): void {
    if (this.state === "closed") return;
    this.state = "closed";
    this.#socket.destroy();
    clearTimeout(this.#timer);
    for (const command of this.#commands()) this.#fail(command, error);
    [this.#unsent, this.#sent, this.#head] = [[], [], 0];
  }

  #commands(): Command[] {
    return this.#sent.slice(this.#head).concat(this.#unsent);
  }

  readonly #flush = (): void => {
    if (this.state !== "ready") return;
    if (this.#head === this.#sent.length) this.#silentSince = now();
    if (this.#head * 2 >= this.#sent.length) {
      this.#sent = this.#sent.slice(this.#head);
      this.#head = 0;
    }
    let text = "";
    for (const command of this.#unsent) {
      if (!command.attempt) continue;
      command.attempt.sent = true;
      text += command.text;
      this.#sent.push(command);
    }
    this.#unsent = [];
    if (text !== "") this.#socket.write(text);
  };

  #read(bytes: Uint8Array): void {
    this.#silentSince = now();
    try {
      this.#parser.feed(bytes, this.#receive);
    } catch (cause) {
      this.close(this.#stranger(cause));
    }
  }

  #stranger(cause?: unknown): LimitdError {
    return new LimitdError("unexpected_response", `${this.#name} does not answer as limitd's RESP listener does`, { cause });
  }

  readonly #receive = (reply: Reply): void => {
    if (this.state !== "ready") return this.#greet(reply);
    const command = this.#sent[this.#head];
    if (!command) throw new Error("a reply to no command");
    this.#head++;
    if (!command.attempt) return;
    if (reply instanceof ErrorReply) return this.#fail(command, errorOf(reply));
    const value = command.decode(reply);
    if (value === undefined) return this.#fail(command, this.#stranger());
    this.#end(command);
    command.resolve(value as never);
  };

  /** Takes the replies to PING and AUTH. No command is sent before them, because it would run as another user. */
  #greet(reply: Reply): void {
    if (this.state === "closed") return;
    const pinged = this.state === "connecting";
    if (pinged && this.#settings.login && (reply === "PONG" || (reply instanceof ErrorReply && reply.text.startsWith("NOAUTH")))) {
      this.state = "login";
    } else if (reply === (pinged ? "PONG" : "OK")) {
      this.state = "ready";
      node?.afterInput(this.#flush);
    } else {
      this.close(reply instanceof ErrorReply ? errorOf(reply) : this.#stranger());
    }
  }

  #end(command: Command): void {
    if (command.abort) command.attempt?.signal?.removeEventListener("abort", command.abort);
    command.attempt = undefined;
    if (--this.#running === 0) unref(this.#timer);
  }

  #fail(command: Command, error: unknown): void {
    if (!command.attempt) return;
    this.#end(command);
    command.reject(error);
    if (this.#running === 0 && this.state !== "closed") this.#arm(now() + this.#settings.attemptMs); // to drop a silent connection
  }

  #arm(due: number): void {
    clearTimeout(this.#timer);
    this.#timerDue = due;
    // After a stall of this process, the replies may be waiting to be read.
    this.#timer = setTimeout(() => node?.afterInput(this.#watch), Math.max(0, Math.ceil(due - now())));
    if (this.#running === 0) unref(this.#timer);
  }

  /** How long the node may be silent before the connection is dropped. */
  #patienceMs(): number {
    if (this.state === "connecting" && this.#resolving) return LOOKUP_MS;
    return this.state === "login" ? LOGIN_MS : this.#settings.attemptMs;
  }

  readonly #watch = (): void => {
    if (this.state === "closed") return;
    const time = now();
    let [next, waits] = [Infinity, false];
    for (const command of this.#commands()) {
      const error = command.attempt && command.attempt.due <= time + 1 ? command.attempt.overdue() : undefined;
      if (error) this.#fail(command, error);
      next = Math.min(next, command.attempt?.due ?? Infinity);
      waits ||= Boolean(command.attempt?.waitMs);
    }
    if (!this.idle && !waits) {
      const dropAt = this.#silentSince + this.#patienceMs();
      const owed = this.state !== "ready" || this.#head < this.#sent.length;
      if (owed && dropAt <= time + 1) return this.close(new Error("timed out"));
      if (owed) next = Math.min(next, dropAt);
    }
    this.#timerDue = Infinity;
    if (next < Infinity) this.#arm(next);
  };
}
