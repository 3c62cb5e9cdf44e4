import { node } from "#node";
import { checkOptions, type Decision, details, type Question, type Reason } from "./call.js";
import { type Address, Connection, type Decode } from "./connection.js";
import { LimitdError, messageOf } from "./errors.js";
import { Lanes } from "./lanes.js";
import { type Answer, type HoldMessage, type Link, type LinkSettings, LOGIN_MS, type Message, OLD_NODE_MS } from "./link.js";
import type { Role, TlsOptions, Try } from "./link.js";
import { now } from "./time.js";
import type { Reply } from "./wire.js";

/** How often a link that is in use asks for the node's role and the user's number of IDs. */
const REFRESH_MS = 1000;
/** Each call that waits for admission has a connection of its own. */
const MAX_WAITERS = 1000;
const MAX_SPARE = 16;

function questionArgs(question: Question, waitMs: number, idTtlMs: number, old: boolean): string[] {
  const { policy, limits, id, ttlMs } = question;
  let args: string[];
  if (policy !== undefined) {
    args = ["RL.CHECK", policy];
    for (const [name, value] of question.attributes ?? []) args.push(`${name}=${value}`);
    if (ttlMs > 0) args.push("HOLD", id, `${ttlMs}ms`);
  } else if (limits) {
    args = ttlMs > 0 ? ["RL.RESERVE", id, `${ttlMs}ms`] : ["RL.TAKEALL"];
    args.push(String(limits.length), ...limits.flatMap(({ key, limit }) => [key, limit]), "COSTS", ...limits.map(({ cost }) => String(cost)));
  } else if (ttlMs > 0) {
    args = ["RL.RESERVE", id, `${ttlMs}ms`, "1", question.key, question.limit];
  } else {
    args = ["RL.TAKE", question.key, question.limit];
  }
  if (question.cost !== 1 && !limits) args.push("COST", String(question.cost));
  if (question.peek) args.push("PEEK");
  if (question.sendsId) args.push(question.newId && !old ? "NEWID" : "ID", id);
  if (idTtlMs > 0) args.push("IDTTL", `${idTtlMs}ms`);
  if (waitMs > 0) args.push("WAIT", `${waitMs}ms`);
  if (policy !== undefined && !old) args.push("WITHHEADERS");
  return args;
}

function holdArgs(message: HoldMessage): string[] {
  if (message.op === "renew") return ["RL.RENEW", message.hold, `${message.ttlMs}ms`];
  if (message.op !== "commit") return ["RL.CANCEL", message.hold, ...(message.op === "abandon" ? ["ABANDON"] : [])];
  const { cost, costs, outcome } = message.report;
  const args = ["RL.COMMIT", message.hold];
  if (cost !== undefined) args.push("COST", String(cost));
  if (Array.isArray(costs)) args.push("COSTS", ...costs.map(String));
  else for (const [name, value] of Object.entries(costs ?? {})) args.push(`${name}=${value}`);
  if (outcome) args.push("OUTCOME", outcome);
  return args;
}

/** Reads the reply of RL.TAKE, or the start of that of RL.CHECK. */
function taken(reply: Reply): Decision | undefined {
  if (!Array.isArray(reply)) return undefined;
  for (let i = 0; i < 7; i++) {
    if (typeof reply[i] !== "number") return undefined;
  }
  const n = reply as [number, number, number, number, number, number];
  const allowed = n[0] === 1;
  return { allowed, limit: n[1], remaining: n[2], retryAfterMs: n[3], resetAfterMs: n[4], delayMs: n[5], reason: allowed ? "ok" : "rate", flags: [] };
}

function reserved(reply: Reply): Decision | undefined {
  const [allowed = null, , , at = null, limit] = Array.isArray(reply) ? reply : [];
  return Array.isArray(limit) ? taken([allowed, ...limit, at]) : undefined;
}

