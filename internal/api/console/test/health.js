// The steps in which a node is ready but its calls fail. The node has room for one ID.
/* oxlint-disable no-await-in-loop */
import assert from "node:assert/strict";
import { api, inspectBoth, page, see } from "./page.js";

const policies = `
[policy.strict]
rule = [{ name = "user", by = "user", limits = "100000/1h" }]
[policy.lenient]
on_error = "open"
rule = [{ name = "user", by = "user", limits = "fixed:100000/month", keep = "1d" }] # billed, so it needs its ID`;

const plain = () => ({ attributes: { user: "ann" } });

/** @param {string} node */
export function healthSteps(node) {
  let ids = 0;
  const check = (policy, body) => fetch(`${node}/v1/check/${policy}`, { method: "POST", body: JSON.stringify(body) }).then((r) => r.text());
  const withID = () => ({ ...plain(), id: `call-${ids++}` });

  /** Opens the page anew, so that it sees only these calls. */
  async function expectAfter({ good, bad, policy, body }, label, banner) {
    await page.goto(node);
    await see("#health", "Healthy");
    for (let i = 0; i < good; i++) await check("strict", plain());
    for (let i = 0; i < bad; i++) await check(policy, body());
    await see("#banner", banner);
    await see("#health", label);
  }

  return {
    async undecidedCalls() {
      await api(node, "policies/document", policies, "PUT");
      await api(node, "check/strict", withID());
      await expectAfter({ good: 5, bad: 15, policy: "strict", body: withID }, "Failing", "75.0% of recent calls were not decided (OOM)");
      await inspectBoth("failing");
      await expectAfter({ good: 19, bad: 1, policy: "strict", body: withID }, "Degraded", "5.0% of recent calls were not decided (OOM)");
    },

    async callsAnsweredByOnError() {
      await expectAfter({ good: 5, bad: 15, policy: "lenient", body: withID }, "Failing", "75.0% of recent calls were not decided (answered by on_error)");
    },

    async criticalZone() {
      const overview = /\/overview/;
      await page.route(overview, async (route) => route.fulfill({ json: { ...(await (await route.fetch()).json()), critical_zone: "<b>" } }));
      await page.goto(node);
      await see("#banner", "would lose its quorum with zone <b>.");
      await see("#health", "Degraded");
      await page.unrouteAll({ behavior: "wait" });
    },

    async shard() {
      const shard = { number: 0, serves: true };
      await page.route(/\/overview/, async (route) => route.fulfill({ json: { ...(await (await route.fetch()).json()), shard } }));
      await page.goto(node);
      await see("#shard", "Shard 0");
      await see("#health", "Healthy");
      shard.serves = false;
      await see("#health", "Blocked");
      await page.unrouteAll({ behavior: "wait" });
    },

    async election() {
      await page.goto(node);
      await see("#election", /^n1 became the leader \d+ (s|min) ago/);
      let leader = { id: "n2", age_ms: 20000 };
      await page.route(/\/overview/, async (route) => route.fulfill({ json: { ...(await (await route.fetch()).json()), leader } }));
      await page.goto(node);
      await see("#election", "n2 became the leader 20 s ago.");
      leader = undefined;
      await page.locator("#election").waitFor({ state: "hidden" });
      await page.unrouteAll({ behavior: "wait" });
    },

    async callsBeforeThePageOpened() {
      await check("strict", plain());
      await page.goto(node);
      await see("#command-period", /^Last \d+ s$/);
      await page.evaluate(() => {
        const now = performance.now.bind(performance);
        performance.now = () => now() + 40000;
      });
      await see("#command-period", /^Last [45]\d s$/);
      await see("#commands", /^No calls in the last [45]\d s/);
    },

    async earlierScripts() {
      await page.route(/\/overview/, async (route) => {
        const json = { ...(await (await route.fetch()).json()), allowed_per_second: 3, denied_per_second: 0 };
        json.nodes[0].history.commands[0] = 15;
        await route.fulfill({ json });
      });
      await page.goto(node);
      await see("#command-rate:visible", "0");
      assert.deepEqual(await page.locator("#allowed, #denied, #share").allTextContents(), ["3", "0", "0.0%"]);
      await page.unrouteAll({ behavior: "wait" });
    },

    async refusedCalls() {
      await expectAfter({ good: 5, bad: 15, policy: "deleted", body: plain }, "Failing", "75.0% of recent calls were refused (ERR)");
      await expectAfter({ good: 45, bad: 15, policy: "strict", body: () => ({}) }, "Degraded", "25.0% of recent calls were refused (ERR)");
    },
  };
}
