import { type Attributes, attributesOf, checkKey, checkOptions, type Decision, isName, type LimitState, wholeNumber } from "./call.js";
import type { Cluster } from "./cluster.js";
import { InputError, LimitdError } from "./errors.js";
import type { Command, Fields } from "./link.js";
import { acknowledged, camelCased, numbers, page, record, rows } from "./records.js";
import type { Ban, Credit, Grant, Override, Refund, Usage } from "./records.js";

interface Abortable {
  signal?: AbortSignal;
}

/** A caller, with the attributes that their checks send. */
interface Caller extends Abortable {
  policy: string;
  attributes: Attributes;
}

interface RuleCaller extends Caller {
  rule: string;
}

interface Noted {
  /** Goes into listings and the event. At most 256 bytes. */
  note?: string;
}

interface UsageQuery extends Abortable {
  policy: string;
  /** Default: all callers. */
  attributes?: Attributes;
  rule?: string;
  state?: "ok" | "exhausted" | "blocked" | "credited";
  /** Only callers who have used at least this percentage. */
  over?: number;
  /** Lists totals: `previous`, or a date such as `2027-01-31`. */
  period?: string;
  /** Lists every kept total whose period has ended. Invoice from these. */
  ended?: boolean;
  /** With `endedBefore`, lists the totals whose period ended in that half-open range. Both are dates in UTC, such as `2027-04-01`. */
  endedFrom?: string;
  endedBefore?: string;
}

type Options = Record<string, string | number | true | undefined>;
type Draft = Pick<Command, "args" | "path" | "body">;

/** The keys in a page of usage. Their rows must fit into one reply. */
const USAGE_PAGE = 200;

const only = <T extends object>(call: T, ...fields: (keyof T & string)[]): T => checkOptions(call, new Set([...fields, "signal"]));

function text(field: string, value: unknown): string {
  if (!isName(value)) throw new LimitdError("invalid_request", `${field} must be text of 1 to 1024 characters`);
  return value;
}

/** A name that RESP cannot take for an attribute, nor HTTP for another route. */
function name(field: string, value: unknown): string {
  if (/=|^\.+$/.test(text(field, value))) throw new LimitdError("invalid_request", `${field} is not a valid name`);
  return value as string;
}

const optional = <T>(check: (field: string, value: never) => T, field: string, value: unknown): T | undefined =>
  value === undefined ? undefined : check(field, value as never);
const count = (field: string, value: number) => wholeNumber(field, value, 0);
const duration = (field: string, ms: number | "forever") => (ms === "forever" ? ms : `${wholeNumber(field, ms, 1)}ms`);
const noteOf = ({ note }: Noted) => optional(text, "note", note || undefined);
const route = (policy: string, rest: string) => `/v1/policies/${encodeURIComponent(name("policy", policy))}/${rest}`;

/** RESP's form of options that HTTP has as fields. */
const words = (options: Options): string[] =>
  Object.entries(options).flatMap(([field, value]) => (value === undefined ? [] : [field.replaceAll("_", "").toUpperCase(), value === true ? "yes" : String(value)]));

/** A NUL before a value keeps an administrative command from reading it as quoted, shortened or several attributes. */
const literal = ([field, value]: [string, string]) => `${field}=${value.startsWith("\0") || /^"| .*=|#[\da-f]{32}$/s.test(value) ? "\0" : ""}${value}`;

/** A call about a caller: `head`, the attributes and the options. `fields` are those that RESP has in `head`. */
function about(given: Attributes | undefined, head: string[], path: string, fields: object, options: Options): Draft {
  const attributes = attributesOf(given ?? {});
  if (attributes.length === 0 && Object.keys(given ?? {}).length > 0) throw new InputError("no attribute has a value, so the call would not name a caller");
  const body = { ...fields, ...options, attributes: attributes.length > 0 ? Object.fromEntries(attributes) : undefined };
  return { args: [...head, ...attributes.map(literal), ...words(options)], path, body };
}

const aboutRule = ({ policy, rule, attributes }: RuleCaller, command: string[], rest: string, options: Options): Draft =>
  about(attributes, [...command, policy, name("rule", rule)], route(policy, rest), { rule }, options);

