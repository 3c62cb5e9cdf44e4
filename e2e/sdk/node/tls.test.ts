// Against a node that requires TLS, a client certificate and a password. testNodeTLS in e2e/sdk/node_test.go starts it.
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Limitd, type Options } from "limitd";

const { ADDR = "", HTTP = "", DIR = "", NODE_PID = "" } = process.env;
const [ca, cert, key] = ["ca.crt", "app.crt", "app.key"].map((name) => readFileSync(`${DIR}/${name}`));
const client = (options: Options) => new Limitd({ password: "first", timeoutMs: 50_000, fallback: "open", fallbackTimeoutMs: 50_000, ...options });
const take = (limitd: Limitd) => limitd.take("k", "1000000/1s");

test("certificates that match admit, also behind a node that has none", async () => {
  assert.equal((await take(client({ addrs: [ADDR], tls: { ca, cert, key } }))).reason, "ok");
  assert.equal((await take(client({ addrs: [ADDR.replace("127.0.0.1", "localhost"), ADDR], tls: { ca, cert, key } }))).reason, "ok");
});

test("a fallback hides no fault of TLS", async () => {
  for (const options of [
    { addrs: [ADDR] }, { addrs: [ADDR], tls: true }, { addrs: [ADDR], tls: { ca } }, { addrs: [ADDR], tls: { ca, cert, key, servername: "other" } },
    { urls: [`http://${HTTP}`] }, { urls: [`https://${HTTP}`] },
  ]) {
    const limitd = client(options);
    for (let i = 0; i < 2; i++) await assert.rejects(take(limitd), { code: "tls" }, JSON.stringify(Object.keys(options.tls ?? options)));
  }
  await assert.rejects(take(client({ urls: [`http://${ADDR}`] })), { code: "unexpected_response" });
});

test("a refused login is remembered until the password works", { timeout: 50_000 }, async () => {
  const limitd = client({ addrs: [ADDR], tls: { ca, cert, key }, password: "second" });
  const refusal = await take(limitd).catch((error) => error);
  assert.equal(refusal.code, "unauthorized");
  writeFileSync(`${DIR}/passwords`, "first\nsecond\n");
  process.kill(Number(NODE_PID), "SIGHUP");
  let answer = refusal;
  while (answer === refusal) answer = await sleep(20).then(() => take(limitd)).catch((error) => error);
  assert.equal(answer.reason, "ok");
});
