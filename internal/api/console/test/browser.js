// Drives the console in Chromium, for TestConsoleInChromium in e2e. That test owns the nodes and
// reads "kill N" and "start N" from standard output. SCREENSHOTS names a directory for pictures.
/* oxlint-disable no-await-in-loop */
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import axe from "axe-core";
import { chromium } from "playwright-core";

const [executablePath, locked, ...nodes] = process.argv.slice(2);
const browser = await chromium.launch({
  executablePath,
  args: ["--no-proxy-server", "--host-resolver-rules=MAP rebound.test 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"],
});
const page = await browser.newPage({ viewport: { width: 1280, height: 800 } });
page.setDefaultTimeout(45000);
const faults = [];
page.on("pageerror", (error) => faults.push(error));
page.on("console", (m) => m.type() === "error" && !m.text().startsWith("Failed to load resource") && faults.push(m.text()));

const policies = `
[policy.shop]
attributes = { ip = "ip", token = "secret" }
rule = [
  { name = "user", by = "user", missing = "skip", limits = "log:1/1h" },
  { name = "address", by = "ip", missing = "skip", limits = "log:1/1h" },
  { name = "subnet", by = "ip.net", missing = "skip", limits = "0/1h", mode = "shadow" },
  { name = "token", by = "token", missing = "skip", limits = "log:1/1h" },
  { name = "spend", budget = "mail", limits = "log:100/1h" },
]
[[policy.private.rule]]
name = "all"
limits = "0/1h"`;
const markup = "<img/src=x/onerror=alert(1)>";
const awkward = `"line\nbreak\u202e${"w".repeat(300)}`;

async function api(node, path, body, method = "POST") {
  const headers = { authorization: `Basic ${Buffer.from(":pässword").toString("base64")}` };
  const response = await fetch(`${node}/v1/${path}`, { method, headers, body: method === "PUT" ? body : JSON.stringify(body) });
  assert.ok(response.ok || response.status === 429, await response.text());
  return response.ok;
}
const take = (node, key) => api(node, "take", { key, limit: "log:1/1h" });
const check = (node, attributes) => api(node, "check/shop", { attributes });
const see = (selector, hasText) => page.locator(selector, { hasText }).first().waitFor();
const click = (name) => page.getByRole("button", { name, exact: true }).click();
const background = () => page.evaluate(() => getComputedStyle(document.body).backgroundColor);

async function press(...keys) {
  for (const key of keys) await page.keyboard.press(key);
}

