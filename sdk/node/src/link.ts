import type { Decision, Question } from "./call.js";
import type { Reply } from "./wire.js";

/** What the work cost or how it ended. */
export interface Report {
  /** The actual cost, which may be 0 or more than was held. */
  cost?: number;
  /** The actual values of a policy's cost attributes, or the actual cost of each of the call's `limits`. */
  costs?: Record<string, number> | readonly number[];
  outcome?: "ok" | "fail";
}

/** Certificates and keys are in PEM form. */
export interface TlsOptions {
  /** The CAs to trust in place of the default ones. */
  ca?: string | Uint8Array;
  /** The client's certificate, with its `key`. */
  cert?: string | Uint8Array;
  key?: string | Uint8Array;
  /** The name to expect in the nodes' certificates. Default: the host of each address. */
  servername?: string;
}

export type HoldMessage =
  | { op: "commit"; hold: string; report: Report }
  | { op: "renew"; hold: string; ttlMs: number }
  | { op: "cancel" | "abandon"; hold: string };

export type Fields = Record<string, unknown>;

/** Any other call, in the words of both transports. Its answer is the body of the HTTP API. */
export interface Command {
  op: "command";
  args: string[];
  /** Turns the reply to `args` into that body. */
  read(reply: Reply): Fields | undefined;
  path: string;
  /** Without one, the request is a GET. */
  body?: object;
  /** A field that the answer must have. */
  expects?: string;
  /** It must not be repeated once a node may have it. */
  once?: boolean;
  /** Keeps the pages of a listing on the node that its cursor belongs to. */
  listing?: { link?: Link };
}

/** Questions and the messages of holds are safe to repeat. */
export type Message = Question | HoldMessage | Command;
export type Answer = Decision | boolean | Fields;

export type Role = "leader" | "follower" | "cut off";

/** Bounds the wait for the verdict on a login. A node delays a refusal by up to 1 s. */
export const LOGIN_MS = 3000;

/** How long to leave out the options of 0.4.0 after a node has refused one. */
export const OLD_NODE_MS = 60_000;

export interface LinkSettings {
  login?: { user: string; password: string };
  attemptMs: number;
  timeoutMs: number;
}

/** One try of a message on one node. The link keeps the timer, and the try has the rules. */
export interface Try {
  readonly began: number;
  readonly first: boolean;
  /** How long the node may wait for admission. */
  readonly waitMs: number;
  /** How long it may take in all, if that is known. */
  readonly spanMs?: number;
  readonly signal?: AbortSignal;
  /** Set by the link once the node may have the message. */
  sent: boolean;
  /** When to call `overdue`. */
  due: number;
  /** Returns the error to end the try with, or else moves `due`. */
  overdue(): Error | undefined;
}

/** The way to one node. A `LimitdError` is an answer or a refusal; any other error is a failure of the node. */
export interface Link {
  readonly name: string;
  /** The node has said that it does not lead. */
  readonly follows: boolean;
  /** When the node last said that it cannot lead. Only RESP tells. */
  readonly nonvoterAt?: number;
  /** Is told of a refusal that no call waits for. */
  onRefusal?: (error: Error) => void;
  send(message: Message, attempt: Try): Promise<Answer>;
  /** Unless it is `thorough`, a follower may be reported as cut off, if that saves a request. */
  role(thorough: boolean): Promise<Role>;
  /** Tries the certificates and credentials afresh. */
  login(): Promise<boolean>;
  /** Whether the node is alive, and only its verdict on the login is outstanding. The first call may only start to find out. */
  loginPending(attempt: Try): boolean;
  disconnect(): void;
}