function takenAll(reply: Reply): Decision | undefined {
  const [allowed = null, deniedBy, , at = null, ...parts] = Array.isArray(reply) ? reply : [];
  const all = parts.flatMap((part) => (Array.isArray(part) && taken([allowed, ...part, at])) || []);
  if (all.length === 0 || all.length < parts.length) return undefined;
  const tightest = all[Number(deniedBy)] ?? all.reduce((a, b) => (b.remaining < a.remaining ? b : a));
  const limits = all.map(({ limit, remaining, retryAfterMs, resetAfterMs, delayMs }) => ({ limit, remaining, retryAfterMs, resetAfterMs, delayMs }));
  return { ...tightest, delayMs: Math.max(...all.map(({ delayMs }) => delayMs)), limits };
}

const checked = (policy: string): Decode<Decision> => (reply) => {
  const decision = taken(reply);
  if (!decision) return undefined;
  const [at, rule, reason, flags, headers] = (reply as Reply[]).slice(6);
  if (typeof rule !== "string" || typeof reason !== "string" || !Array.isArray(flags)) return undefined;
  decision.reason = reason as Reason;
  decision.flags = flags.map(String);
  decision.policy = policy;
  if (rule !== "") decision.rule = rule;
  details.set(decision, { at: Number(at), hidden: headers !== "all", silent: headers === "none" }); // hidden also if the node is too old to say
  return decision;
};

function decoderOf({ limits, policy, ttlMs }: Question): Decode<Decision> {
  if (limits) return takenAll;
  if (policy !== undefined) return checked(policy);
  return ttlMs > 0 ? reserved : taken;
}

const settled: Decode<boolean> = (reply) => (typeof reply === "number" ? reply > 0 : undefined);

const infoFields: Decode<Map<string, string>> = (reply) =>
  typeof reply === "string" ? new Map(Array.from(reply.matchAll(/^(\w+):(.*)$/gm), ([, name = "", value = ""]) => [name, value])) : undefined;

const lasting = (ms: number): Try => ({ began: now(), first: true, waitMs: 0, sent: false, due: now() + ms, overdue: () => new Error("timed out") });

/** A node's RESP listener. */
class RespLink implements Link {
  readonly name: string;
  follows = false;
  nonvoterAt?: number;
  readonly #address: Address;
  readonly #settings: LinkSettings;
  #shared?: Connection;
  readonly #waiting = new Set<Connection>();
  #spare: Connection[] = [];
  readonly #lanes = new Lanes(() => new Connection(this.#address, this.#settings));
  #refreshAt = -Infinity;
  /** The lifetime of automatic IDs, or 0 for `limits.id_ttl`. */
  #idTtlMs = 0;
  #oldUntil = -Infinity;

  constructor(address: Address, settings: LinkSettings) {
    this.name = address.name;
    this.#address = address;
    this.#settings = settings;
  }