function aboutBan({ policy, attributes }: Caller, verb: string, path: string, options: Options): Draft {
  if (attributesOf(attributes).length !== 1) throw new LimitdError("invalid_request", "a ban names exactly one attribute");
  return about(attributes, ["RL.BAN", verb, name("policy", policy)], path, { policy }, options);
}

/** The calls of a client that charge nothing. They never use a fallback. */
export class Operations {
  readonly #cluster: Cluster;
  readonly #timeoutMs: number;

  /** @internal */
  constructor(cluster: Cluster, timeoutMs: number) {
    this.#cluster = cluster;
    this.#timeoutMs = timeoutMs;
  }

  /** Lowers what is left of a limit to at most `to` (default: 0). With `forMs`, a `gcra` or `token` limit admits nothing for that long. */
  async drain(key: string, limit: string, options: Abortable & { to?: number; forMs?: number } = {}): Promise<Decision> {
    const { to, forMs } = only(options, "to", "forMs");
    const rest = { to: optional(count, "to", to), for: optional(duration, "forMs", forMs) };
    const args = ["RL.DRAIN", checkKey(key), text("limit", limit), ...words(rest)];
    const read = numbers("limit", "remaining", "retry_after_ms", "reset_after_ms", "delay_ms", "at_ms");
    const state = camelCased<LimitState>(await this.#send(options, { args, path: "/v1/drain", body: { key, limit, ...rest }, read, expects: "remaining" }));
    const { remaining, retryAfterMs, resetAfterMs, delayMs } = state;
    return { allowed: true, limit: state.limit, remaining, retryAfterMs, resetAfterMs, delayMs, reason: "ok", flags: [] };
  }

  /**
   * Returns units to a key, at most those of the charge `id` if that is given. Under a policy with `refunds = true`, it undoes
   * the check `id`, or the reserve that had the ID `hold`. Give the attributes and cost of that call.
   */
  async refund(call: Abortable & { cost?: number; id?: string } & ({ key: string; limit: string } | (Caller & { hold?: string }))): Promise<Refund> {
    const [cost, id] = [count("cost", call?.cost ?? 1), optional(text, "id", call?.id)];
    if (!("policy" in call) || call.policy === undefined) {
      const { key, limit } = only(call as { key: string; limit: string; cost?: number; id?: string }, "key", "limit", "cost", "id");
      const args = ["RL.REFUND", checkKey(key), text("limit", limit), String(cost), ...words({ id }), "WITHCOUNT"];
      const command = { args, path: "/v1/refund", body: { key, limit, cost, id }, once: id === undefined };
      const units = await this.#count(call, command, "refunded");
      return { refunded: units > 0, units, warning: "" };
    }
    const hold = optional(text, "hold", only(call, "policy", "attributes", "cost", "id", "hold").hold);
    if ((id === undefined) === (hold === undefined)) throw new LimitdError("invalid_request", "a refund under a policy needs either the id of a check, or that of a reserve as hold");
    const [policy, attributes, ttl] = [name("policy", call.policy), attributesOf(call.attributes), "60s"]; // the ttl need not match
    const args = ["RL.CHECK", policy, ...attributes.map((pair) => pair.join("=")), ...words({ cost, id }), ...(hold ? ["HOLD", hold, ttl] : []), "REFUND"];
    const body = { attributes: Object.fromEntries(attributes), cost, id, ...(hold && { hold, ttl }) };
    const answer = await this.#send(call, { args, path: `/v1/check/${encodeURIComponent(policy)}/refund`, body, read: record, expects: "refunded" });
    return { refunded: Boolean(answer.refunded), units: Number(answer.units), warning: String(answer.warning ?? "") };
  }

  /** Clears a key, or a caller's counters and blocks under one rule or all. It returns the number of keys or rules that had any. */
  async reset(call: (Abortable & { key: string }) | (Caller & Noted & { rule?: string })): Promise<number> {
    if ("key" in call) {
      const key = checkKey(only(call, "key").key);
      return await this.#count(call, { args: ["RL.RESET", key], path: "/v1/reset", body: { key }, once: true }, "reset");
    }
    const { policy, attributes, rule } = only(call, "policy", "attributes", "rule", "note");
    const head = ["RL.POLICY", "RESET", policy, ...(rule === undefined ? [] : [name("rule", rule)])];
    return await this.#count(call, { ...about(attributes, head, route(policy, "reset"), { rule }, { note: noteOf(call) }), once: true }, "reset");
  }

  /** Reports the health of a service to adaptive limits and load shedding. `errors` is a share from 0 to 1. */
  async signal(signal: string, report: Abortable & { p99Ms?: number; errors?: number; load?: number }): Promise<void> {
    const { p99Ms, errors, load } = only(report, "p99Ms", "errors", "load");
    const values = Object.entries({ p99_ms: p99Ms, errors, load }).filter(([, value]) => value !== undefined);
    if (values.length === 0 || !values.every(([, value]) => Number.isFinite(value))) {
      throw new LimitdError("invalid_request", "a signal needs a finite number in p99Ms, errors or load");
    }
    const args = ["RL.SIGNAL", name("the signal", signal), ...values.map((pair) => pair.join("="))];
    await this.#send(report, { args, path: `/v1/signals/${encodeURIComponent(signal)}`, body: Object.fromEntries(values), read: acknowledged });
  }

  /** Grants units beyond a caller's allowance, by default forever. Pass the payment's `id`: it never grants twice. */
  async grantCredits(call: RuleCaller & Noted & { units: number; ttlMs?: number | "forever"; id?: string }): Promise<Grant> {
    const { units, ttlMs, id } = only(call, "policy", "rule", "attributes", "units", "ttlMs", "id", "note");
    const options = { units: wholeNumber("units", units, 1), ttl: optional(duration, "ttlMs", ttlMs), id: optional(text, "id", id) ?? crypto.randomUUID(), note: noteOf(call) };
    const answer = await this.#send(call, { ...aboutRule(call, ["RL.CREDIT", "ADD"], "credits", options), read: record, expects: "granted" });
    return { ...camelCased<Grant>(answer), granted: Boolean(answer.granted) || id === undefined }; // only a retry can repeat a generated ID
  }

  async listCredits(call: RuleCaller): Promise<Credit[]> {
    const draft = aboutRule(only(call, "policy", "rule", "attributes"), ["RL.CREDIT", "LIST"], "credits/list", {});
    const { credits } = await this.#send(call, { ...draft, read: rows("credits"), expects: "credits" });
    return (credits as unknown[]).map(camelCased<Credit>);
  }

  /** Takes back what is left of a grant, and returns those units. */
  async revokeCredits(call: RuleCaller & Noted & { id: string }): Promise<number> {
    const options = { id: text("id", only(call, "policy", "rule", "attributes", "id", "note").id), note: noteOf(call) };
    // A repeat would report 0 units.
    return await this.#count(call, { ...aboutRule(call, ["RL.CREDIT", "REVOKE"], "credits/revoke", options), once: true }, "revoked");
  }

  /** Yields a row for each caller and limit. It fetches pages as they are needed. */
  async *usage(query: UsageQuery): AsyncGenerator<Usage, void> {
    const { policy, attributes, rule, state, over, period, ended = false, endedFrom, endedBefore } =
      only(query, "policy", "attributes", "rule", "state", "over", "period", "ended", "endedFrom", "endedBefore");
    if (typeof ended !== "boolean") throw new LimitdError("invalid_request", "ended must be true or false");
    const options = {
      rule: optional(name, "rule", rule), state: optional(text, "state", state), over: optional(count, "over", over), period: optional(text, "period", period),
      ended: ended || undefined, ended_from: optional(text, "endedFrom", endedFrom), ended_before: optional(text, "endedBefore", endedBefore),
    };
    yield* this.#list(query, "usage", (cursor) => about(attributes, ["RL.USAGE", policy], route(policy, "usage"), {}, { ...options, cursor, count: USAGE_PAGE }));
  }

  /** Replaces a rule's limits for one caller. `["unlimited"]` lifts them. The warning names what it drops, or why it has no effect. */
  async setOverride(call: RuleCaller & Noted & { limits: readonly string[]; ttlMs: number | "forever" }): Promise<{ warning: string }> {
    const { limits, ttlMs } = only(call, "policy", "rule", "attributes", "limits", "ttlMs", "note");
    if (!Array.isArray(limits) || limits.length === 0 || limits.length > 32) throw new LimitdError("invalid_request", 'limits must list 1 to 32 limits, as in ["100/min"]');
    const options = { ttl: duration("ttlMs", ttlMs), note: noteOf(call) ?? "" }; // RESP warns only if there is a NOTE
    const { args, path, body } = aboutRule(call, ["RL.POLICY", "OVERRIDE"], "overrides", {});
    args.push("LIMITS", ...limits.map((limit) => text("a limit", limit)), ...words(options));
    const { warning = "" } = await this.#send(call, { args, path, body: { ...body, limits, ...options }, read: acknowledged, once: true });
    return { warning: String(warning) };
  }

  /** Returns whether there was an override. */
  async deleteOverride(call: RuleCaller & Noted): Promise<boolean> {
    const note = noteOf(only(call, "policy", "rule", "attributes", "note"));
    const { args, path, body } = aboutRule(call, ["RL.POLICY", "OVERRIDE"], "overrides/delete", {});
    return (await this.#count(call, { args: [...args, "DELETE", ...words({ note })], path, body: { ...body, note }, once: true }, "deleted")) > 0;
  }

  /** Yields the overrides of one policy, or of all. */
  async *listOverrides(query: Abortable & { policy?: string } = {}): AsyncGenerator<Override, void> {
    const { policy = "*" } = only(query, "policy");
    const path = policy === "*" ? "/v1/overrides" : route(policy, "overrides");
    yield* this.#list(query, "overrides", (cursor) => ({ args: ["RL.POLICY", "OVERRIDES", policy, cursor], path: `${path}?cursor=${cursor}` }));
  }

  /** Denies every check that has one value of one attribute, by default forever. The policy `*` stands for all. */
  async ban(call: Caller & Noted & { ttlMs?: number | "forever" }): Promise<{ warning: string }> {
    const options = { ttl: optional(duration, "ttlMs", only(call, "policy", "attributes", "ttlMs", "note").ttlMs), note: noteOf(call) };
    const { warning = "" } = await this.#send(call, { ...aboutBan(call, "ADD", "/v1/bans", options), read: acknowledged, expects: "bans", once: true });
    return { warning: String(warning) };
  }

  /** Returns whether there was such a ban. */
  async unban(call: Caller & Noted): Promise<boolean> {
    const note = noteOf(only(call, "policy", "attributes", "note"));
    return (await this.#count(call, { ...aboutBan(call, "DEL", "/v1/bans/delete", { note }), once: true }, "deleted")) > 0;
  }

  /** Yields the bans of one policy, or all bans. */
  async *listBans(query: Abortable & { policy?: string } = {}): AsyncGenerator<Ban, void> {
    const policy = optional(name, "policy", only(query, "policy").policy);
    yield* this.#list(query, "bans", (cursor) => ({
      args: ["RL.BAN", "LIST", ...(policy ? [policy] : []), "CURSOR", cursor],
      path: `/v1/bans?cursor=${cursor}${policy ? `&policy=${encodeURIComponent(policy)}` : ""}`,
    }));
  }

  async #send({ signal }: Abortable, command: Omit<Command, "op">): Promise<Fields> {
    if (this.#cluster.refusal) await this.#cluster.checkRefusal();
    return await this.#cluster.send({ op: "command", ...command }, this.#timeoutMs, signal);
  }

  async #count(call: Abortable, command: Draft & Pick<Command, "once">, field: string): Promise<number> {
    return Number((await this.#send(call, { ...command, read: numbers(field), expects: field }))[field]);
  }

  async *#list<T>(query: Abortable, field: string, draftAt: (cursor: string) => Draft): AsyncGenerator<T, void> {
    const listing = {};
    let cursor = "0";
    do {
      const answer = await this.#send(query, { ...draftAt(cursor), read: page(field), expects: "cursor", listing });
      yield* (answer[field] as unknown[]).map(camelCased<T>);
      cursor = String(answer.cursor);
    } while (cursor !== "0");
  }
}
