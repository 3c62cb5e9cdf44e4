// Steps on a cluster that has the policies of the manual's guides. sam has the group "support", and so has
// tess, but only for the policies login, otp and search.
/* oxlint-disable no-await-in-loop */
import assert from "node:assert/strict";
import { act, api, click, confirm, dialog, headers, inspectBoth, open, page, press, see, signIn } from "./page.js";

// Its comments and the order of its tables must survive the editor.
const more = `
# Doors
[policy.door]
attributes = { to = "email", token = "secret" } # typed
rule = [
  { name = "pair", by = ["user", "to"], missing = "skip", limits = "log:1/1h", block = "2h" },
  { name = "trial", by = "user", missing = "skip", limits = "log:1/1h", block = "1h", mode = "shadow" },
  { name = "mail", by = "to", missing = "skip", limits = "9/1h" },
  { name = "token", by = "token", missing = "skip", limits = "9/1h" },
  { name = "bots", by = "user", missing = "skip", when = { suspicion = "certain" }, limits = "0/1m" },
]

# The last word
[[policy.after.rule]]
name = "r"
limits = "1/1s"
# is a comment`;

async function search(text) {
  await page.fill("#search", text);
  await press("Enter");
}

async function become(user) {
  await Promise.all([page.waitForEvent("load"), click("Sign out")]);
  await signIn(user, "pässword");
  await see("#health", "Healthy");
}

