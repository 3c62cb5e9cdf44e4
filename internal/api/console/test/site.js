// Opens the site of `make docs` from disk, for the suite docs. It is here for the console's browser.
/* oxlint-disable no-await-in-loop */
import assert from "node:assert/strict";
import { pathToFileURL } from "node:url";
import { browser, faults, page } from "./page.js";

const site = pathToFileURL(process.argv[3]).href;
const answers = {
  "stay on Redis": "docs/faq",
  Redisson: "examples/clients/libraries",
  "find a leak": "docs/console",
  "backups S3": "docs/backup",
  "upgrade is stuck": "deploy/helm/index",
  "rotate the password": "deploy/aws/index",
  WAITAOF: "docs/durability",
};

try {
  page.on("request", (request) => !request.url().startsWith(site) && faults.push(request.url()));
  for (const [question, name] of Object.entries(answers)) {
    await page.goto(`${site}/index.html?search=${encodeURIComponent(question)}`);
    await page.locator(`#mdbook-searchresults li:nth-child(-n+3) a[href^="${name}.html"]`).first().waitFor();
  }
  for (const name of ["durability", "idempotency", "holds"]) {
    await page.goto(`${site}/docs/${name}.html`);
    await page.locator('.mermaid svg[aria-roledescription="sequence"]').waitFor();
    if (process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/site-${name}.png` });
  }
  await page.goto(`${site}/docs/gateways.html`);
  await page.getByRole("link", { name: "ingress-nginx.yaml" }).click();
  await page.locator("pre", { hasText: "auth-cache-key" }).waitFor();
  await page.goto(`${site}/index.html`);
  await page.locator(".mermaid svg.flowchart").waitFor();
  assert.deepEqual(faults, []);
} finally {
  await browser.close();
}
