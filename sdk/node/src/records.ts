import type { Fields } from "./link.js";
import type { Reply } from "./wire.js";

// Times are in RFC 3339 form, in UTC. A `key` names a caller as limitd prints it, such as `customer=acme`.

export interface Refund {
  /** Whether units came back. Under a policy, it is false for a repeat. */
  refunded: boolean;
  units: number;
  /** Why nothing came back, or "". */
  warning: string;
}

interface Entry {
  key: string;
  /** -1 for never. */
  expiresInMs: number;
  /** Who made it. */
  user: string;
  note: string;
}

export interface Credit extends Entry {
  id: string;
  units: number;
  remaining: number;
  time: string;
}

export interface Grant extends Credit {
  /** False if the ID had granted its units before. */
  granted: boolean;
  warning: string;
}

export interface Override extends Entry {
  policy: string;
  rule: string;
  limits: string[];
}

export interface Ban extends Entry {
  policy: string;
  time: string;
}

/** What one caller has used of one limit. */
export interface Usage {
  policy: string;
  rule: string;
  key: string;
  limit: string;
  /** Without credits; -1 if unlimited. */
  capacity: number;
  used: number;
  held: number;
  credits: number;
  creditsUsed: number;
  periodStart: string | null;
  periodEnd: string | null;
  blockedUntil: string | null;
  state: "ok" | "exhausted" | "blocked";
}

export function camelCased<T>(fields: unknown): T {
  const entries = Object.entries(Object(fields)).map(([name, value]) => [name.replace(/_(.)/g, (_, letter: string) => letter.toUpperCase()), value]);
  return Object.fromEntries(entries) as T;
}

// These turn a RESP reply into the body that the HTTP API has for the same call.

/** Names and values in turn. */
export function record(reply: Reply): Fields | undefined {
  if (!Array.isArray(reply) || reply.length % 2 !== 0) return undefined;
  return Object.fromEntries(reply.flatMap((name, i) => (i % 2 === 0 ? [[name, reply[i + 1]]] : [])));
}

/** Numbers by position. */
export const numbers = (...names: string[]) => (reply: Reply): Fields | undefined => {
  const values = Array.isArray(reply) ? reply.slice(-names.length) : [reply];
  if (values.length < names.length || !values.every((value) => typeof value === "number")) return undefined;
  return Object.fromEntries(names.map((name, i) => [name, values[i]]));
};

export const rows = (name: string) => (reply: Reply): Fields | undefined =>
  Array.isArray(reply) ? { [name]: reply.map(record) } : undefined;

export const page = (name: string) => (reply: Reply): Fields | undefined => {
  const [cursor, list] = Array.isArray(reply) ? reply : [];
  return typeof cursor === "string" && Array.isArray(list) ? { cursor, ...rows(name)(list) } : undefined;
};

/** `OK`, which may go on with a warning. */
export function acknowledged(reply: Reply): Fields | undefined {
  if (typeof reply !== "string" || !reply.startsWith("OK")) return undefined;
  return { warning: reply.replace(/^OK(, (and|but) |; note that )?/, "") };
}
