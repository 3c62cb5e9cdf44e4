import { call, describe } from "./api.js";
import { callerHash } from "./entries.js";
import { badge, button, byId, control, duration, el, notice, show, usage } from "./ui.js";

const dialog = control("lookup", HTMLDialogElement);
const select = control("policy", HTMLSelectElement);
const result = byId("result");

/** @type {Session["policies"]} */
let policies = [];
let latest = 0; // replies to earlier lookups are dropped

/** @param {Session["policies"]} list */
export function setPolicies(list) {
  const answered = dialog.open && result.hasChildNodes();
  policies = list;
  select.replaceChildren(...list.map((p) => new Option(p.name, p.name, false, p.name === select.value)));
  showFields(entered());
  if (answered) void lookUp(subject()); // showFields has cleared the result
}

/** Resolves when the lookup is closed. @param {DeniedKey} [denied] */
export function openLookup(denied) {
  if (denied) select.value = denied.policy;
  showFields(denied?.attributes ?? {});
  if (denied) void lookUp(subject());
  return modal(dialog);
}

/** @param {HTMLDialogElement} box @returns {Promise<string>} */
function modal(box) {
  box.returnValue = "";
  box.showModal();
  return new Promise((resolve) => {
    // The event of an earlier opening can arrive late. Only the latest question gets an answer.
    // oxlint-disable-next-line unicorn/prefer-add-event-listener
    box.onclose = () => !box.open && resolve(box.returnValue);
  });
}

const entered = () => Object.fromEntries([...dialog.querySelectorAll("input")].map((i) => [i.dataset.name ?? "", i.value]));

/** @returns {Subject} */
const subject = () => ({ policy: select.value, attributes: entered() });

function clear() {
  latest++;
  result.replaceChildren();
}

/** @param {Record<string, string>} values */
function showFields(values) {
  const policy = policies.find((p) => p.name === select.value);
  byId("fields").replaceChildren(...(policy?.attributes ?? []).map(({ name, type }) => {
    const input = Object.assign(el("input", ""), {
      type: type === "secret" ? "password" : "text",
      value: Object.hasOwn(values, name) ? values[name] : "",
      autocomplete: "off",
      autocapitalize: "none",
      spellcheck: false,
    });
    input.dataset.name = name;
    return el("label", "", name, input);
  }));
  clear();
}

/** @param {Subject} body @param {Node[]} preface */
async function lookUp(body, ...preface) {
  const turn = ++latest;
  result.replaceChildren(el("p", "empty", "Looking up…"));
  const content = await call("lookup", { body }).then((found) => explain(body, found), (error) => [notice("bad", describe(error))]);
  if (turn === latest) result.replaceChildren(...preface, ...content);
}

/** @param {Subject} who @param {Routes["lookup"]} found */
function explain(who, { rules, may_reset }) {
  const footer = may_reset ? "" : el("small", "", "Your user may not reset this usage.");
  return [verdict(rules), ...rules.map((r) => ruleCard(r, who, may_reset)), footer];
}

/** @param {RuleState} r */
const wait = (r) => (r.retry_after_ms < 0 ? Number.MAX_VALUE : r.retry_after_ms);

/** @param {RuleState[]} rules */
function verdict(rules) {
  const [worst] = rules.filter((r) => r.result === "deny" && r.mode === "enforce").toSorted((a, b) => wait(b) - wait(a));
  if (worst) {
    const retry = worst.retry_after_ms < 0 ? "Waiting will not help." : `Retry in ${duration(worst.retry_after_ms)}.`;
    return notice("bad", `Limited by rule ${worst.rule} (${worst.reason}). ${retry}`);
  }
  const applied = rules.filter((r) => r.result !== "skip").length;
  if (applied === 0) return notice("warn", "No rule applies to these attributes.");
  return notice("good", `Not limited. Rules that apply to these attributes: ${applied} of ${rules.length}.`);
}

/** @param {RuleState} r @param {Subject} who @param {boolean} mayReset */
function ruleCard(r, who, mayReset) {
  const denies = r.mode === "enforce" ? badge("denies", "bad") : badge("would deny", "warn");
  const state = { allow: badge("allows", "good"), deny: denies, skip: badge("skipped") }[r.result];
  const title = el("h3", "", r.rule, " ", state, " ", r.mode === "enforce" ? "" : badge(r.mode));
  if (r.result === "skip") return el("div", "card stack", title, el("small", "", r.reason));
  const whose = r.key === "*" ? "all callers" : r.key;
  const action = button("Reset", "", () => reset({ ...who, rule: r.rule }, `This clears the counters and blocks of ${who.policy} / ${r.rule} for ${whose}.`));
  action.ariaLabel = `Reset ${r.rule}`;
  const page = r.key === "*" ? "" : Object.assign(el("a", "", "Open this caller's page"), { href: callerHash(r.key) });
  return el("div", "card stack", el("div", "spread", title, mayReset ? action : ""), el("code", "", whose),
    ...r.limits.map((l) => usage(l)), ...r.notes.map((note) => el("small", "", note)), page);
}

/** @param {Subject} body @param {string} effect */
async function reset(body, effect) {
  show("confirm-text", `${effect} It cannot be undone.`);
  if ((await modal(control("confirm", HTMLDialogElement))) !== "reset") return;
  const turn = latest;
  result.focus();
  const outcome = await call("reset", { body }).then(
    () => notice("accent", "The usage was reset."),
    (error) => notice("bad", `The reset was not confirmed: ${describe(error)}`));
  if (turn === latest) await lookUp(body, outcome);
}

select.addEventListener("change", () => showFields({}));
byId("fields").addEventListener("input", clear);
byId("lookup-form").addEventListener("submit", (event) => {
  event.preventDefault();
  void lookUp(subject());
});
