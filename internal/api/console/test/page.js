// The browser, and what the steps of the test do with it. SCREENSHOTS names a directory for pictures.
/* oxlint-disable no-await-in-loop */
import assert from "node:assert/strict";
import axe from "axe-core";
import { chromium } from "playwright-core";

const [executablePath] = process.argv.slice(2);
export const browser = await chromium.launch({
  executablePath,
  args: ["--no-proxy-server", "--host-resolver-rules=MAP rebound.test 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"],
});
export const page = await browser.newPage({ viewport: { width: 1280, height: 800 } });
page.setDefaultTimeout(45000);
export const faults = [];
page.on("pageerror", (error) => faults.push(error));
page.on("console", (m) => m.type() === "error" && !m.text().startsWith("Failed to load resource") && faults.push(m.text()));

export const headers = { authorization: `Basic ${Buffer.from(":pässword").toString("base64")}` };

export async function api(node, path, body, method = "POST") {
  const response = await fetch(`${node}/v1/${path}`, { method, headers, body: method === "PUT" ? body : JSON.stringify(body) });
  assert.ok(response.ok || [402, 429].includes(response.status) || path.startsWith("check/") && response.status === 403, await response.text());
  return response.ok;
}

export const see = (selector, hasText) => page.locator(selector, { hasText }).first().waitFor();
export const click = (name) => page.getByRole("button", { name, exact: true }).click();

export async function press(...keys) {
  for (const key of keys) await page.keyboard.press(key);
}

async function checkOverflow(name) {
  if (process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/${name}.png`, fullPage: true, caret: "initial" });
  assert.ok(await page.evaluate(() => [...document.querySelectorAll("html, dialog, .scroll")].every((e) => e.scrollWidth <= e.clientWidth)), `${name} overflows`);
}

/** Checks accessibility, contrast and overflow. */
export async function inspect(name) {
  await checkOverflow(name);
  await page.evaluate(`if (!window.axe) { ${axe.source} }`);
  const { violations } = await page.evaluate(() => window.axe.run({ preload: false, runOnly: ["wcag2a", "wcag2aa"] }));
  assert.deepEqual(violations.map((v) => `${name}: ${v.id}: ${v.nodes[0].html}`), []);
}

export async function signIn(user, password) {
  await page.getByLabel("User", { exact: true }).fill(user);
  await page.getByLabel("Password").fill(password);
  await press("Enter");
}

/** Checks a state at desktop and phone width. */
export async function inspectBoth(name) {
  await inspect(name);
  await page.setViewportSize({ width: 360, height: 740 });
  await checkOverflow(`${name}-phone`);
  await page.setViewportSize({ width: 1280, height: 800 });
}

export const dialog = page.locator("#action");

export async function open(button, fields = {}) {
  await page.getByRole("button", { name: button }).click();
  for (const [label, value] of Object.entries(fields)) await dialog.getByLabel(label, { exact: true }).fill(value);
}

export async function confirm(outcome) {
  await page.click("#action-submit");
  await see("#outcome", outcome);
}

export async function act(button, fields, outcome) {
  await open(button, fields);
  await confirm(outcome);
}