  send(message: Message, attempt: Try): Promise<Answer> {
    if (message.op === "command") return this.#connection().request(message.args, attempt, message.read);
    if (message.op !== "decide") return this.#connection().request(holdArgs(message), attempt, settled);
    if (attempt.began >= this.#refreshAt) {
      if (attempt.began > this.#refreshAt + 2 * REFRESH_MS) this.#idTtlMs = 0;
      this.role().catch(() => {});
    }
    // A repeat asks for the full lifetime, because the first copy may be waiting in a paused node.
    const short = attempt.first && attempt.waitMs === 0 && message.generatedId && message.ttlMs === 0 && !message.peek;
    const ask = (old: boolean) => this.#ask(questionArgs(message, attempt.waitMs, short ? this.#idTtlMs : 0, old), attempt, message);
    if (attempt.began < this.#oldUntil) return ask(true);
    return ask(false).catch((error: unknown) => {
      if (!/^unknown option.*(WITHHEADERS|NEWID)/i.test(messageOf(error))) throw error;
      this.#oldUntil = now() + OLD_NODE_MS;
      attempt.signal?.throwIfAborted();
      return ask(true);
    });
  }

  async role(): Promise<Role> {
    this.#refreshAt = now() + REFRESH_MS;
    const info = await this.#connection().request(["INFO", "raft", "ids"], lasting(this.#settings.attemptMs), infoFields);
    this.#noteIds((name) => Number(info.get(name)));
    this.follows = info.get("raft_role") !== "leader";
    this.nonvoterAt = info.get("raft_role") === "nonvoter" ? now() : undefined;
    if (!this.follows) return "leader";
    return info.get("raft_leader_id") ? "follower" : "cut off";
  }

  async login(): Promise<boolean> {
    const connection = new Connection(this.#address, this.#settings);
    return connection.request(["PING"], lasting(LOGIN_MS), () => true).finally(() => connection.close());
  }

  loginPending(attempt: Try): boolean {
    if (!this.#settings.login || attempt.sent) return false;
    return this.#shared?.state === "login" || [...this.#waiting, ...this.#lanes.all].some(({ state }) => state === "login");
  }

  disconnect(): void {
    this.#lanes.close();
    for (const connection of [this.#shared, ...this.#waiting, ...this.#spare]) connection?.close();
  }

  /**
   * At high rates, automatic IDs would fill `limits.max_ids`. While the user has half as many, a new one lasts only as long
   * as the client's retries need it: the last leaves within the timeout, and a follower resends it for twice `request_timeout`.
   */
  #noteIds(field: (name: string) => number): void {
    const ttlMs = this.#settings.timeoutMs + 2 * field("request_timeout_ms");
    const crowded = 2 * field("user_ids") >= field("max_ids");
    const accepted = field("feature_level") >= 3 && ttlMs <= field("max_hold_ms");
    this.#idTtlMs = crowded && accepted && ttlMs < field("id_ttl_ms") ? ttlMs : 0;
  }

  #connection(): Connection {
    if (!this.#shared || this.#shared.state === "closed") this.#shared = new Connection(this.#address, this.#settings);
    return this.#shared;
  }

  #ask(args: string[], attempt: Try, question: Question): Promise<Decision> {
    const decode = decoderOf(question);
    if (attempt.waitMs > 0) return this.#wait(args, attempt, decode);
    const { policy, ttlMs, peek } = question;
    const mayBeRegional = policy !== undefined && ttlMs === 0 && !peek;
    if (this.nonvoterAt === undefined || !mayBeRegional) return this.#connection().request(args, attempt, decode);
    return this.#lanes.run(policy, attempt, (lane) => (lane ?? this.#connection()).request(args, attempt, decode));
  }

  async #wait(args: string[], attempt: Try, decode: Decode<Decision>): Promise<Decision> {
    if (this.#waiting.size >= MAX_WAITERS) throw new LimitdError("busy", `${MAX_WAITERS} calls of this client are already waiting`);
    this.#spare = this.#spare.filter(({ idle }) => idle);
    const connection = this.#spare.pop() ?? new Connection(this.#address, this.#settings);
    this.#waiting.add(connection);
    try {
      return await connection.request(args, attempt, decode);
    } finally {
      this.#waiting.delete(connection);
      if (connection.idle && this.#spare.length < MAX_SPARE) this.#spare.push(connection);
      else connection.close(); // which ends the wait on the node
    }
  }
}

function dialerOf(tls: boolean | TlsOptions) {
  if (!node) throw new LimitdError("invalid_request", "addrs needs Node's sockets; in this runtime, use urls");
  if (typeof tls !== "boolean" && typeof tls !== "object") throw new LimitdError("invalid_request", "tls must be true, or an object such as { ca }");
  const options = typeof tls === "object" ? checkOptions(tls, new Set(["ca", "cert", "key", "servername"])) : {};
  if (!options.cert !== !options.key) throw new LimitdError("invalid_request", "tls needs both cert and key, or neither");
  try {
    return node.dialer(tls ? options : undefined);
  } catch (cause) {
    throw new LimitdError("invalid_request", `tls has an invalid certificate or key: ${messageOf(cause)}`, { cause });
  }
}

export function respLinks(addrs: readonly string[], tls: boolean | TlsOptions, settings: LinkSettings): Link[] {
  const dial = dialerOf(tls);
  return addrs.map((text, i) => {
    const [name, bracketed, plain, port] = /^(?:\[([\w:.%]+)\]|([\w.-]+)):(\d{1,5})$/.exec(String(text).trim()) ?? [];
    if (!name || Number(port) < 1 || Number(port) > 65535) { // the text is not repeated, because it may hold a password
      throw new LimitdError("invalid_request", `addrs[${i}] must be a host and a port, like 127.0.0.1:6381`);
    }
    return new RespLink({ name, host: bracketed ?? plain ?? "", port: Number(port), dial }, settings);
  });
}
