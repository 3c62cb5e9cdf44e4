// What one rule holds about a caller, and the controls to change it.
import { call } from "./api.js";
import { author, details, entry, expires, noteOf, usageMeter } from "./entries.js";
import * as support from "./support.js";
import { badge, code, date, el, exact, fold, row, table } from "./ui.js";

const maxHolds = 20;
const maxAdjustments = 20;
const openPeriods = 6; // more are folded

/** @param {RuleKey} r */
export const under = (r) => (/** @type {RuleKey} */ x) => x.policy === r.policy && x.rule === r.rule;

/** @param {CallerRule} rule @param {Caller} found @returns {Promise<RuleView>} */
export async function loadRule(rule, found) {
  const usage = found.usage.filter(under(rule));
  const waitsForHolds = found.denials.filter(under(rule)).some((d) => d.cause === "holds");
  const request = { policy: rule.policy, body: { rule: rule.rule, key: rule.key } };
  const [{ credits }, { holds, cursor }, statement] = await Promise.all([
    rule.takes_credits || usage.some((u) => u.credits) ? call("v1/policies/{policy}/credits/list", request) : { credits: [] },
    waitsForHolds || usage.some((u) => u.held) ? call("v1/policies/{policy}/holds/list", request) : { holds: [], cursor: "0" },
    rule.keeps ? call("statement/{policy}", request) : { periods: [], adjustments: [], more: false },
  ]);
  const override = found.overrides.find(under(rule));
  const inUse = Boolean(override) || found.denials.some(under(rule)) || usage.length + credits.length + statement.periods.length > 0;
  return { rule, usage, override, credits, holds, moreHolds: holds.length > maxHolds || cursor !== "0", statement, inUse };
}

/** @param {string} time */
const day = (time) => new Date(time).toLocaleString("en-GB", { day: "numeric", month: "short", year: "numeric", timeZone: "UTC" });

/** @param {Period} p */
function periodRow(p) {
  const [start, end] = [p.period_start ?? "", p.period_end ?? ""];
  const span = Object.assign(el("span", "", `${day(start)} – ${day(end)} `), { title: `${start} – ${end}` });
  return row("", [span, badge(p.open ? "open" : "closed", p.open ? "accent" : ""), el("small", "", p.limit)], exact(p.used), exact(p.credits_used));
}

/** @param {Statement} statement */
function billing({ periods, adjustments, more }) {
  if (periods.length === 0) return "";
  const closed = periods.filter((p) => !p.open).length;
  return fold(`Billed totals: ${closed} closed ${closed === 1 ? "period" : "periods"}`, periods.length <= openPeriods,
    table(["Period (UTC)", "Units", "Credits"], periods.map(periodRow), ""),
    more ? details("There are earlier periods. limitd usage --period lists them.") : "",
    ...adjustments.slice(-maxAdjustments).toReversed().map((e) => entry([badge("adjustment", "accent"), " ", el("bdi", "", e.detail), details(date(e.time), author(e)), noteOf(e)])),
    adjustments.length > maxAdjustments ? details("There are earlier adjustments. limitd events lists them.") : "");
}

/** @param {RuleView} view @param {Caller} found @param {Session} session @param {Offer} offerAny */
export function ruleCard({ rule: r, usage, override, credits, holds, moreHolds, statement }, found, session, offerAny) {
  /** @type {Offer} */
  const offer = r.may_act ? offerAny : () => "";
  const name = `${r.policy} / ${r.rule}`;
  const controls = el("div", "actions",
    offer("Override", name, () => support.override(r, override)),
    r.takes_credits ? offer("Credit", name, () => support.credit(r)) : "",
    offer("Reset", name, () => support.reset(r)));
  const unlisted = found.denials.filter(under(r)).find((d) => ["usage", "credits"].includes(d.cause) && !usage.some((u) => u.limit.split(",")[0] === d.limit.split(",")[0]));
  return el("section", "card stack rule",
    el("div", "spread wrap", el("div", "", el("h3", "", name), r.key === found.key ? "" : code(r.key)), controls),
    r.not_enforced ? el("p", "notice", `Not enforced, because ${r.not_enforced}.`) : "",
    unlisted ? details(`${unlisted.limit} has no room for a call. This card lists only the usage of the last charged call's tier.`) : "",
    ...(usage.length || unlisted ? usage.map(usageMeter) : [details("No usage", r.limits.length ? `default limits: ${r.limits.join("; ")}` : "")]),
    override ? entry([badge("override", "accent"), " ", code(override.limits.join("; ")), details(expires(override), author(override)), noteOf(override)],
      offer("Delete", `override of ${name}`, () => support.deleteOverride(override))) : "",
    ...credits.map((c) => entry([badge("credits", "good"), ` ${exact(c.remaining)} of ${exact(c.units)} left `, code(c.id), details(expires(c), author(c)), noteOf(c)],
      c.remaining ? offer("Revoke", c.id, () => support.revoke(r, c)) : "")),
    ...holds.slice(0, maxHolds).map((h) => entry([badge("hold"), " ", code(h.name), details(`${exact(h.units)} held`, h.expires_in_ms > 0 ? expires(h) : "expired, and about to be charged", author(h))],
      offer("Cancel", `hold ${h.name}`, () => support.cancelHold(r, h)))),
    moreHolds ? details("There are more holds. The HTTP API lists them all.") : "",
    billing(statement),
    session.may.act && !r.may_act ? details("Your user may not change this rule, because other policies share its budget.") : "");
}
