// Shows the page that the URL's fragment names. A fragment is never sent to a server.
import { call, describe } from "./api.js";
import { closeCaller, openCaller } from "./caller.js";
import { showDocument } from "./document.js";
import { callerHash } from "./entries.js";
import { closeKeys, showKeys } from "./keys.js";
import { showLists } from "./lists.js";
import { closeMemory, showMemory } from "./memory.js";
import { gaps, isBare, keyOf, plainKeys, quoted, results } from "./search.js";
import { button, byId, control, el, notice, offer, show } from "./ui.js";

const search = control("search", HTMLInputElement);
const maxSuggestions = 16;

/** @type {Session | undefined} */
let session;
let searches = 0; // replies to earlier searches are dropped

/** Takes a new session, or none after a sign-out. @param {Session | undefined} next */
export function setSession(next) {
  const signedIn = Boolean(session);
  session = next;
  byId("callers-link").hidden = !next?.policies.length;
  offer(control("list-filter", HTMLSelectElement), "All policies", next?.policies ?? []);
  const names = [...new Set(next?.policies.flatMap((p) => p.keyed_by))].slice(0, maxSuggestions);
  byId("suggestions").replaceChildren(...names.map((name) => button(`${name}=`, "key", () => {
    search.value = `${search.value.trim()} ${name}=`.trim();
    search.focus();
  })));
  if (!signedIn || !next) route();
}

/** Goes to the search for callers or, where plain keys are the subject, to that for keys. */
export function focusSearch() {
  const forKeys = !session?.policies.length || ["#keys", "#memory"].includes(location.hash);
  const field = forKeys ? control("key-search", HTMLInputElement) : search;
  if (!field.checkVisibility()) {
    history.pushState(null, "", forKeys ? "#keys" : "#callers");
    route();
  }
  field.select();
  field.focus();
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

/** Empties the place of a search's results and of a caller's page. */
function clear() {
  searches++;
  byId("matches").replaceChildren();
  show("outcome");
  closeCaller();
}

/** Tries a value under each attribute, and opens the caller if there is only one. @param {string} value @param {Session} current */
async function searchFor(value, current) {
  const turn = searches;
  const place = byId("matches");
  /** A value that nothing is stored under may be a secret, so its page gets no URL. @param {string} key @param {boolean} linkable */
  const open = (key, linkable) => {
    place.replaceChildren();
    void (linkable ? lookUp(key, current, "pushState") : openCaller(key, current));
  };
  if (location.hash !== "#callers") history.pushState(null, "", "#callers");
  place.replaceChildren(el("p", "empty", "Searching…"));
  try {
    const [found, plain] = await Promise.all([call("search", { body: { value } }), plainKeys(value)]);
    if (turn !== searches) return;
    const [only, second] = found.matches;
    const single = only && !second;
    if (single) open(keyOf(only, value), true);
    place.replaceChildren(...[plain, ...(single ? gaps(found) : results(found, value, open))].filter(Boolean));
  } catch (error) {
    if (turn === searches) place.replaceChildren(notice("bad", describe(error)));
  }
}

function route() {
  const [, name = "", key = ""] = /^#(callers?|policies|keys|memory)(?:\/(.*))?$/.exec(location.hash) ?? [];
  const page = name === "caller" ? "callers" : name;
  byId("pages").hidden = !session;
  byId("dashboard").hidden = !session || page !== "";
  byId("callers").hidden = !session || page !== "callers";
  byId("policy-page").hidden = !session || page !== "policies";
  byId("key-page").hidden = !session || page !== "keys";
  byId("memory-page").hidden = !session || page !== "memory";
  byId("lists").hidden = key !== "";
  for (const link of byId("pages").querySelectorAll("a")) link.ariaCurrent = link.hash.slice(1) === page ? "page" : null;
  for (const dialog of document.querySelectorAll("dialog")) dialog.close();
  search.value = "";
  clear();
  closeMemory();
  if (byId("key-page").hidden) closeKeys();
  if (!session) return;
  if (page === "policies") void showDocument(session);
  else if (page === "keys") showKeys(session);
  else if (page === "memory") showMemory();
  else if (key) void lookUp(decode(key), session, "replaceState");
  else if (page === "callers") showLists(session);
}

addEventListener("hashchange", route);
byId("search-form").addEventListener("submit", (event) => {
  event.preventDefault();
  byId("lists").hidden = true;
  clear();
  const text = search.value.trim();
  if (session) void (isBare(text, session) ? searchFor(quoted(text), session) : lookUp(text, session, "pushState"));
});
byId("list-filter").addEventListener("change", () => session && showLists(session));
byId("list-refresh").addEventListener("click", () => session && showLists(session));
byId("pages").addEventListener("click", (event) => event.target instanceof HTMLAnchorElement && event.target.hash === location.hash && route());
