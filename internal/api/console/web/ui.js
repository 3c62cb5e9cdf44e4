// DOM and formatting helpers. Strings only ever become text nodes.

/** @template {HTMLElement} T @param {string} id @param {new () => T} type @returns {T} */
export function control(id, type) {
  const found = document.getElementById(id);
  if (!(found instanceof type)) throw new Error(`the page has no #${id}`);
  return found;
}

/** @param {string} id */
export const byId = (id) => control(id, HTMLElement);

/** @template {keyof HTMLElementTagNameMap} K @param {K} tag @param {string} className @param {(Node | string)[]} children */
export function el(tag, className, ...children) {
  const node = document.createElement(tag);
  if (className) node.className = className;
  node.append(...children.filter((child) => child !== ""));
  return node;
}

/**
 * Replaces an element's content if it differs. Focus stays on the control with the same data-id.
 * @param {string} id @param {(Node | string)[]} children
 */
export function show(id, ...children) {
  const target = byId(id);
  const next = el("div", "", ...children);
  if (next.innerHTML === target.innerHTML) return;
  const focused = target.querySelector(":focus")?.getAttribute("data-id");
  target.replaceChildren(...next.childNodes);
  if (focused) refocus(target, focused);
}

/** @param {HTMLElement} parent @param {string} id */
export function refocus(parent, id) {
  ([...parent.querySelectorAll("button")].find((b) => b.dataset.id === id) ?? parent).focus({ preventScroll: true });
}

/** @param {string} text @param {string} className @param {() => void} action */
export function button(text, className, action) {
  const node = el("button", className, text);
  node.addEventListener("click", action);
  return node;
}

/** @param {string} text */
export const badge = (text, tone = "") => el("span", `badge ${tone}`, text);

/** @param {string} text */
export const code = (text) => el("code", "", text);

/** @param {string} tone @param {string} text */
export const notice = (tone, text) => el("p", `notice ${tone}`, text);

/** @param {string} title @param {string} remark @param {Node[]} content */
export const card = (title, remark, ...content) => el("section", "card", el("header", "", el("h2", "", title), el("small", "", remark)), ...content);

/** @param {string} title @param {boolean} open @param {(Node | string)[]} content */
export const fold = (title, open, ...content) => Object.assign(el("details", "", el("summary", "", title), el("div", "stack", ...content)), { open });

/** @param {number} fraction @param {string} tone */
export function bar(fraction, tone) {
  const fill = el("div", "");
  fill.style.width = `${100 * fraction}%`;
  return el("div", `bar ${tone}`, fill);
}

/** @param {string} className @param {(Node | string | (Node | string)[])[]} cells */
export const row = (className, ...cells) => el("tr", className, ...cells.map((cell) => el("td", "", ...[cell].flat())));

/** @param {string[]} headings @param {Node[]} rows @param {string} empty */
export function table(headings, rows, empty) {
  if (rows.length === 0) return el("p", "empty", empty);
  return el("table", "", el("thead", "", el("tr", "", ...headings.map((h) => el("th", "", h)))), el("tbody", "", ...rows));
}

/** @param {Usage} u */
export function usage(u, name = "") {
  const used = u.capacity > 0 ? 1 - u.remaining / u.capacity : 1;
  const left = `${count(u.remaining)} of ${count(u.capacity)} left${u.held ? `, ${count(u.held)} held` : ""}`;
  const label = el("span", "", el("b", "", name), " ", el("code", "", u.limit));
  return el("div", "", el("div", "spread", label, el("small", "", left)), bar(used, used >= 1 ? "bad" : used >= 0.9 ? "warn" : "accent"));
}

/** Offers "none" and each policy, and keeps the choice if it is still there.
 * @param {HTMLSelectElement} select @param {string} none @param {{name: string}[]} policies */
export function offer(select, none, policies) {
  const options = policies.map((p) => new Option(p.name, p.name, false, p.name === select.value));
  select.replaceChildren(new Option(none, ""), ...options);
}

export const compact = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 3 }).format;

/** @param {number} n */
export const count = (n) => (n >= 1e6 ? compact(n) : n.toLocaleString("en", { maximumFractionDigits: n < 10 ? 1 : 0 }));

/** @param {number} n */
export const exact = (n) => n.toLocaleString("en");

/** @param {number} n */
export function bytes(n) {
  const power = Math.min(3, Math.floor(Math.log2(Math.max(1, n)) / 10));
  return `${count(n / 1024 ** power)} ${["B", "KiB", "MiB", "GiB"][power]}`;
}

/** @param {string} time */
export const date = (time) => new Date(time).toLocaleString("en-GB", { day: "numeric", month: "short", year: "numeric", hour: "2-digit", minute: "2-digit", timeZoneName: "short" });

/** @param {number} part @param {number} whole */
export function percent(part, whole) {
  if (whole === 0) return "–";
  return part > 0 && part < whole / 1000 ? "<0.1%" : `${((100 * part) / whole).toFixed(1)}%`;
}

/** @param {number} ms */
export function duration(ms) {
  const s = Math.max(0, Math.ceil(ms / 1000));
  if (s < 120) return `${s} s`;
  if (s < 7200) return `${Math.ceil(s / 60)} min`;
  return s < 172800 ? `${Math.ceil(s / 3600)} h` : `${Math.ceil(s / 86400)} days`;
}
