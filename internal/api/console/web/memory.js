// The page that sums the memory of plain keys by prefix.
import { call, describe } from "./api.js";
import { chosenDB, database, progress } from "./database.js";
import { counted } from "./keyentry.js";
import { openKeys } from "./keys.js";
import { bar, button, byId, bytes, code, el, notice, row, show, table } from "./ui.js";

const maxRows = 100;

/** @type {string[]} */
let trail = [""]; // the prefixes that lead to the present one
let latest = 0; // earlier walks stop at their next step

export const showMemory = () => void measure([""]);

export function closeMemory() {
  latest++;
  byId("prefixes").replaceChildren();
  byId("memory-trail").replaceChildren();
}

/** @param {Prefix} p @param {Prefix | undefined} sum @returns {Prefix} */
function add(p, sum) {
  if (!sum) return p;
  return {
    prefix: p.prefix,
    keys: sum.keys + p.keys,
    bytes: sum.bytes + p.bytes,
    keys_without_ttl: sum.keys_without_ttl + p.keys_without_ttl,
    bytes_without_ttl: sum.bytes_without_ttl + p.bytes_without_ttl,
    example: p.keys_without_ttl && !sum.keys_without_ttl ? p.example : sum.example,
  };
}

/** @param {string[]} next the new trail */
async function measure(next) {
  closeMemory();
  const turn = latest;
  trail = next;
  byId("memory-trail").replaceChildren(...trail.map((prefix, i) =>
    (i === trail.length - 1 ? code(prefix || "All keys") : button(prefix || "All keys", "key", () => void measure(trail.slice(0, i + 1))))));
  show("memory-note");
  show("memory-sum", "Measuring…");
  /** @type {Map<string, Prefix>} */
  const sums = new Map();
  const query = { db: chosenDB(), text: trail.at(-1) ?? "", cursor: 0 };
  try {
    do {
      // oxlint-disable-next-line no-await-in-loop
      const step = await call("prefixes", { body: query });
      if (turn !== latest) return;
      query.cursor = step.cursor;
      for (const p of step.prefixes) sums.set(p.prefix, add(p, sums.get(p.prefix)));
      if (step.crowded) show("memory-note", "There are too many prefixes here to tell all apart, so some of their keys count as other keys.");
      draw([...sums.values()], query);
    } while (query.cursor);
  } catch (error) {
    if (turn !== latest) return;
    show("memory-sum", "Incomplete");
    byId("prefixes").prepend(notice("bad", describe(error)));
  }
}

/** @param {Prefix[]} all @param {{db: number, cursor: number}} query */
function draw(all, { db, cursor }) {
  /** @param {"keys" | "bytes" | "keys_without_ttl"} field */
  const total = (field) => all.reduce((sum, p) => sum + p[field], 0);
  const size = total("bytes");
  const where = cursor ? `the first ${progress(cursor)} of DB ${db}` : `DB ${db}`;
  show("memory-sum", `${counted(total("keys"), "key")} and ${bytes(size)} in ${where}; ${counted(total("keys_without_ttl"), "key")} without a TTL`);
  const sorted = all.toSorted((a, b) => b.bytes_without_ttl - a.bytes_without_ttl || b.bytes - a.bytes);
  const rows = sorted.slice(0, maxRows).map((p) => prefixRow(p, size));
  const more = all.length > maxRows ? el("p", "empty", `${counted(all.length - maxRows, "more prefix is", "more prefixes are")} not shown.`) : "";
  byId("prefixes").replaceChildren(table(["Prefix", "Memory", "No TTL"], rows, "No keys."), more);
}

/** Returns the glob pattern of the keys that begin with a prefix, which may be a Go string. @param {string} prefix */
function patternOf(prefix) {
  if (!prefix.startsWith('"')) return `${prefix.replace(/[*?[]/g, "\\$&")}*`;
  return `${prefix.slice(0, -1).replace(/\\.|[*?[]/g, (s) => (s.length === 1 || s === "\\\\" ? `\\\\${s}` : s))}*"`;
}

/** @param {Prefix} p @param {number} size of all rows */
function prefixRow(p, size) {
  /** @param {number} n @param {boolean} permanent */
  const link = (n, permanent) => (p.prefix
    ? button(counted(n, "key"), "link", () => openKeys(patternOf(p.prefix), { permanent }))
    : el("small", "", counted(n, "key"))); // no pattern matches only these
  const name = p.prefix ? button(p.prefix, "key", () => void measure([...trail, p.prefix])) : "Other keys";
  return row("",
    [name, el("small", "", "such as ", code(p.example)), bar(p.bytes / size, p.keys_without_ttl ? "warn" : "accent")],
    [el("div", "", bytes(p.bytes)), link(p.keys, false)],
    p.keys_without_ttl ? [el("div", "alarm", bytes(p.bytes_without_ttl)), link(p.keys_without_ttl, true)] : "–");
}

byId("memory-refresh").addEventListener("click", () => void measure(trail));
database.addEventListener("change", () => !byId("memory-page").hidden && showMemory());
