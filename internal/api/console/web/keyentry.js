// How a plain key and its value look.
import { details, entry } from "./entries.js";
import { badge, bar, bytes, code, count, duration, el, exact, fold } from "./ui.js";

const maxUnfolded = 4; // entries of a collection

/** @param {number} n @param {string} one */
export const counted = (n, one, many = `${one}s`) => `${count(n)} ${n === 1 ? one : many}`;

/** @param {KeyLimit} l */
function limitLine(l) {
  const known = l.capacity >= 0;
  const parts = [
    known ? `${exact(l.remaining)} of ${exact(l.capacity)} left` : "",
    !known && l.used > 0 ? `${exact(l.used)} used` : "",
    l.held ? `${exact(l.held)} held` : "",
    `full again in ${duration(l.clears_in_ms)}`,
  ];
  const meter = known ? bar(1 - l.remaining / Math.max(1, l.capacity), l.remaining > 0 ? "accent" : "bad") : details("Its next call will tell how much is left.");
  return el("div", "", code(l.limit), ` ${parts.filter(Boolean).join(", ")}`, meter);
}

/** @param {PlainKey} k @returns {Content[]} */
function valueOf({ type, value }) {
  if (!value) return [el("small", "", 'The value needs the permission group "data".')];
  const { length, entries = [], limits = [] } = value;
  const lines = [...limits.map(limitLine), ...entries.map((e) => el("div", "", ...(e.name ? [code(e.name), " = "] : []), code(e.value)))];
  if (type === "string") return lines;
  const more = length > lines.length ? el("small", "", `and ${exact(length - lines.length)} more`) : "";
  if (type === "limit") return [...lines, more];
  return [fold(counted(length, "entry", "entries"), length <= maxUnfolded, ...lines, more)];
}

/** @param {PlainKey} k */
function standing({ denied_since, value }) {
  if (denied_since) {
    const since = new Date(denied_since);
    const today = since.toDateString() === new Date().toDateString();
    return badge(`denied since ${today ? since.toLocaleTimeString("en-GB") : since.toLocaleString("en-GB")}`, "bad");
  }
  const limits = value?.limits ?? [];
  if (limits.some((l) => l.remaining === 0)) return badge("exhausted", "warn");
  return limits.length && limits.every((l) => l.remaining > 0) ? badge("not denied", "good") : "";
}

/** @param {string} key @param {PlainKey | undefined} k @returns {Content[]} */
function heading(key, k) {
  const name = [el("code", "name", key), " "];
  if (!k) return [...name, badge("gone"), details("deleted or expired")];
  const expires = k.ttl_ms >= 0;
  const about = details(k.type, bytes(k.bytes), expires ? `expires in ${duration(k.ttl_ms)}` : "", k.calls ? counted(k.calls, "recent call") : "");
  return [...name, expires ? standing(k) : badge("no TTL", "warn"), about];
}

/** @param {PlainKey} k @param {Content} control */
export function keyEntry(k, control) {
  const row = entry(heading(k.key, k), el("div", "value", ...valueOf(k)), control);
  row.dataset.key = k.key;
  return row;
}

/** Shows a key's present state, unless the user is clicking in its row or has selected its text.
 * @param {HTMLElement} row @param {PlainKey | undefined} k */
export function updateEntry(row, k) {
  const selection = getSelection();
  if (row.matches(":active") || (selection?.type === "Range" && row.contains(selection.anchorNode))) return;
  const open = row.querySelector("details")?.open;
  const focused = row.querySelector("summary:focus");
  row.children[0]?.replaceChildren(...heading(row.dataset.key ?? "", k));
  row.children[1]?.replaceChildren(...(k ? valueOf(k) : []));
  if (open !== undefined) row.querySelector("details")?.toggleAttribute("open", open);
  if (focused) row.querySelector("summary")?.focus({ preventScroll: true });
}
