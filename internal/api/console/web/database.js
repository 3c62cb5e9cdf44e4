// The database whose plain keys the pages show.
import { compact, control } from "./ui.js";

export const database = control("db", HTMLSelectElement);
database.append(...Array.from({ length: 16 }, (_, n) => new Option(`DB ${n}`, String(n))));

export const chosenDB = () => Number(database.value);

/** @type {number[]} */
let inUse = [];

/** Returns the databases with keys, besides the chosen one. */
export const otherDBs = () => inUse.filter((db) => db !== chosenDB());

/** @param {number} db */
export function chooseDB(db) {
  database.value = String(db);
  database.dispatchEvent(new Event("change"));
}

let settled = false; // the user has chosen one, or keys have been seen
database.addEventListener("change", () => (settled = true));

/** Marks the databases that have keys, and moves to the first of them once. @param {Overview} o */
export function showDatabases({ databases, busiest_keys }) {
  for (const option of database.options) {
    const keys = databases.find((d) => d.db === option.index)?.keys;
    const text = keys ? `DB ${option.index} (${compact(keys)})` : `DB ${option.index}`;
    if (option.text !== text) option.text = text;
  }
  inUse = [...new Set([...databases, ...busiest_keys].map((x) => x.db))]; // a restricted user gets only the latter
  const [first] = inUse;
  if (settled || first === undefined) return;
  settled = true;
  if (first !== chosenDB()) chooseDB(first);
}

/** Says how far a walk over the keys has come. A cursor is a place among 2^40. @param {number} cursor */
export const progress = (cursor) => `${Math.floor((100 * cursor) / 2 ** 40)}%`;
