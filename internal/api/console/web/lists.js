// The callers who need attention, across policies.
import { confirmAction } from "./action.js";
import { call, describe } from "./api.js";
import { author, banEntry, callerLink, details, entry, eventList, expires, noteOf, usageMeter } from "./entries.js";
import { unban } from "./support.js";
import { button, byId, code, control, el, notice } from "./ui.js";

const nearlyPercent = 80;
const stepRows = 50; // a list stops after so many rows or requests, until the user asks for more
const stepRequests = 25;
const maxRows = 1000;
const maxEvents = 50;

/** @typedef {(cursor: string) => Promise<{rows: Node[], cursor: string}>} Source */

/** Fills a panel from the pages of each source in turn. @param {string} id @param {Source[]} sources @param {string} empty */
function fill(id, sources, empty) {
  const rows = el("div", "");
  const footer = el("div", "");
  byId(id).replaceChildren(rows, footer);
  /** @type {Node[]} */
  let waiting = [];
  let cursor = "0";
  async function more() {
    footer.replaceChildren(el("p", "empty", "Searching…"));
    try {
      for (let n = 0; sources[0] && n < stepRequests && waiting.length < stepRows && rows.isConnected; n++) {
        const page = await sources[0](cursor); // oxlint-disable-line no-await-in-loop
        waiting = waiting.concat(page.rows);
        cursor = page.cursor;
        if (cursor === "0") sources.shift();
      }
    } catch (error) {
      footer.replaceChildren(notice("bad", describe(error)), button("Retry", "", more));
      return;
    }
    rows.append(...waiting.splice(0, stepRows));
    if (sources.length + waiting.length === 0) footer.replaceChildren(rows.childElementCount ? "" : el("p", "empty", empty));
    else if (rows.childElementCount >= maxRows) footer.replaceChildren(el("p", "empty", "The list stops here. The command line lists everything."));
    else footer.replaceChildren(el("p", "empty", "The search is not complete. ", button("Continue", "", more)));
  }
  void more();
}

/** @param {Override} o */
const overrideEntry = (o) => entry([callerLink(o.key), code(o.limits.join("; ")), details(`${o.policy} / ${o.rule}`, expires(o), author(o)), noteOf(o)]);

/** @param {Session} session */
export function showLists(session) {
  const chosen = control("list-filter", HTMLSelectElement).value;
  const policies = chosen ? [chosen] : session.policies.map((p) => p.name);
  /** @param {{state?: string, over?: number}} filter @returns {Source[]} */
  const usage = (filter) => policies.map((policy) => async (cursor) => {
    const page = await call("v1/policies/{policy}/usage", { policy, body: { ...filter, cursor, count: 5000 } });
    const rows = page.usage.filter((u) => filter.state || u.state !== "blocked"); // the blocked have their own list
    return { ...page, rows: rows.map((u) => entry([callerLink(u.key), details(`${u.policy} / ${u.rule}`), usageMeter(u)])) };
  });
  /** @param {Ban} b */
  function unbanButton(b) {
    if (!(b.policy === "*" ? session.may.act_on_all : session.may.act)) return "";
    return button("Unban", "", () => confirmAction(unban(b), () => showLists(session)));
  }

  fill("blocked", usage({ state: "blocked" }), "Nobody is blocked.");
  fill("nearly", usage({ over: nearlyPercent }), "Nobody is close to a limit.");
  fill("bans", [async (cursor) => {
    const page = await call("v1/bans", { query: { policy: chosen, cursor } });
    return { ...page, rows: page.bans.map((b) => banEntry(b, unbanButton(b))) };
  }], "Nobody is banned.");
  fill("overrides", [async (cursor) => {
    const page = await call("v1/policies/{policy}/overrides", { policy: chosen || "*", query: { cursor } });
    return { ...page, rows: page.overrides.map(overrideEntry) };
  }], "Nobody has an override.");
  fill("events", [async () => {
    const feed = await call("v1/events", { body: { policy: chosen, last: true, count: maxEvents } });
    return { rows: eventList(feed.events), cursor: "0" };
  }], "");
}
