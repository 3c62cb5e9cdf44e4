import { el } from "./ui.js";

const context = 3;
const maxCells = 4e6; // above this, the changed region is shown as removed and added
const maxLines = 5000;

/** Returns each line with "-", "+" or " ", by the longest common subsequence. @param {string[]} a @param {string[]} b */
function compare(a, b) {
  let head = 0;
  let tail = 0;
  while (head < Math.min(a.length, b.length) && a[head] === b[head]) head++;
  while (head + tail < Math.min(a.length, b.length) && a.at(-1 - tail) === b.at(-1 - tail)) tail++;
  const [x, y] = [a.slice(head, a.length - tail), b.slice(head, b.length - tail)];
  const width = y.length + 1;
  const common = new Uint16Array(x.length * width <= maxCells ? (x.length + 1) * width : 0);
  /** @param {number} i @param {number} j */
  const at = (i, j) => common[i * width + j] ?? 0;
  for (let i = x.length - 1; i >= 0 && common.length; i--) {
    for (let j = y.length - 1; j >= 0; j--) common[i * width + j] = x[i] === y[j] ? at(i + 1, j + 1) + 1 : Math.max(at(i + 1, j), at(i, j + 1));
  }
  const lines = a.slice(0, head).map((line) => ` ${line}`);
  for (let i = 0, j = 0; i < x.length || j < y.length;) {
    if (x[i] === y[j]) {
      lines.push(` ${x[i++]}`);
      j++;
    } else if (i < x.length && (j === y.length || at(i + 1, j) >= at(i, j + 1))) {
      lines.push(`-${x[i++]}`);
    } else {
      lines.push(`+${y[j++]}`);
    }
  }
  return lines.concat(a.slice(a.length - tail).map((line) => ` ${line}`));
}

/** @param {string} text */
const split = (text) => (text ? text.split(/\r?\n/) : []);

/** Shows the lines that differ, with their context. @param {string} before @param {string} after */
export function diff(before, after) {
  const lines = compare(split(before), split(after));
  /** @type {Node[]} */
  const shown = [];
  let number = 0;
  let previous = -2;
  for (const [i, line] of lines.entries()) {
    const near = lines.slice(Math.max(0, i - context), i + context + 1).some((other) => other[0] !== " ");
    if (near && shown.length >= maxLines) {
      shown.push(el("div", "muted", "More changes follow. limitd policy diff shows them all."));
      break;
    }
    if (near && previous !== i - 1) shown.push(el("div", "muted", `Line ${number + 1}`));
    if (near) {
      shown.push(el(line[0] === "+" ? "ins" : line[0] === "-" ? "del" : "div", "", line));
      previous = i;
    }
    if (line[0] !== "-") number++;
  }
  if (shown.length === 0) return el("p", "empty", "The text is the same.");
  return Object.assign(el("div", "diff", ...shown), { tabIndex: 0, role: "group", ariaLabel: "Changes" });
}
