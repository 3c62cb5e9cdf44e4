// Shows the page that the URL's fragment names. A fragment is never sent to a server.
import { closeCaller, openCaller } from "./caller.js";
import { showDocument } from "./document.js";
import { callerHash } from "./entries.js";
import { showLists } from "./lists.js";
import { button, byId, control, offer, show } from "./ui.js";

const search = control("search", HTMLInputElement);
const maxSuggestions = 16;

/** @type {Session | undefined} */
let session;

/** Takes a new session, or none after a sign-out. @param {Session | undefined} next */
export function setSession(next) {
  const signedIn = Boolean(session);
  session = next;
  offer(control("list-filter", HTMLSelectElement), "All policies", next?.policies ?? []);
  const names = [...new Set(next?.policies.flatMap((p) => p.keyed_by))].slice(0, maxSuggestions);
  byId("suggestions").replaceChildren(...names.map((name) => button(`${name}=`, "key", () => {
    search.value = `${search.value.trim()} ${name}=`.trim();
    search.focus();
  })));
  if (!signedIn || !next) route();
}

export function focusSearch() {
  if (byId("callers").hidden) {
    history.pushState(null, "", "#callers");
    route();
  }
  search.select();
  search.focus();
}

/** Unlike decodeURIComponent, this accepts a damaged link. @param {string} text */
const decode = (text) => new URLSearchParams(`key=${text.replace(/[+&]/g, encodeURIComponent)}`).get("key") ?? "";

/** Opens a caller's page, and then puts their printed key in the URL and the search field.
 * @param {string} key @param {Session} current @param {"pushState" | "replaceState"} record */
async function lookUp(key, current, record) {
  const typed = search.value;
  const printed = await openCaller(key, current);
  if (printed === undefined) return;
  if (search.value === typed) search.value = printed;
  if (location.hash !== callerHash(printed)) history[record](null, "", callerHash(printed));
}

function route() {
  const [, name = "", key = ""] = /^#(callers?|policies)(?:\/(.*))?$/.exec(location.hash) ?? [];
  const page = name === "caller" ? "callers" : name;
  byId("pages").hidden = !session;
  byId("dashboard").hidden = !session || page !== "";
  byId("callers").hidden = !session || page !== "callers";
  byId("policy-page").hidden = !session || page !== "policies";
  byId("lists").hidden = key !== "";
  for (const link of byId("pages").querySelectorAll("a")) link.ariaCurrent = link.hash.slice(1) === page ? "page" : null;
  for (const dialog of document.querySelectorAll("dialog")) dialog.close();
  show("outcome");
  search.value = "";
  closeCaller();
  if (!session) return;
  if (page === "policies") void showDocument(session);
  else if (key) void lookUp(decode(key), session, "replaceState");
  else if (page === "callers") showLists(session);
}

addEventListener("hashchange", route);
byId("search-form").addEventListener("submit", (event) => {
  event.preventDefault();
  byId("lists").hidden = true;
  show("outcome");
  if (session) void lookUp(search.value.trim(), session, "pushState");
});
byId("list-filter").addEventListener("change", () => session && showLists(session));
byId("list-refresh").addEventListener("click", () => session && showLists(session));
byId("pages").addEventListener("click", (event) => event.target instanceof HTMLAnchorElement && event.target.hash === location.hash && route());
