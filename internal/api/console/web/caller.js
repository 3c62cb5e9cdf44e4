// One caller's page: why they are denied, what every policy holds about them, and the controls to change it.
import { confirmAction } from "./action.js";
import { call, describe } from "./api.js";
import { banEntry, callerHash, eventList } from "./entries.js";
import { loadRule, ruleCard, under } from "./rule.js";
import * as support from "./support.js";
import { button, byId, card, code, el, fold, notice, refocus } from "./ui.js";
import { verdict } from "./verdict.js";

const maxRules = 50;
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
    const restoreFocus = () => document.activeElement === document.body && refocus(page, id); // unless the user has moved on
    const node = button(text, "", () => confirmAction(action(), () => entered === key && load(session).then(restoreFocus)));
    node.ariaLabel = node.dataset.id = id;
    return node;
  };
  try {
    const found = await call("caller", { body: { key } });
    /** @param {CallerRule} r */
    const rank = (r) => (found.denials.some(under(r)) ? 0 : found.usage.some(under(r)) || found.overrides.some(under(r)) ? 1 : 2);
    const [feed, ...views] = await Promise.all([
      call("v1/events", { body: { key, last: true, count: maxEvents } }),
      ...found.rules.toSorted((a, b) => rank(a) - rank(b)).slice(0, maxRules).map((r) => loadRule(r, found)),
    ]);
    if (turn !== latest) return undefined;
    /** @param {boolean} inUse */
    const cards = (inUse) => views.filter((v) => v.inUse === inUse).map((v) => ruleCard(v, found, session, offer));
    const idle = cards(false);
    const rules = el("div", "stack", ...cards(true),
      idle.length ? fold(`${idle.length} ${idle.length === 1 ? "rule" : "rules"} without usage`, page.querySelector(".columns > .stack > details[open]") !== null, ...idle) : "",
      found.rules.length > maxRules ? el("small", "", `Only ${maxRules} of ${found.rules.length} rules are shown.`) : "");
    page.replaceChildren(summary(found, session, offer, views), el("div", "columns", rules, card("Events", "Newest first", ...eventList(feed.events, found.key))));
    return found.key;
  } catch (error) {
    if (turn === latest) page.replaceChildren(notice("bad", describe(error)));
    return undefined;
  }
}

/** @param {Caller} found @param {Session} session @param {Offer} offer @param {RuleView[]} views */
function summary(found, session, offer, views) {
  const { may } = session;
  const typed = entered.match(/[^= ]+=(?:"(?:[^"\\]|\\.)*"(?= |$)|[^ ]*)/g) ?? [];
  const banButtons = found.attributes.map((a, i) => {
    const text = found.attributes.length > 1 ? `Ban ${a.name}` : "Ban";
    return a.ban_under.length ? offer(text, a.key, () => support.ban(a, typed[i] ?? a.key)) : "";
  });
  const link = Object.assign(el("input", ""), { readOnly: true, value: new URL(callerHash(found.key), location.href).href });
  link.addEventListener("focus", () => link.select());
  const copy = button("Copy", "", async () => {
    link.select();
    // There is no clipboard without TLS. The selection can still be copied by hand.
    copy.textContent = await navigator.clipboard?.writeText(link.value).then(() => "Copied", () => undefined) ?? "Selected";
  });
  const stranded = found.bans.filter((b) => !found.denials.some((d) => d.cause === "ban" && d.policy === b.policy));
  return el("section", "card stack",
    el("div", "spread wrap", el("h2", "", code(found.key)), el("div", "actions", ...banButtons)),
    verdict(found, session, offer, views),
    ...stranded.map((b) => banEntry(b, may.act ? offer("Unban", `${b.key} under ${b.policy}`, () => support.unban(b)) : "")),
    el("div", "inline", el("label", "", el("small", "", "Link for a ticket"), link), copy),
    may.act ? "" : el("small", "", 'Your user may only look. Changes need the group "support" or "policy".'));
}
