// How bans, overrides, usage and events look, on a caller's page and in the lists.
import { scope } from "./support.js";
import { badge, bar, code, date, duration, el, exact } from "./ui.js";

/** A key must be as limitd prints it, so that it holds no secret. @param {string} key */
export const callerHash = (key) => `#caller/${encodeURIComponent(key)}`;

/** @param {string} key */
export function callerLink(key) {
  if (key === "*") return el("span", "key", "all callers");
  return Object.assign(el("a", "key", key), { href: callerHash(key), title: key });
}

/** @param {Content[]} main @param {Content[]} aside */
export const entry = (main, ...aside) => el("div", "entry", el("div", "", ...main), ...aside);

/** @param {string[]} parts */
export const details = (...parts) => el("small", "", parts.filter(Boolean).join(" · "));

/** @param {{note: string}} x */
export const noteOf = ({ note }) => note && el("q", "", note);

/** @param {{expires_in_ms: number}} x */
export const expires = (x) => (x.expires_in_ms < 0 ? "no expiry" : `expires in ${duration(x.expires_in_ms)}`);

/** @param {{user: string}} x */
export const author = ({ user }) => user && `by ${user}`;

/** @param {Ban} b @param {Content} control */
export const banEntry = (b, control) => entry([callerLink(b.key), details(`banned under ${scope(b.policy)}`, expires(b), author(b)), noteOf(b)], control);

/** @param {UsageRow} u */
export function usageMeter(u) {
  const total = u.capacity + u.credits_used + u.credits;
  const share = u.capacity < 0 ? 0 : total > 0 ? (u.used + u.held) / total : 1;
  const figure = u.capacity < 0 ? `${exact(u.used + u.held)} used` : `${exact(u.used + u.held)} of ${exact(total)} used`;
  const state = u.state === "ok" ? "" : badge(u.state, "bad");
  const more = details(
    u.state === "blocked" ? `blocked ${u.blocked_until ? `until ${date(u.blocked_until)}` : "without an expiry"}` : "",
    u.held ? `${exact(u.held)} of them held` : "", u.credits ? `${exact(u.credits)} credits left` : "", u.period_end ? `period ends ${date(u.period_end)}` : "");
  if (!u.limit) return el("div", "", state, " ", more);
  return el("div", "", el("div", "spread meter", el("span", "", code(u.limit), " ", state), el("small", "figure", figure)),
    bar(Math.min(1, share), u.state === "ok" ? (share >= 0.8 ? "warn" : "accent") : "bad"), more);
}

/** @param {FeedEvent} e @param {string} pageKey */
function eventEntry(e, pageKey) {
  const tone = { ban: "bad", block: "bad", purge: "bad", threshold: "warn", low: "warn", adjust: "accent" }[e.type] ?? "";
  const where = [e.policy && scope(e.policy), e.rule].filter(Boolean).join(" / ");
  const key = e.key === pageKey || !e.key ? "" : (e.policy ? callerLink(e.key) : el("span", "key", e.key));
  return entry([el("div", "", badge(e.type, tone), " ", el("bdi", "", e.detail)), key, details(date(e.time), where, author(e)), noteOf(e)]);
}

/** @param {FeedEvent[]} events oldest first @param {string} pageKey a key that need not be repeated */
export const eventList = (events, pageKey = "") => (events.length ? events.toReversed().map((e) => eventEntry(e, pageKey)) : [el("p", "empty", "No events are retained.")]);