export function guideSteps(node) {
  let holds = 0;
  const check = (policy, attributes, options = {}) => api(node, `check/${policy}`, { attributes, ...options });
  const attempt = (user) => check("login", { user, ip: "203.0.113.7", device: "new" }, { hold: `attempt-${++holds}`, ttl: "1m" });
  const stored = async () => (await (await fetch(`${node}/v1/policies/document`, { headers })).json()).document;

  return {
    async liftABlock() {
      for (let i = 0; i < 5; i++) {
        await attempt("admin");
        await api(node, `holds/attempt-${holds}/commit`, { outcome: "fail" });
      }
      assert.equal(await attempt("admin"), false);
      await page.goto(`${node}/#callers`);
      await signIn("sam", "pässword");
      await search("admin");
      await see("#verdict", /This caller is blocked by login \/ username .* ends on .*, in 30 min\./);
      assert.deepEqual(await page.locator("#caller h3:visible").allTextContents(), ["login / username"]);
      await inspectBoth("blocked");
      await act("Lift the block", {}, "was reset"); // two clicks
      await see("#verdict", "Nothing on this page denies this caller");
      assert.equal(await attempt("admin"), true);
    },

    async onePolicy() {
      const before = `${await stored()}${more}`;
      await api(node, "policies/document", before, "PUT");
      await become("");
      await page.getByRole("link", { name: "Policies" }).click();
      await page.selectOption("#part", "door");
      const door = await page.inputValue("#editor");
      assert.equal(door, more.slice(1, more.indexOf("\n# The last")));
      await page.fill("#editor", door.replace('"2h"', '"2 moons"'));
      assert.equal(await page.isDisabled("#part"), true);
      await click("Review changes");
      await see("#problems", "Line 5");
      await inspectBoth("one-policy");

      await page.fill("#editor", door.replace('"2h"', '"3h"'));
      await open("Review changes");
      await see(".diff ins", "3h");
      const theirs = before.replace("log:20/15m", "log:21/15m");
      await api(node, "policies/document", theirs, "PUT");
      await page.click("#action-submit");
      await see("#action-error", "version");
      await click("Cancel");
      await act("Review changes", {}, "Applied as version");
      assert.equal(await stored(), theirs.replace('"2h"', '"3h"'));
    },

    async searchForAPlainKey() {
      await api(node, "take", { key: "user:42", limit: "1/1h" });
      await press("/");
      await search("42");
      await click("user:42");
      await see("#key-list", /exhausted.*gcra 1h/);
      await page.getByRole("link", { name: "Callers" }).click();
    },

    async search() {
      await become("sam");
      await press("/");
      const eve = { user: "eve", to: "eve@example.com", token: "hunter2==" };
      assert.deepEqual([await check("door", eve), await check("door", eve)], [true, false]);
      await search("eve");
      await see("#matches .entry", "denied");
      assert.deepEqual(await page.locator("#matches .key").allTextContents(), ["to=eve@example.com user=eve", "user=eve"]);
      await inspectBoth("matches");
      await click("user=eve");
      await see("#verdict", "Nothing on this page denies"); // although the shadow rule has blocked her
      await see("#verdict", /door \/ bots has no allowance in 0\/1m\. It applies only to calls that meet/);
      assert.equal(await page.locator("#verdict .primary").count(), 0);
      await see("#caller .rule", "rule trial is in shadow mode");
      await search("Eve+1@example.com");
      await click("to=eve@example.com user=eve");
      await see("#verdict", "in 3 h");
      await act("Lift the block", {}, "was reset");
      assert.equal(await check("door", eve), true);

      await search("hunter2==");
      await see("#caller h2", "token=sha256:");
      await search("hunter3");
      await see("#matches", "No usage, ban or override");
      await inspectBoth("no-match");
      await click("Open as user");
      await see("#verdict", "Nothing");
      assert.doesNotMatch(await page.evaluate(() => window.navigation.entries().map((e) => e.url).join()), /hunter/);

      await check("otp", { phone: "01712345678", ip: "192.0.2.1" });
      await search("01712 345678");
      await see("#verdict", "must pause between calls under otp / recipient");
    },

    async billing() {
      const acme = { customer: "acme", since: "2026-01-15" };
      await check("api", { ...acme, plan: "pro" }, { cost: 5000 });
      const period = new Date(Date.now() - 70 * 864e5).toISOString().slice(0, 10);
      await api(node, "policies/api/adjust", { rule: "quota", attributes: acme, units: 321, id: "ticket-311", period, note: "not billed" });
      await search("acme");
      await see("#caller tr", /closed.*321/);
      await see("#caller .rule .entry", /adjustment \+321 units.*not billed/);
      await see("#verdict", "Nothing on this page denies"); // although the default tier would

      await check("api", { ...acme, plan: "pro" }, { cost: 95000 });
      await search("acme");
      await see("#verdict", /has used up fixed:100000\/month under api \/ quota\. The denial ends on 1[45] /);
      await inspectBoth("billing");
      await act("Add credits", { Units: "5" }, "Granted 5");
      await see("#verdict", "Nothing on this page denies");
      assert.equal(await check("api", { ...acme, plan: "pro" }), true);
    },

    async bans() {
      const address = () => Promise.all([check("search", { ip: "203.0.113.7" }), check("web", { ip: "203.0.113.7" }), attempt("bob")]);
      await search("203.0.113.7");
      await open("Ban ip=");
      await see("#action-effect", "denied under all policies");
      await inspectBoth("ban");
      await dialog.getByLabel("Under").selectOption("web");
      await see("#action-effect", "denied under web. Other policies are not affected");
      await confirm("is banned under web.");
      assert.deepEqual(await address(), [true, false, true]);
      await act("Lift the ban", {}, "ban was removed");
      await see("#verdict", "Nothing");
      await act("Ban ip=", {}, "is banned under all policies");
      assert.deepEqual(await address(), [false, false, false]);
      await act("Lift the ban", {}, "ban was removed");

      await search("to=Bob+1@example.com");
      await act("Ban to=", {}, "is banned under all policies");
      assert.equal(await check("door", { to: "bob+2@Example.com" }), false);
      await search("user=Mallory"); // lower in login, text in search
      await act("Ban user=", {}, "is banned under all policies");
      assert.deepEqual([await attempt("MALLORY"), await check("search", { user: "Mallory" })], [false, false]);

      await become("tess");
      await see("#verdict", "Your user may not lift this ban");
      await search("203.0.113.7");
      await open("Ban ip=");
      await see("#action-effect", "denied under login, otp and search. Other");
      let bans = 0;
      await page.route(/\/v1\/bans\?/, (route) => (++bans === 2 ? route.abort() : route.continue()), { times: 2 });
      await page.click("#action-submit");
      await see("#action-error", /banned under login\. The ban under otp was not confirmed: .* not tried under search/);
      assert.deepEqual(await address(), [true, true, false]);
      await confirm("is banned under login, otp and search");
      assert.deepEqual(await address(), [false, true, false]);
      await see("#verdict", "is banned under otp");
      await inspectBoth("banned");
    },
  };
}
