// onRefusal, async options and the code of examples/login-recipes.md, against a node of the program in LIMITD_BIN.
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { createServer, type RequestListener } from "node:http";
import type { AddressInfo } from "node:net";
import { after, test, type TestContext } from "node:test";
import express, { type ErrorRequestHandler } from "express";
import { type Context, Hono } from "hono";
import type { Call, Refusal } from "limitd";
import { startLimitd } from "limitd/testing";

const node = await startLimitd({ policy: `${process.env.CHECKOUT}/examples/policies/01-login.toml` });
after(() => node.stop());
const limitd = node.connect({ timeoutMs: 50_000, attemptTimeoutMs: 50_000, onError() {} });

async function listen(t: TestContext, listener: RequestListener): Promise<string> {
  const server = createServer(listener);
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

async function spent(): Promise<Call> {
  const call = { key: crypto.randomUUID(), limit: "log:1/1h" };
  await limitd.take(call.key, call.limit);
  return call;
}

const serverError = () => new Response(null, { status: 500 });
const onError: ErrorRequestHandler = (_error, _req, res, _next) => res.sendStatus(500);
const served = () => new Response("served");

/** Each sends one request through a middleware, whose handler answers 200. */
const visits: Record<string, (t: TestContext, call: Call, options: object) => Promise<Response>> = {
  async express(t, call, options) {
    const app = express().get("/", limitd.express(() => call, options)).get("/", (_req, res) => res.send("served")).use(onError);
    return fetch(await listen(t, app));
  },
  async hono(_t, call, options) {
    return new Hono().onError(serverError).use(limitd.hono(() => call, options)).get("/", served).request("/");
  },
  protect: (_t, call, options) => limitd.protect(() => call, served, options)(new Request("http://127.0.0.1/")).catch(serverError),
};

const html = (refusal: Refusal) => `wait ${refusal.retryAfterMs}`;
const pages: Record<string, (...args: never[]) => unknown> = {
  express: (_req: express.Request, res: express.Response, refusal: Refusal) => res.send(html(refusal)),
  hono: (c: Context, refusal: Refusal) => c.html(html(refusal)),
  protect: (_request: Request, refusal: Refusal) => new Response(html(refusal), { status: refusal.status, headers: { "Content-Type": "text/html" } }),
};

for (const [name, visit] of Object.entries(visits)) {
  test(`${name}: the application answers a refusal`, async (t) => {
    for (const onRefusal of [pages[name], async (...args: never[]) => pages[name](...args)]) {
      const response = await visit(t, await spent(), { onRefusal });
      assert.deepEqual([response.status, await response.text()], [429, "wait 3600000"]);
      assert.match(response.headers.get("Content-Type") ?? "", /^text\/html/);
      assert.deepEqual(["Retry-After", "RateLimit-Remaining", "Cache-Control"].map((header) => response.headers.get(header)), ["3600", "0", "no-store"]);
    }
    const unchecked = await visit(t, { policy: "absent", attributes: {} }, { onRefusal: pages[name] });
    assert.deepEqual([unchecked.status, await unchecked.text()], [503, "wait 1000"]);
  });

  test(`${name}: a faulty onRefusal admits nothing`, async (t) => {
    const wrongKind = () => (name === "express" ? served() : "a page");
    const faulty = [() => assert.fail("broken"), () => Promise.reject(new Error("broken")), wrongKind];
    if (name === "express") faulty.push(() => Promise.reject(), () => Promise.reject("route"));
    for (const onRefusal of faulty) assert.equal((await visit(t, await spent(), { onRefusal })).status, 500);
  });

  test(`${name}: an async skip is awaited`, async (t) => {
    const skips = [async () => true, async () => false, async () => "yes", async () => assert.fail("broken")];
    const responses = await Promise.all(skips.map(async (skip) => visit(t, await spent(), { skip })));
    assert.deepEqual(responses.map(({ status }) => status), [200, 429, 429, 500]);
  });
}

for (const name of ["hono", "protect"]) {
  test(`${name}: onRefusal may redirect, or keep the default`, async (t) => {
    const redirect = await visits[name](t, await spent(), { onRefusal: () => Response.redirect("http://127.0.0.1/locked", 303) });
    assert.deepEqual([redirect.status, redirect.headers.get("Retry-After")], [303, "3600"]);
    const kept = await visits[name](t, await spent(), { onRefusal: () => undefined });
    assert.deepEqual([kept.status, kept.headers.get("Content-Type")], [429, "application/problem+json"]);
  });
}

const page = readFileSync(`${process.env.CHECKOUT}/examples/login-recipes.md`, "utf8");
const [shared, api, form, ...unrun] = [...page.matchAll(/```js\n(.*?)```/gs)].map((match) => match[1]);
assert.deepEqual(unrun, []);

/** Runs a recipe as a module, and returns its application. */
async function load(name: string, recipe: string): Promise<RequestListener> {
  const [app, file] = [express(), new URL(`recipe-${name}.js`, import.meta.url)];
  Object.assign(globalThis, { app, limitd, deviceSecret: crypto.randomUUID(), passwordMatches: async (_user: string, password: string) => password === "right" });
  writeFileSync(file, shared + recipe);
  await import(file.href);
  return app;
}

const recipes = [
  { name: "api", code: api, path: "/api/login", type: "application/json", right: "200", wrong: "401", locked: "429 application/problem+json" },
  { name: "form", code: form, path: "/login", type: "application/x-www-form-urlencoded", right: "/", wrong: "/login?failed", locked: "429 text/html; charset=utf-8" },
];
for (const { name, code, path, type, right, wrong, locked } of recipes) {
  test(`the ${name} recipe counts only wrong passwords`, async (t) => {
    await node.advance(86_400_000);
    const url = await listen(t, await load(name, code));
    async function expect(times: number, fields: Record<string, string | string[]>, want: string): Promise<void> {
      if (times === 0) return;
      const body = name === "api" ? JSON.stringify(fields) : new URLSearchParams(Object.entries(fields).flatMap(([key, values]) => [values].flat().map((value) => [key, value])));
      const { status, headers } = await fetch(url + path, { method: "POST", body, headers: { "Content-Type": type }, redirect: "manual" });
      assert.equal(headers.get("Location") ?? (status === 429 ? `429 ${headers.get("Content-Type")}` : String(status)), want);
      await node.advance(0); // waits for the commit
      await expect(times - 1, fields, want);
    }
    await expect(4, { user: name, password: "guess" }, wrong);
    await expect(25, { user: name, password: "right" }, right);
    await expect(5, { user: name, password: "guess" }, wrong);
    await expect(7, { user: name, password: "guess" }, locked);
    await expect(1, { user: name, password: "right" }, locked);
    await expect(1, { password: "right" }, "400");
    await expect(1, { user: [name, name], password: "right" }, "400");
  });

  test(`the ${name} recipe exempts only the owner's cookie`, async (t) => {
    await node.advance(86_400_000);
    const url = await listen(t, await load(`${name}-cookie`, code));
    async function logIn(user: string, password: string, cookie = ""): Promise<{ answer: string; cookie?: string }> {
      const fields = { user: `${user}-${name}`, password };
      const body = name === "api" ? JSON.stringify(fields) : new URLSearchParams(fields);
      const { status, headers } = await fetch(url + path, { method: "POST", body, headers: { "Content-Type": type, cookie }, redirect: "manual" });
      await node.advance(0); // waits for the commit
      return { answer: headers.get("Location") ?? String(status), cookie: headers.get("Set-Cookie")?.split(";")[0] };
    }
    const [owner, ...others] = await Promise.all(["ann", "eve", "Ann"].map(async (user) => (await logIn(user, "right")).cookie));
    others.push("device=known", owner?.slice(0, -1), "");
    const tryOthers = (password: string) => Promise.all(others.map((cookie) => logIn("ann", password, cookie)));
    assert.deepEqual(await tryOthers("guess"), others.map(() => ({ answer: wrong, cookie: undefined })));
    assert.deepEqual(await tryOthers("right"), others.map(() => ({ answer: "429", cookie: undefined })));
    assert.equal((await logIn("ann", "right", owner)).answer, right);
  });
}
