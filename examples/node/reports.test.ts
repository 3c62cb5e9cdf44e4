// Tests of reports.ts that pass half an hour and a month's end without waiting:
//   npm run setup
//   LIMITD_BIN=../../bin/limitd npm test
import assert from "node:assert/strict";
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { test, type TestContext } from "node:test";
import { fileURLToPath } from "node:url";
import { startLimitd } from "limitd/testing";
import { createApp } from "./reports.js";

async function start(t: TestContext) {
  const node = await startLimitd({ policy: fileURLToPath(new URL("../reports.toml", import.meta.url)) });
  const server = createApp(node.client).listen(0, "127.0.0.1");
  t.after(() => {
    server.close().closeAllConnections();
    return node.stop();
  });
  await once(server, "listening");
  async function post(path: string, fields: object): Promise<number> {
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}${path}`;
    const response = await fetch(url, { method: "POST", headers: { "Content-Type": "application/json" }, body: JSON.stringify({ user: "ann", ...fields }) });
    await response.text();
    return response.status;
  }
  return { node, post };
}

test("three wrong passwords lock a user out for 30 minutes", async (t) => {
  const { node, post } = await start(t);
  for (let i = 0; i < 3; i++) assert.equal(await post("/login", { password: "guess" }), 401);
  assert.equal(await post("/login", { password: "correct horse" }), 429);
  await node.advance(30 * 60_000 - 1);
  assert.equal(await post("/login", { password: "correct horse" }), 429);
  await node.advance(1);
  assert.equal(await post("/login", { password: "correct horse" }), 200);
});

test("the quota renews at the month's end, and an invalid report is free", async (t) => {
  const { node, post } = await start(t);
  assert.equal(await post("/reports", {}), 422);
  for (const status of [201, 201, 402]) assert.equal(await post("/reports", { title: "Sales" }), status);
  const today = await node.now();
  await node.advanceTo(new Date(Date.UTC(today.getUTCFullYear(), today.getUTCMonth() + 1) - 1));
  assert.equal(await post("/reports", { title: "Sales" }), 402);
  await node.advance(1);
  assert.equal(await post("/reports", { title: "Sales" }), 201);
});
