// What support staff can do to a caller, as descriptions for the confirmation dialog.
import { choice, field, PartlyDone } from "./action.js";
import { call, describe } from "./api.js";
import { code, exact } from "./ui.js";

const note = () => field("Note", "note", { maxLength: 256 }, "Such as a ticket number. It is recorded with your user name.");

/** @param {string} value */
const expiry = (value) => field("Expires after", "ttl", { value, required: true }, "Such as 1h, 30d or forever.");

/** @param {RuleKey} r */
const whose = (r) => [code(r.key), ` under ${r.policy} / ${r.rule}`];

/** @param {RuleKey} r @param {(name: string) => string} value @param {object} more */
const request = (r, value, more = {}) => ({ policy: r.policy, body: { rule: r.rule, key: r.key, note: value("note"), ...more } });

/** @param {string} policy */
export const scope = (policy) => (policy === "*" ? "all policies" : policy);

const maxNames = 20;

/** @param {string[]} policies */
export function listed(policies) {
  const names = policies.length > maxNames ? [...policies.slice(0, maxNames), `${policies.length - maxNames} more`] : policies.map(scope);
  return new Intl.ListFormat("en-GB").format(names);
}

/** Bans under each policy in turn, and stops at the first that fails. @param {string[]} policies @param {object} body */
async function banUnder(policies, body) {
  /** @type {Routes["v1/bans"][]} */
  const replies = [];
  for (const [i, policy] of policies.entries()) {
    try {
      replies.push(await call("v1/bans", { body: { ...body, policy } })); // oxlint-disable-line no-await-in-loop
    } catch (error) {
      if (i === 0) throw error;
      const rest = policies.slice(i + 1);
      const untried = rest.length ? ` It was not tried under ${listed(rest)}.` : "";
      throw new PartlyDone(`The caller is banned under ${listed(policies.slice(0, i))}. The ban under ${policy} was not confirmed: ${describe(error).replace(/\.?$/, ".")}${untried} It is safe to try again.`);
    }
  }
  return replies;
}

/** @param {CallerAttribute} attribute @param {string} entered the attribute as it was typed @returns {Action} */
export function ban(attribute, entered) {
  const each = attribute.ban_under.filter((p) => p !== "*");
  const all = attribute.ban_under.includes("*") ? ["*"] : each;
  /** @type {[string, string][]} */
  const widest = all[0] === "*" ? [["All policies", ""]] : each.length > 1 ? [[`All ${each.length} of your policies ${attribute.unseen_under.length ? "that accept this hash" : "with this attribute"}`, ""]] : [];
  /** @param {(name: string) => string} value */
  const chosen = (value) => (value("policy") ? [value("policy")] : all);
  /** @param {string[]} policies */
  function caution(policies) {
    const readable = policies.filter((p) => attribute.readable_under.includes(p));
    if (readable.length) return ` The ban under ${listed(readable)} stores and shows the value that you typed, not this hash, because ${attribute.name} is not a secret in every policy.`;
    return attribute.unseen_under.length && policies[0] !== "*" ? ` To ban the caller under ${listed(attribute.unseen_under)}, search for the value itself.` : "";
  }
  return {
    title: "Ban this caller?", verb: "Ban", danger: true,
    effect: (value) => ["Checks that carry ", code(attribute.key), ` will be denied under ${listed(chosen(value))}`,
      chosen(value)[0] === "*" ? ", including later ones." : ". Other policies are not affected.", caution(chosen(value))],
    fields: [choice("Under", "policy", widest.concat(each.map((p) => [`Only ${p}`, p]))), expiry("1d"), note()],
    async run(value) {
      const replies = await banUnder(chosen(value), { key: entered, ttl: value("ttl"), note: value("note") });
      return { done: `The caller is banned under ${listed(chosen(value))}.`, warning: replies.find((r) => r.warning)?.warning };
    },
  };
}

