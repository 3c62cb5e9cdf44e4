// Follows console.md for a Redis library, for TestConsoleShowsALibrary in e2e/frontend.
import assert from "node:assert/strict";
import { act, browser, click, faults, inspectBoth, page, press, see } from "./page.js";

const limited = "LIMITS:LIMITER/203.0.113.7/index/5/1/hour";
const go = (name) => page.getByRole("link", { name, exact: true }).click();

async function overview() {
  await page.goto(process.argv[3]);
  await see("#command-rate", /^[1-9]/);
  await see("#commands", /evalsha[1-9].*ms/);
  await see("#latency", /ms/);
  await see("#scripts", "incrby");
  await see("#busiest tbody tr:first-child", limited);
  assert.deepEqual(await page.locator("#dashboard h2:visible").allTextContents(), ["Nodes", "Busiest keys", "Scripts by time", "Commands", "Stored keys"]);
  assert.equal(await page.isVisible("#allowed"), false);
  await see("#library-note:visible", "cannot know");
  await inspectBoth("library");
}

async function reset() {
  await go("Show values");
  await see("#key-list .entry:first-child", limited);
  assert.ok(Number(await page.innerText("#key-list .value")) > 5);
  await inspectBoth("busiest");
  await press("/");
  await page.keyboard.type("113.7\n");
  await see("#key-count", "2 keys listed from DB 2");
  assert.doesNotMatch(page.url(), /113/);
  await act(`Delete ${limited}`, {}, "The key was deleted");
  const value = await page.innerText("#key-list .entry:first-child .value");
  await see("#key-list .entry:first-child .value", new RegExp(`^(?!${value}$)\\d+$`)); // the page follows the client's further calls
}

async function leak() {
  await go("Memory");
  await see("#memory-sum", "in DB 2; 251 keys without a TTL");
  await inspectBoth("memory");
  await click("app:");
  await see("#prefixes tbody tr:first-child", /^app:seen:.*250 keys.*250 keys$/);
  await page.locator("#prefixes td:last-child button").click();
  await click("Search further");
  await see("#key-count", /^2\d\d keys/);
  assert.doesNotMatch(await page.innerText("#key-list"), /code/);
}

async function binary() {
  await go("Memory");
  await page.locator("#prefixes tr", { hasText: "<img" }).getByRole("button", { name: "1 key" }).first().click();
  await see("#key-list .value", String.raw`"<img src=y>" = "\x1b`);
  assert.equal(await page.locator("main img").count(), 0);
  await inspectBoth("binary");
  await act(/^Delete /, {}, "The key was deleted");
  await see("#key-list", "gone");
}

// One decision of limitd's own does not make the library's decisions known.
async function mixed() {
  const reply = await page.request.post(`${process.argv[3]}/v1/take`, { data: { key: "own", limit: "5/1h" } });
  assert.equal(reply.status(), 200);
  await page.goto(process.argv[3]);
  await see("#share:visible", "unknown");
  await see("#denied:visible", "unknown");
  await see("#allowed:visible", /^(unknown|≥)/);
}

try {
  await overview();
  await reset();
  await leak();
  await binary();
  await mixed();
  assert.deepEqual(faults, []);
} catch (error) {
  console.error(faults, await page.innerText("body"));
  throw error;
} finally {
  await browser.close();
}
