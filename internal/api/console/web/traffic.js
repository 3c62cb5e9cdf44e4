// The overview's tables of commands, keys and scripts.
import { chosenDB } from "./database.js";
import { counted } from "./keyentry.js";
import { keyLink } from "./keys.js";
import { bar, code, count, el, row, table } from "./ui.js";

/** @param {number | undefined} ms */
export const latency = (ms) => (ms === undefined ? "–" : `≤${count(Math.max(0.1, ms))} ms`);

/** @param {number} n */
export const perSecond = (n) => (n > 0 && n < 0.1 ? "<0.1" : count(n));

/** @param {number} ns */
function time(ns) {
  if (ns < 1e6) return `${count(ns / 1e3)} µs`;
  return ns < 1e9 ? `${count(ns / 1e6)} ms` : `${count(ns / 1e9)} s`;
}

/** @param {CommandRates[]} commands @param {number} seconds that they cover */
export const commandTable = (commands, seconds) => table(["Command", "Calls/s", "Errors/s", "p99"],
  commands.map((c) => row("", code(c.name), perSecond(c.calls), el("span", c.errors ? "alarm" : "", perSecond(c.errors)), latency(c.p99))),
  seconds ? `No calls in the last ${seconds} s.` : "Measuring…");

/** @param {Overview["busiest_keys"]} keys */
export function busiestTable(keys) {
  const most = keys[0]?.calls ?? 1;
  return table(["Key", "Calls"], keys.map((k) => {
    const link = keyLink(k.key, k.db);
    link.dataset.id = `${k.db} ${k.key}`;
    return row("", [link, k.db === chosenDB() ? "" : el("small", "", `DB ${k.db}`)], [count(k.calls), bar(k.calls / most, "accent")]);
  }), "");
}

/** @param {Script[]} scripts */
export const scriptTable = (scripts) => table(["Script", "Runs", "Time"], scripts.map((s) => row("",
  [Object.assign(code(s.sha.slice(0, 10)), { title: s.sha }), Object.assign(el("small", "key", s.excerpt), { title: s.excerpt })],
  [count(s.calls), s.errors ? el("small", "alarm", counted(s.errors, "error")) : ""],
  [time(s.time_ns), el("small", "", `${time(s.time_ns / s.calls)} each`)])), "");

/** @param {Overview["databases"]} databases */
export const databaseTable = (databases) => table(["Database", "Keys", "No TTL"],
  databases.map((d) => row("", `DB ${d.db}`, count(d.keys), count(d.keys_without_ttl))), "");
