// One caller's page: what every policy holds about them, and the controls to change it.
import { confirmAction } from "./action.js";
import { call, describe } from "./api.js";
import { author, banEntry, callerHash, details, entry, eventList, expires, noteOf, usageMeter } from "./entries.js";
import * as support from "./support.js";
import { badge, button, byId, card, code, el, exact, notice, refocus } from "./ui.js";

const maxRules = 50;
const maxHolds = 20;
const maxEvents = 50;
const page = byId("caller");

let entered = ""; // may hold a raw secret, so it goes only into request bodies
let latest = 0; // replies to earlier lookups are dropped

export function closeCaller() {
  latest++;
  entered = "";
  page.replaceChildren();
}

/** Resolves to the key as it may be shown, unless the lookup fails or is overtaken. @param {string} key @param {Session} session */
export function openCaller(key, session) {
  entered = key;
  page.replaceChildren(el("p", "empty", "Looking up…"));
  return load(session);
}

/** @param {Session} session */
async function load(session) {
  const turn = ++latest;
  const key = entered;
  /** @type {Offer} */
  const offer = (text, subject, action) => {
    const id = `${text} ${subject}`;
    const node = button(text, "", () => confirmAction(action(), () => entered === key && load(session).then(() => refocus(page, id))));
    node.ariaLabel = node.dataset.id = id;
    return node;
  };
  try {
    const found = await call("caller", { body: { key } });
    const [events, ...rules] = await Promise.all([
      call("v1/events", { body: { key, last: true, count: maxEvents } }).then((feed) => card("Events", "Newest first", ...eventList(feed.events, found.key))),
      ...found.rules.slice(0, maxRules).map((r) => ruleCard(r, found, session, r.may_act ? offer : () => "")),
    ]);
    if (turn !== latest) return undefined;
    const hint = found.rules.length > maxRules ? `Only the first ${maxRules} rules are shown.` : "A rule is shown if you entered every attribute that it counts by.";
    page.replaceChildren(summary(found, session, offer), el("div", "columns", el("div", "stack", ...rules, el("small", "", hint)), events));
    return found.key;
  } catch (error) {
    if (turn === latest) page.replaceChildren(notice("bad", describe(error)));
    return undefined;
  }
}

/** @param {Caller} found @param {Session} session @param {Offer} offer */
function summary(found, { may }, offer) {
  const typed = entered.match(/[^= ]+=(?:"(?:[^"\\]|\\.)*"(?= |$)|[^ ]*)/g) ?? [];
  const banButtons = found.attributes.map((a, i) => {
    const text = found.attributes.length > 1 ? `Ban ${a.name}` : "Ban";
    return a.ban_under.length ? offer(text, a.key, () => support.ban(a, typed[i] ?? a.key)) : "";
  });
  const states = new Set([...found.bans.map(() => "banned"), ...found.usage.map((u) => u.state).filter((s) => s !== "ok")]);
  const link = Object.assign(el("input", ""), { readOnly: true, value: new URL(callerHash(found.key), location.href).href });
  link.addEventListener("focus", () => link.select());
  const copy = button("Copy", "", async () => {
    link.select();
    // There is no clipboard without TLS. The selection can still be copied by hand.
    copy.textContent = await navigator.clipboard?.writeText(link.value).then(() => "Copied", () => undefined) ?? "Selected";
  });
  return el("section", "card stack",
    el("div", "spread wrap", el("h2", "", code(found.key), ...[...states].flatMap((s) => [" ", badge(s, "bad")])), el("div", "actions", ...banButtons)),
    el("div", "inline", el("label", "", el("small", "", "Link for a ticket"), link), copy),
    ...found.bans.map((b) => banEntry(b, (b.policy === "*" ? may.act_on_all : may.act) ? offer("Unban", `${b.key} under ${b.policy}`, () => support.unban(b)) : "")),
    may.act ? "" : el("small", "", 'Your user may only look. Changes need the group "support" or "policy".'));
}

/** @param {CallerRule} r @param {Caller} found @param {Session} session @param {Offer} offer */
async function ruleCard(r, found, session, offer) {
  const name = `${r.policy} / ${r.rule}`;
  /** @param {RuleKey} x */
  const here = (x) => x.policy === r.policy && x.rule === r.rule;
  const usage = found.usage.filter(here);
  const override = found.overrides.find(here);
  const request = { policy: r.policy, body: { rule: r.rule, key: r.key } };
  const [{ credits }, { holds, cursor }] = await Promise.all([
    r.takes_credits || usage.some((u) => u.credits) ? call("v1/policies/{policy}/credits/list", request) : { credits: [] },
    usage.some((u) => u.held) ? call("v1/policies/{policy}/holds/list", request) : { holds: [], cursor: "0" },
  ]);
  const controls = el("div", "actions",
    offer("Override", name, () => support.override(r, override)),
    r.takes_credits ? offer("Credit", name, () => support.credit(r)) : "",
    offer("Reset", name, () => support.reset(r)));
  return el("section", "card stack rule",
    el("div", "spread wrap", el("div", "", el("h3", "", name), r.key === found.key ? "" : code(r.key)), controls),
    ...(usage.length ? usage.map(usageMeter) : [details("No usage", r.limits.length ? `default limits: ${r.limits.join("; ")}` : "")]),
    override ? entry([badge("override", "accent"), " ", code(override.limits.join("; ")), details(expires(override), author(override)), noteOf(override)],
      offer("Delete", `override of ${name}`, () => support.deleteOverride(override))) : "",
    ...credits.map((c) => entry([badge("credits", "good"), ` ${exact(c.remaining)} of ${exact(c.units)} left `, code(c.id), details(expires(c), author(c)), noteOf(c)],
      c.remaining ? offer("Revoke", c.id, () => support.revoke(r, c)) : "")),
    ...holds.slice(0, maxHolds).map((h) => entry([badge("hold"), " ", code(h.name), details(`${exact(h.units)} held`, expires(h), author(h))],
      offer("Cancel", `hold ${h.name}`, () => support.cancelHold(r, h)))),
    holds.length > maxHolds || cursor !== "0" ? details("There are more holds. The HTTP API lists them all.") : "",
    session.may.act && !r.may_act ? details("Your user may not change this rule, because other policies share its budget.") : "");
}