/** Checks accessibility, contrast and overflow. */
async function inspect(name) {
  if (process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/${name}.png`, caret: "initial" });
  await page.evaluate(`if (!window.axe) { ${axe.source} }`);
  const { violations } = await page.evaluate(() => window.axe.run({ preload: false, runOnly: ["wcag2a", "wcag2aa"] }));
  assert.deepEqual(violations.map((v) => `${name}: ${v.id}: ${v.nodes[0].html}`), []);
  assert.ok(await page.evaluate(() => [...document.querySelectorAll("html, dialog, .scroll")].every((e) => e.scrollWidth <= e.clientWidth)), `${name} overflows`);
}

async function signIn(user, password) {
  await page.getByLabel("User", { exact: true }).fill(user);
  await page.getByLabel("Password").fill(password);
  await press("Enter");
}

const steps = {
  async login() {
    await api(locked, "policies/document", policies, "PUT");
    await api(locked, "check/private", {});
    for (let i = 0; i < 2; i++) await Promise.all([check(locked, { user: "ann" }), take(locked, "private-key")]);
    await page.goto(locked);
    await signIn("", "wrong");
    await see("#login-error", "Wrong user name");
    await inspect("login");
    await signIn("app", "pässword");
    await see("#login-error", '"read"');
    await signIn("viewer", "pässword");
    await click("user=ann");
    await see("#result", "may not reset");
    assert.doesNotMatch(await page.content(), /private/);
    const forced = `import("./console/api.js").then((api) => api.call("reset", { body: { policy: "shop", attributes: { user: "ann" } } })).catch((e) => e.code)`;
    assert.equal(await page.evaluate(forced), "forbidden");
    await page.reload();
    await click("Sign out");
    await signIn("", "pässword");
    await see("#keys", "private-key");
  },

  async empty() {
    await page.goto(nodes[0]);
    await see("#health", "Healthy");
    await see("#reading", "No calls");
    await see("#policies", "No policies yet");
    await inspect("empty");
  },

  async figures() {
    await api(nodes[0], "policies/document", policies, "PUT");
    for (const node of nodes) {
      for (const attributes of [{ user: markup }, { ip: "2001:db8::1" }, { token: "hunter2" }]) await check(node, attributes);
      await take(node, awkward);
    }
    await see("#reading", /^4 allowed and 8 denied/);
    assert.deepEqual((await page.locator("#policies td").allTextContents()).slice(0, 8), ["shop", "9", "6", "66.7%", "address", "", "2", "22.2%"]);
    await see("#budgets", "97 of 100 left");
    await see("#shadow", "shop / subnet");
    await page.getByRole("button", { name: "token=sha256:" }).click();
    await see("#result", "Limited by rule token");
    await click("Close");
    await see("button.key", "ip.net=2001:db8::/48");
    assert.equal(await page.locator("main img").count(), 0);
    await page.selectOption("#filter", "private");
    await see("#keys", "Nobody was denied");
    await page.selectOption("#filter", "");
    await see("#keys", markup);
  },

  async appearance() {
    await click("Pause");
    await inspect("light");
    const light = await background();
    await page.emulateMedia({ colorScheme: "dark" });
    assert.notEqual(await background(), light);
    await page.setViewportSize({ width: 360, height: 740 });
    await inspect("dark-phone");
    await click("ip=2001:db8::/64");
    await see("#result", "Limited by rule address");
    await inspect("dark-phone-lookup");
    await click("Close");
    await page.setViewportSize({ width: 1280, height: 800 });
    await page.selectOption("#theme", "light");
    assert.equal(await background(), light);
    await click("Resume");
  },

  async otherSites() {
    const site = createServer((_, res) => res.setHeader("Content-Type", "text/html").end(`<iframe src="${nodes[0]}"></iframe>`)).listen(0, "127.0.0.1");
    await once(site.unref(), "listening");
    const other = await browser.newPage();
    await other.goto(`http://127.0.0.1:${site.address().port}`);
    assert.equal(await other.frames()[1].locator("#dashboard").count(), 0);
    const request = { method: "POST", mode: "no-cors", body: JSON.stringify({ key: awkward }) };
    await other.evaluate(([url, init]) => fetch(url, init).catch(() => {}), [`${nodes[0]}/console/api/reset`, request]);
    assert.equal(await take(nodes[0], awkward), false);
    assert.equal((await other.goto(`${nodes[0].replace("127.0.0.1", "rebound.test")}/console/api/overview`)).status(), 403);
    await other.close();
  },

  async keyboardLookupAndReset() {
    await page.getByRole("button", { name: markup }).focus();
    await check(nodes[0], { user: markup });
    await see("#reading", /^4 allowed and 10 denied/); // focus survives the refresh
    await press("Enter");
    await see("#result", "Limited by rule user");
    await press("Tab", "Tab", "Tab", "Tab", "Tab", "Enter");
    await see("#confirm", markup);
    await press("Enter"); // the default is Cancel
    assert.equal(await check(nodes[0], { user: markup }), false);
    await see("#result button:focus", "Reset");
    await press("Enter", "Tab", "Enter");
    await see("#result", "Not limited");
    assert.equal(await check(nodes[0], { user: markup }), true);
    await press("Escape");
    await see("button:focus", markup);

    await press("/");
    await page.getByLabel("ip", { exact: true }).fill(markup);
    await press("Enter");
    await see("#result .bad", "is not an IP address"); // without the value, which may be a misplaced secret
    assert.doesNotMatch(await page.locator("#result .bad").innerText(), /onerror/);
    await press("Escape");

    await page.getByRole("button", { name: String.raw`"\"line\nbreak\u202ew` }).click();
    await see("#result", "1 used");
    await click("Reset key");
    await inspect("confirm");
    await click("Reset");
    await see("#result", "no usage");
    assert.equal(await take(nodes[0], awkward), true);
    await click("Close");
  },

  async failures() {
    await see("#reading", /^6 allowed and 11 denied/);
    console.log("kill 2");
    await see("#health", "Degraded");
    await see("#nodes", "unreachable");
    await see("#reading", /^6 allowed and 11 denied/);
    console.log("start 2");
    await see("#health", "Healthy");
    while (!(await fetch(`${nodes[2]}/readyz`).catch(() => null))?.ok) await page.waitForTimeout(100);
    await take(nodes[2], "after the restart");
    await see("#reading", /^7 allowed and 11 denied/);
    console.log("kill 1\nkill 2");
    await see("#health", "No quorum");
    await inspect("no-quorum");
    console.log("kill 0");
    await see("#health", "Disconnected");
    console.log("start 0");
    await see("#health", "No quorum");
    await see("#reading", /^7 allowed and 11 denied/);
  },
};

try {
  for (const [name, step] of Object.entries(steps)) {
    console.error(name);
    await step();
    assert.deepEqual(faults, []);
  }
} catch (error) {
  console.error(faults, await page.innerText("body"));
  throw error;
} finally {
  await browser.close();
}