/** @param {Ban} b @returns {Action} */
export const unban = (b) => ({
  title: "Remove this ban?", verb: "Unban",
  effect: ["This removes the ban of ", code(b.key), ` under ${scope(b.policy)}. Any other bans and the rules still apply.`],
  fields: [note()],
  async run(value) {
    const { deleted } = await call("v1/bans/delete", { body: { policy: b.policy, key: b.key, note: value("note") } });
    return { done: deleted ? "The ban was removed." : "The ban had already ended." };
  },
});

/** @param {CallerRule} r @param {Override | undefined} present @returns {Action} */
export const override = (r, present) => ({
  title: "Override these limits?", verb: "Override",
  effect: ["This replaces all limits of ", ...whose(r), ", whatever their tier."],
  fields: [
    field("Limits", "limits", { value: (present ?? r).limits.join("; "), required: true }, "Separate them with semicolons, or enter unlimited."),
    expiry("7d"), note(),
  ],
  async run(value) {
    const limits = value("limits").split(";").map((l) => l.trim()).filter(Boolean);
    const { warning } = await call("v1/policies/{policy}/overrides", request(r, value, { limits, ttl: value("ttl") }));
    return { done: "The override is set.", warning };
  },
});

/** @param {Override} o @returns {Action} */
export const deleteOverride = (o) => ({
  title: "Delete this override?", verb: "Delete", danger: true,
  effect: ["The rule's own limits will apply again to ", ...whose(o), "."],
  fields: [note()],
  async run(value) {
    const { deleted } = await call("v1/policies/{policy}/overrides/delete", request(o, value));
    return { done: deleted ? "The override was deleted." : "The override had already ended." };
  },
});

const randomID = () => `console-${[...crypto.getRandomValues(new Uint32Array(3))].map((n) => n.toString(36)).join("")}`;

/** @param {RuleKey} r @returns {Action} */
export const credit = (r) => ({
  title: "Grant credits?", verb: "Grant",
  effect: ["Credits are spent after the allowance of ", ...whose(r), "."],
  fields: [
    field("Units", "units", { type: "number", min: "1", max: String(Number.MAX_SAFE_INTEGER), required: true }), expiry("90d"),
    field("ID", "id", { value: randomID(), required: true, pattern: ".*\\S.*" }, "The same ID never grants twice. You can use an order number."), note(),
  ],
  async run(value) {
    const grant = { units: Number(value("units")), ttl: value("ttl"), id: value("id") };
    const { granted, units, warning } = await call("v1/policies/{policy}/credits", request(r, value, grant));
    return { done: granted ? `Granted ${exact(units)} credits.` : `This ID has already granted ${exact(units)} credits. Nothing was added.`, warning };
  },
});

/** @param {RuleKey} r @param {Credit} c @returns {Action} */
export const revoke = (r, c) => ({
  title: "Revoke these credits?", verb: "Revoke", danger: true,
  effect: ["This takes back what is left of the grant ", code(c.id), " from ", ...whose(r), "."],
  fields: [note()],
  async run(value) {
    const { revoked } = await call("v1/policies/{policy}/credits/revoke", request(r, value, { id: c.id }));
    return { done: `Revoked ${exact(revoked)} credits.` };
  },
});

/** @param {RuleKey} r @returns {Action} */
export const reset = (r) => ({
  title: "Reset this usage?", verb: "Reset", danger: true,
  effect: ["This clears the counters and blocks of ", ...whose(r), ". It cannot be undone."],
  fields: [note()],
  async run(value) {
    await call("v1/policies/{policy}/reset", request(r, value));
    return { done: "The usage was reset." };
  },
});

/** @param {RuleKey} r @param {Hold} h @returns {Action} */
export const cancelHold = (r, h) => ({
  title: "Cancel this hold?", verb: "Cancel hold", danger: true,
  effect: ["This ends the hold ", code(h.name), " of ", ...whose(r), " without a charge. Do this only if its work is no longer running."],
  fields: [note()],
  async run(value) {
    const { cancelled } = await call("v1/policies/{policy}/holds/cancel", request(r, value, { id: h.id }));
    return { done: cancelled ? "The hold was cancelled." : "The hold had already ended." };
  },
});
