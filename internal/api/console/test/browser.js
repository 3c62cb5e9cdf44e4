// Drives the console in Chromium, for TestConsoleInChromium in e2e/frontend. That test owns the nodes and
// reads "kill N" and "start N" from standard output.
/* oxlint-disable no-await-in-loop */
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { guideSteps } from "./guides.js";
import { healthSteps } from "./health.js";
import { act, api, browser, click, confirm, dialog, faults, inspect, inspectBoth, open, page, press, see, signIn } from "./page.js";

const [full, guides, locked, ...nodes] = process.argv.slice(3);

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
const billing = `${policies}
[policy.api]
attributes = { token = "secret" }
rule = [
  { name = "quota", by = "token", limits = "fixed:100/year", reason = "quota", notify = [80] },
  { name = "jobs", by = "token", limits = ["1000/1h", "concurrent:1"] },
]
[policy.login]
rule = [{ name = "attempts", by = "user", limits = "log:1/1h", block = "1h" }]
`;
const markup = "<img/src=x/onerror=alert(1)>";
const awkward = `"line\nbreak\u202e${"w".repeat(300)}`;

const take = (node, key) => api(node, "take", { key, limit: "log:1/1h" });
const check = (node, attributes) => api(node, "check/shop", { attributes });
const background = () => page.evaluate(() => getComputedStyle(document.body).backgroundColor);
const reserve = (hold, cost) => api(locked, "check/api", { attributes: { token: "hunter2" }, hold, ttl: "1h", cost });
let calls = 0;

async function paid(cost = 1) {
  const hold = `call-${calls++}`;
  return (await reserve(hold, cost)) && api(locked, `holds/${hold}/commit`, {});
}

