// The page of plain keys. What is searched for may be a secret, so it stays out of the URL.
import { confirmAction } from "./action.js";
import { call, describe } from "./api.js";
import { chooseDB, chosenDB, database, otherDBs, progress } from "./database.js";
import { counted, keyEntry, updateEntry } from "./keyentry.js";
import { button, byId, code, control, el, notice, show } from "./ui.js";

const text = control("key-search", HTMLInputElement);
const withoutTTL = control("without-ttl", HTMLInputElement);
const list = byId("key-list");
const keysPerPage = 100;
const maxKeys = 1000;

let mayDelete = false;
let latest = 0; // earlier searches stop at their next step

/** Goes to this page, and searches. @param {string} search */
export function openKeys(search, { db = chosenDB(), permanent = false } = {}) {
  text.value = search;
  withoutTTL.checked = permanent;
  database.value = String(db);
  location.hash = "#keys";
}

/** @param {string} key @param {number} [db] */
export const keyLink = (key, db) => Object.assign(button(key, "key", () => openKeys(key, { db })), { title: key });

/** @param {Session} session */
export function showKeys(session) {
  mayDelete = session.may.delete_keys;
  byId("key-access").hidden = mayDelete;
  restart();
}

export function closeKeys() {
  latest++;
  list.replaceChildren();
  control("key-form", HTMLFormElement).reset();
}

function restart() {
  list.replaceChildren();
  show("key-note");
  byId("key-databases").replaceChildren(...otherDBs().map((db) => button(`Look in DB ${db} too`, "link", () => chooseDB(db))));
  void extend({ db: chosenDB(), text: text.value.trim(), without_ttl: withoutTTL.checked, cursor: 0 }, []);
}

/** Updates the keys that are on the screen. They keep their order, so that no button moves to another key. */
export async function refreshKeys() {
  const turn = latest;
  const onScreen = [...list.children].filter((row) => row instanceof HTMLElement).filter((row) => {
    const { top, bottom } = row.getBoundingClientRect();
    return bottom > 0 && top < innerHeight;
  }).slice(0, keysPerPage);
  if (onScreen.length === 0) return;
  try {
    const page = await call("describe", { body: { db: chosenDB(), names: onScreen.map((row) => row.dataset.key) } });
    if (turn !== latest) return;
    noteMissing(page);
    for (const row of onScreen) updateEntry(row, page.keys.find((k) => k.key === row.dataset.key));
  } catch (error) {
    if (turn === latest) show("key-note", `These values are out of date: ${describe(error)}`);
  }
}

/** @param {KeyPage} page */
const noteMissing = ({ missing_nodes }) => show("key-note", missing_nodes ? `No report from ${missing_nodes.join(", ")}, so calls and denials may be missing.` : "");

/** Ranks a match, so that the keys of client 42 come before those of client 420. @param {string} key @param {string} search */
function closeness(key, search) {
  if (key === search) return 2;
  const literal = search.replace(/\W/g, "\\$&");
  return Number(search !== "" && new RegExp(`(?<![a-z0-9])${literal}(?![a-z0-9])`, "i").test(key));
}

/** @param {PlainKey} a @param {PlainKey} b */
const byInterest = (a, b) => Number(Boolean(b.denied_since)) - Number(Boolean(a.denied_since)) || b.calls - a.calls || a.key.localeCompare(b.key);

/** Makes steps until it has found another page of keys. @param {KeysQuery} query @param {PlainKey[]} found */
async function extend(query, found) {
  const turn = ++latest;
  const searching = query.text !== "" || query.without_ttl;
  const enough = found.length + keysPerPage;
  show("key-title", searching ? "Matching keys" : "Busiest keys");
  show("key-count", "Searching…");
  byId("key-more").replaceChildren();
  try {
    do {
      // oxlint-disable-next-line no-await-in-loop
      const step = await call(searching ? "keys" : "busiest", { body: query });
      if (turn !== latest) return;
      query.cursor = step.cursor;
      found.push(...step.keys);
      noteMissing(step);
      if (step.keys.length) drawKeys(query, found);
      show("key-count", `${counted(found.length, "key")} listed from ${query.cursor ? `the first ${progress(query.cursor)} of ` : ""}DB ${query.db}`);
    } while (query.cursor && found.length < enough);
    byId("key-more").replaceChildren(footer(query, found, searching));
  } catch (error) {
    if (turn !== latest) return;
    show("key-count", "Incomplete");
    byId("key-more").replaceChildren(notice("bad", describe(error)));
  }
}

/** @param {KeysQuery} query @param {PlainKey[]} found */
function drawKeys(query, found) {
  const sorted = found.toSorted((a, b) => closeness(b.key, query.text) - closeness(a.key, query.text) || byInterest(a, b));
  list.replaceChildren(...sorted.map((k) => keyEntry(k, mayDelete ? deleteButton(k.key, query.db) : "")));
}

/** @param {KeysQuery} query @param {PlainKey[]} found @param {boolean} searching @returns {Content} */
function footer(query, found, searching) {
  const hint = /^[^*].*[*?]/.test(query.text) ? " A pattern must match the whole name, so try a * at its start." : "";
  if (found.length === 0) return el("p", "empty", searching ? `No key matches in DB ${query.db}.${hint}` : "No key was used recently. Search for * to list all keys.");
  if (!query.cursor) return "";
  if (found.length >= maxKeys) return el("p", "empty", "More keys match. Narrow the search.");
  return button("Search further", "", () => void extend(query, found));
}

/** @param {string} key @param {number} db */
function deleteButton(key, db) {
  /** @type {Action} */
  const action = {
    title: "Delete this key?",
    verb: "Delete",
    danger: true,
    effect: ["This deletes ", code(key), ` from DB ${db}. If it counts a client's calls, they start again from zero. It cannot be undone. `,
      "To let a client in again, delete only the key that is exhausted. Their other keys may count a daily or monthly quota."],
    fields: [],
    async run() {
      const { reset } = await call("reset", { body: { key, db } });
      return { done: reset ? "The key was deleted. It returns with its client's next call." : "The key was already gone." };
    },
  };
  const ask = () => confirmAction(action, refreshKeys);
  return Object.assign(button("Delete", "", ask), { ariaLabel: `Delete ${key}` });
}

byId("key-form").addEventListener("submit", (event) => {
  event.preventDefault();
  show("outcome");
  restart();
});
withoutTTL.addEventListener("change", restart);
database.addEventListener("change", () => !byId("key-page").hidden && restart());
