// The sentences that say why a caller is denied and until when, each with the control that lifts it.
import { details, entry } from "./entries.js";
import * as support from "./support.js";
import { code, date, duration, el } from "./ui.js";

const maxDenials = 10;

/** @param {Denial} d @returns {Content[]} */
function cause(d) {
  const where = `${d.policy} / ${d.rule}`;
  switch (d.cause) {
    case "ban": return [`is banned under ${support.scope(d.policy)}`];
    case "override": return [`has an override with a limit of 0 under ${where}`];
    case "block": return [`is blocked by ${where} for reaching its limit`];
    case "usage": return ["has used up ", code(d.limit), ` under ${where}`];
    case "credits": return ["has too few credits left for a call in ", code(d.limit), ` under ${where}`];
    case "holds": return d.limit ? ["has filled ", code(d.limit), ` under ${where} with calls in progress`] : [`has an attempt in progress under ${where}`];
    case "capacity": return ["has no allowance for a call in ", code(d.limit), ` under ${where}`];
    case "gap": return [`must pause between calls under ${where}`];
    case "failures": return [`has too high a share of failures under ${where}`];
    default: return [`is denied by ${where} because of the load or the call's cost`];
  }
}

/** @param {Denial} d */
function end(d) {
  if (d.until) return `The denial ends on ${date(d.until)}, in ${duration(d.wait_ms)}.`;
  return d.wait_ms < 0 ? "Waiting will not help." : "The denial ends when a hold is released.";
}

/** @param {Denial} d @returns {Content[]} */
export const reason = (d) => [...cause(d), `. ${end(d)}`, d.only && ` It applies only to ${d.only}.`];

/** @param {Denial} d @param {Caller} found @param {Session} session @param {Offer} offer @param {RuleView[]} views @returns {Content[]} */
function remedies(d, found, { may }, offer, views) {
  if (d.cause === "ban") {
    const ban = found.bans.find((b) => b.policy === d.policy && b.key === d.key);
    if (!ban || !(ban.policy === "*" ? may.act_on_all : may.act)) return [];
    return [offer("Lift the ban", `of ${ban.key} under ${support.scope(ban.policy)}`, () => support.unban(ban))];
  }
  const view = views.find((v) => v.rule.policy === d.policy && v.rule.rule === d.rule);
  if (!view?.rule.may_act) return [];
  const { rule, override, holds: [hold] } = view;
  const subject = `under ${d.policy} / ${d.rule}`;
  const credit = rule.takes_credits && d.limit.startsWith("fixed:") ? offer("Add credits", subject, () => support.credit(rule)) : "";
  switch (d.cause) {
    case "override": return override ? [offer("Lift the override", subject, () => support.deleteOverride(override))] : [];
    case "block": return [offer("Lift the block", subject, () => ({ ...support.reset(rule), title: "Lift this block?", verb: "Lift", danger: false }))];
    case "holds": return hold ? [offer("End a hold", subject, () => support.cancelHold(rule, hold))] : [];
    case "credits": // a reset does not return them
    case "capacity": return [credit, offer("Raise the limit", subject, () => support.override(rule, override))];
    case "other": return [];
    default: return [credit, offer("Clear the usage", subject, () => support.reset(rule))];
  }
}

/** Says what may deny the caller although the page cannot show it. @param {Caller} found */
const doubts = ({ attributes, partial }) => [
  ...attributes.filter((a) => a.unseen_under.length).map((a) =>
    `The hash of ${a.name} does not find its usage and bans under ${support.listed(a.unseen_under)}, where it is not a secret. Search for the value itself.`),
  ...(partial ? ["So many rules count by these attributes that some may not have been looked at."] : []),
];

/** @param {Caller} found @param {Session} session @param {Offer} offer @param {RuleView[]} views */
export function verdict(found, session, offer, views) {
  const sentences = found.denials.slice(0, maxDenials).map((d, i) => {
    const controls = remedies(d, found, session, offer, views).filter((c) => c instanceof HTMLElement);
    if (i === 0) controls[0]?.classList.add("primary");
    const ban = found.bans.find((b) => d.cause === "ban" && b.policy === d.policy && b.key === d.key);
    const refused = session.may.act && controls.length === 0 && d.cause === "ban" ? details("Your user may not lift this ban.") : "";
    const author = ban?.user || ban?.note ? details(ban.user && `By ${ban.user}`, ban.note && `“${ban.note}”`) : "";
    return entry([el("p", "", d.key === found.key ? "This caller" : code(d.key), " ", ...reason(d)), author, refused], el("div", "actions", ...controls));
  });
  const barred = found.barred.slice(0, maxDenials).map((d) => entry(
    [el("p", "", `${d.policy} / ${d.rule} has no allowance in `, code(d.limit), `. It applies only to ${d.only}.`)],
    el("div", "actions", ...remedies(d, found, session, offer, views))));
  const more = found.denials.length - maxDenials;
  const unseen = `Not looked at: rules that need other attributes or count all callers together${session.may.read_document ? "" : ", and policies that your user may not see"}.`;
  const unknown = doubts(found);
  const clear = `Nothing on this page denies this caller${barred.length ? ", unless a rule below applies to the call" : ""}.`;
  const [tone, otherwise] = unknown.length ? ["warn", "This page cannot tell whether this caller is denied."] : ["good", clear];
  const node = el("div", `verdict ${sentences.length ? "bad" : tone}`,
    ...(sentences.length ? sentences : [el("p", "", otherwise)]),
    ...unknown.map((text) => el("p", "", text)),
    more > 0 ? details(`${more} more denials end sooner.`) : "",
    ...barred,
    found.barred.length > maxDenials ? details(`${found.barred.length - maxDenials} more rules do the same.`) : "",
    details(`${unseen} The page assumes the tier of the last charged call, or the default tier if that is no longer stored. A call's cost, tier or further attributes can change its answer.`));
  node.id = "verdict";
  return node;
}