const steps = {
  ...healthSteps(full),

  async login() {
    await api(locked, "policies/document", policies, "PUT");
    await api(locked, "check/private", {});
    for (let i = 0; i < 2; i++) await Promise.all([check(locked, { user: "ann" }), take(locked, "private-key")]);
    await page.goto(locked);
    await signIn("", "wrong");
    await see("#login-error", "Wrong user name");
    await inspectBoth("login");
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

  async document() {
    await page.getByRole("link", { name: "Policies" }).click();
    await see("#document-version", "Version 1");
    await page.fill("#editor", billing.replace("fixed:100/year", "fixed:100/moon"));
    await click("Review changes");
    const line = String(billing.split("\n").findIndex((text) => text.includes("100/year")) + 1);
    await see("#problems", `Line ${line}`);
    assert.equal(await page.innerText("#gutter mark"), line);
    await inspectBoth("editor");

    await page.fill("#editor", billing);
    await open("Review changes", { Message: markup });
    await see(".diff ins", "[policy.api]");
    assert.equal(await page.locator(".diff del").count(), 0);
    await api(locked, "policies/document", `${policies}\n[[policy.late.rule]]\nname = "r"\nlimits = "1/1s"`, "PUT");
    await page.click("#action-submit");
    await see("#action-error", "version"); // somebody else came first
    await click("Cancel");
    await open("Review changes", { Message: markup });
    await see("#action .warn", "undoes the changes");
    await see("#action .warn", "This would remove the policy late");
    await inspectBoth("diff");
    await confirm("Applied as version 3");
    await see("#outcome .warn", "This removed the policy late");
    await see("#versions q", markup);

    await api(locked, "policies/api/credits", { rule: "quota", attributes: { token: "other" }, units: 7, ttl: "forever" });
    await open("Roll back to version 1");
    await see("#action .warn", "This would strand 7 credits of 1 caller");
    await confirm("Rolled back as version 4");
    await see("#outcome .warn", "This stranded 7 credits of 1 caller");
    await see("#document-version", "Version 4");
    assert.equal(await page.inputValue("#editor"), policies);
    await act("Roll back to version 3", {}, "Rolled back as version 5");
  },

  async support() {
    await paid(84);
    await reserve("leaked", 1);
    for (let i = 0; i < 2; i++) await api(locked, "check/login", { attributes: { user: markup } });
    await click("Sign out");
    await signIn("sam", "pässword");
    await see("#document-access", 'needs the group "policy"');
    await click("Compare to version 1");
    await see("#comparison del", "[policy.api]");
    assert.equal(await page.getByRole("button", { name: /Review|Roll back/ }).count(), 0);
    assert.equal(await page.isEditable("#editor"), false);

    await press("/");
    await see("#nearly", "85 of 100 used");
    await see("#events", "threshold");
    await inspectBoth("lists");
    await page.locator("#blocked a", { hasText: markup }).click();
    await see("#verdict", "is blocked by login / attempts");
    await act("Reset login / attempts", {}, "was reset");
    assert.equal(await api(locked, "check/login", { attributes: { user: markup } }), true);

    await page.fill("#search", "token=hunter2");
    await press("Enter");
    await see("#caller", "shop / token");
    const link = await page.getByLabel("Link for a ticket").inputValue();
    assert.equal(link, page.url());
    assert.doesNotMatch(link + await page.content() + await page.inputValue("#search"), /hunter2/);
    await page.goto("about:blank");
    await page.goto(link);
    assert.equal(await paid(), false);
    await see("#verdict", "has filled concurrent:1 under api / jobs with calls in progress");
    await act("Cancel hold leaked", {}, "hold was cancelled");
    assert.equal(await paid(15), true);
    assert.equal(await paid(), false);

    await open("Credit api / quota", { Units: "50", Note: markup });
    await inspectBoth("credit");
    await page.route(/\/credits\?/, (route) => route.fetch().then(() => route.abort()), { times: 1 }); // the reply is lost
    await page.click("#action-submit");
    await see("#action-error", "not confirmed");
    await confirm("already granted 50");
    await see("#caller", "100 of 150 used");
    assert.equal(await paid(), true);

    await open("Override api / jobs", { Limits: "fast" });
    await page.click("#action-submit");
    await see("#action-error", "is not written like");
    await dialog.getByLabel("Limits").fill("5000/1h");
    await confirm("drops concurrent:1");

    await open(/^Ban token=/, { Note: "Ticket 4711" });
    await click("Cancel");
    assert.equal(await paid(), true);
    await open(/^Ban token=/, { Note: "Ticket 4711" });
    await confirm("is banned under all policies");
    assert.deepEqual([await paid(), await check(locked, { token: "hunter2" })], [false, false]);
    await see("#verdict", "is banned under all policies");
    await see("#caller .rule q", markup);
    assert.equal(await page.locator("main img").count(), 0);
    await inspectBoth("caller");

    await act("Lift the ban", {}, "ban was removed");
    assert.equal(await paid(), true);
    await act("Delete override of api / jobs", {}, "override was deleted");
    await act("Revoke", {}, "Revoked 47 credits");
    assert.equal(await paid(), false);
    await see("#caller .entry", /credit-revoke.*by sam/);

    await click("Sign out");
    await signIn("viewer", "pässword");
    await see("#caller", "may only look");
    assert.deepEqual(await page.locator("#caller h3, #caller button").allTextContents(), ["Copy", "shop / token"]);
    await page.getByRole("link", { name: "Overview" }).click();
    assert.equal(await page.locator("#keys tr", { hasText: "shop · banned" }).locator("a").evaluate((a) => a.href), link);
  },

  ...guideSteps(guides),

  async empty() {
    await page.goto(nodes[0]);
    await see("#health", "Healthy");
    await see("#reading", "No calls");
    assert.deepEqual(await page.locator("#dashboard h2:visible").allTextContents(), ["Nodes", "Webhooks"]);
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
    await see("#latency", /≤[\d.,]+ ms/);
    assert.equal(await page.locator("#nodes tr", { hasText: /Memory [1-9].*Disk [1-9].*iB free/ }).count(), 3);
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

  async webhooks() {
    const follower = await browser.newPage();
    await follower.goto(nodes[1]);
    await follower.locator("#webhooks tr", { hasText: /billing up to date[1-9]/ }).waitFor();
    await follower.locator("#webhooks tr", { hasText: /crm \d+ s behind0[1-9]/ }).waitFor();
    await follower.close();
  },

  async appearance() {
    await click("Pause");
    await inspectBoth("light");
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
    await inspect("confirm");
    await press("Enter"); // the default is Cancel
    assert.equal(await check(nodes[0], { user: markup }), false);
    await see("#result button:focus", "Reset");
    await press("Enter", "Tab", "Enter");
    await see("#result", "Not limited");
    assert.equal(await check(nodes[0], { user: markup }), true);
    await press("Escape");
    await see("button:focus", markup);

    await press("/");
    await page.click("#open-lookup");
    await page.getByLabel("ip", { exact: true }).fill(markup);
    await press("Enter");
    await see("#result .bad", "is not an IP address"); // without the value, which may be a misplaced secret
    assert.doesNotMatch(await page.locator("#result .bad").innerText(), /onerror/);
    await press("Escape");
    await page.getByRole("link", { name: "Overview" }).click();

    await page.locator("#keys").getByRole("button", { name: String.raw`"\"line\nbreak\u202ew` }).click();
    await see("#key-list", /denied since.*0 of 1 left/);
    await act(/^Delete /, {}, "The key was deleted");
    await see("#key-list", "gone");
    await page.getByRole("link", { name: "Overview" }).click();
    assert.equal(await take(nodes[0], awkward), true);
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
    await see("#share", "Not deciding");
    await assert.rejects(take(nodes[0], "without a quorum"));
    await see("#errors.alarm", /[1-9]/);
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
    const began = Date.now();
    await step();
    console.error(name, `${Date.now() - began} ms`);
    assert.deepEqual(faults, []);
  }
} catch (error) {
  console.error(faults, await page.innerText("body"));
  throw error;
} finally {
  await browser.close();
}
