// The search for a value without the name of its attribute. The value may be a secret, so it stays out of the page and the URL.
import { call } from "./api.js";
import { chosenDB } from "./database.js";
import { details, entry } from "./entries.js";
import { keyLink, openKeys } from "./keys.js";
import { badge, button, card, el, notice } from "./ui.js";
import { reason } from "./verdict.js";

const maxNames = 10;
const maxPlainKeys = 3;

/** Reports whether text does not start with an attribute's name. @param {string} text @param {Session} session */
export function isBare(text, { policies }) {
  const name = /^([^= ]+)=/.exec(text)?.[1];
  return !policies.some((p) => p.attributes.some((a) => a.name === name) || p.keyed_by.some((key) => key === name));
}

/** Writes a value as it stands in a key. @param {string} text */
export const quoted = (text) => (/^".*"$/.test(text) || !/[\s"]/.test(text) ? text : JSON.stringify(text));

/** A printed key may have a secret's hash, under which other policies would not find the value. @param {Match} m @param {string} value */
export const keyOf = (m, value) => (m.attribute ? `${m.attribute}=${value}` : m.key);

/** Returns a card that leads to the plain keys with the value, unless there are none. @param {string} value @returns {Promise<Content>} */
export async function plainKeys(value) {
  const { keys, cursor } = await call("keys", { body: { db: chosenDB(), text: value } }).catch(() => ({ keys: [], cursor: 1 })); // their page says why
  if (keys.length === 0 && !cursor) return "";
  const first = keys.slice(0, maxPlainKeys).map((k) => entry([keyLink(k.key)]));
  return card("Plain keys", "Of Redis libraries, CL.THROTTLE and RL.TAKE", ...first, button("Search all plain keys", "link", () => openKeys(value)));
}

/** Says what the search has not covered. @param {Search} found */
export function gaps({ untried, unlisted, unsearched }) {
  const names = unsearched.slice(0, maxNames).join(", ") + (unsearched.length > maxNames ? ` and ${unsearched.length - maxNames} more` : "");
  return [
    untried ? `${untried} more attributes fit this value and were not tried. Enter name=value for those.` : "",
    unlisted ? "More keys combine this value with other attributes. Enter all attributes of the one that you need." : "",
    names ? `There was no time to search all keys that combine several attributes under ${names}. Enter all attributes of the caller.` : "",
  ].filter(Boolean).map((text) => notice("warn", text));
}

/** @param {Match} m @param {() => void} open */
function matchEntry(m, open) {
  const [denial] = m.denials;
  const rules = [...new Set([...m.usage, ...m.overrides].map((x) => `${x.policy} / ${x.rule}`))];
  const summary = denial ? el("small", "", "This caller ", ...reason(denial)) : details(...rules.slice(0, maxNames), m.bans.length ? "a ban under a removed policy" : "");
  return entry([button(m.key, "key", open), summary], denial ? badge("denied", "bad") : badge("in use"));
}

/** @param {Search} found @param {string} value @param {(key: string, linkable: boolean) => void} open @returns {Content[]} */
export function results(found, value, open) {
  const matches = found.matches.map((m) => matchEntry(m, () => open(keyOf(m, value), true)));
  const idle = found.idle.map((name) => Object.assign(button(name, "", () => open(`${name}=${value}`, false)), { ariaLabel: `Open as ${name}` }));
  const nothing = idle.length ? "No usage, ban or override was found for this value under a policy." : "This value fits no attribute of the policies that you may use.";
  return [
    ...gaps(found),
    card("Matches", matches.length ? "The denied first" : "", ...(matches.length ? matches : [el("p", "empty", nothing)])),
    idle.length ? card("Without usage", "Open the value under one of these attributes", el("div", "choices", ...idle)) : "",
  ];
}
