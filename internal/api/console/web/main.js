import { call, describe, login, Refusal, signIn, signOut } from "./api.js";
import { draw, repaint } from "./chart.js";
import { database, showDatabases } from "./database.js";
import { Timeline } from "./history.js";
import { refreshKeys } from "./keys.js";
import { openLookup, setPolicies } from "./lookup.js";
import { focusSearch, setSession } from "./pages.js";
import { render, showHealth } from "./panels.js";
import { byId, control, offer, show } from "./ui.js";

const refreshMS = 2000;
const filter = control("filter", HTMLSelectElement);
const range = control("range", HTMLSelectElement);
const theme = control("theme", HTMLSelectElement);
const password = control("password", HTMLInputElement);
const dashboard = byId("dashboard");
const timeline = new Timeline();

/** @type {Session | undefined} */
let session;
let paused = false;
let latest = 0; // only the latest refresh may draw, or schedule another

async function refresh() {
  const turn = ++latest;
  setPaused(false);
  try {
    const overview = await call("overview", { query: { policy: filter.value, db: database.value } });
    showDatabases(overview);
    if (session?.policy_version !== overview.policy_version) {
      session = await call("session");
      offer(filter, "All", session.policies);
      setPolicies(session.policies);
      setSession(session);
      byId("sign-out").title = `Signed in as ${session.user}`;
    }
    if (turn !== latest) return;
    setSignedIn(true);
    dashboard.classList.remove("stale");
    timeline.add(overview);
    draw(timeline.series(Number(range.value)));
    render(overview);
    void refreshKeys();
  } catch (error) {
    if (turn !== latest) return;
    const code = error instanceof Refusal ? error.code : "";
    if (code === "unauthorized" || code === "read_required") {
      askForLogin(login() ? describe(error) : "");
      return;
    }
    if (code === "unknown_policy") {
      filter.value = "";
    } else {
      dashboard.classList.add("stale");
      showHealth("Disconnected", "bad", `${describe(error)} The figures are out of date. Retrying…`);
    }
  }
  setTimeout(() => turn === latest && !document.hidden && refresh(), refreshMS);
}

/** @param {boolean} on */
function setPaused(on) {
  paused = on;
  show("pause", on ? "Resume" : "Pause");
  if (!on) return;
  latest++;
  showHealth("Paused", "");
}

/** @param {boolean} on */
function setSignedIn(on) {
  byId("pause").hidden = byId("open-search").hidden = !on;
  database.hidden = !on;
  byId("login").hidden = on;
  byId("sign-out").hidden = !login();
}

/** @param {string} reason */
function askForLogin(reason) {
  signOut();
  session = undefined;
  filter.value = "";
  setSession(undefined);
  setSignedIn(false);
  showHealth("Signed out", "");
  show("login-error", reason);
  (reason ? password : byId("user")).focus();
}

function applyTheme() {
  document.documentElement.style.colorScheme = theme.value;
  localStorage.setItem("limitd.theme", theme.value);
  repaint();
}

byId("login").addEventListener("submit", (event) => {
  event.preventDefault();
  signIn(control("user", HTMLInputElement).value, password.value);
  password.value = "";
  void refresh();
});
byId("sign-out").addEventListener("click", () => {
  signOut();
  location.reload();
});
byId("pause").addEventListener("click", () => (paused ? refresh() : setPaused(true)));
byId("open-search").addEventListener("click", focusSearch);
byId("open-lookup").addEventListener("click", () => openLookup());
filter.addEventListener("change", refresh);
database.addEventListener("change", refresh);
range.addEventListener("change", () => draw(timeline.series(Number(range.value))));
theme.addEventListener("change", applyTheme);
document.addEventListener("visibilitychange", () => !document.hidden && !paused && byId("login").hidden && refresh());
document.addEventListener("keydown", (event) => {
  const typing = event.target instanceof Element && event.target.matches("input, textarea");
  if (event.key !== "/" || event.ctrlKey || event.metaKey || !session || typing || document.querySelector("dialog[open]")) return;
  event.preventDefault();
  focusSearch();
});

theme.value = localStorage.getItem("limitd.theme") ?? theme.value;
applyTheme();
void refresh();
