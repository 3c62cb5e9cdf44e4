// settle, the fetch wrapper, the further calls and limitd/testing, against nodes of the program in LIMITD_BIN.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { EventEmitter, once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer, type RequestListener } from "node:http";
import { type AddressInfo, connect } from "node:net";
import { tmpdir } from "node:os";
import { Readable } from "node:stream";
import { text } from "node:stream/consumers";
import { after, test, type TestContext } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { getRequestListener } from "@hono/node-server";
import express from "express";
import { Hono } from "hono";
import { type Call, type Decision, type Hold, holdOf, type MiddlewareOptions, type Options, type Settle } from "limitd";
import { startLimitd } from "limitd/testing";

const dir = mkdtempSync(`${tmpdir()}/limitd-`);
const file = (name: string, content: string) => (writeFileSync(`${dir}/${name}`, content), `${dir}/${name}`);
const policy = file("policy.toml", `
policy.login.rule = [{ name = "guesses", by = "user", limits = "log:3/1h", charge = "failure", reset_on_success = true }]
policy.jobs.rule = [{ name = "running", by = "user", limits = "concurrent:1" }]
policy.api = { refunds = true, rule = [{ name = "quota", by = "user", limits = "fixed:100/month", keep = "90d" }] }
`);
const node = await startLimitd({ policy });
after(() => node.stop().then(() => rmSync(dir, { recursive: true })));

const patient = { timeoutMs: 50_000, attemptTimeoutMs: 50_000 };
const broken = createServer().on("connection", (socket) => socket.destroy()).unref();
await once(broken.listen(0, "127.0.0.1"), "listening");
const absent = { addrs: [`127.0.0.1:${(broken.address() as AddressInfo).port}`], timeoutMs: 20, fallback: "open" as const };
const newKey = () => ({ key: crypto.randomUUID(), limit: "log:10/1h" });
const newCaller = (name: string) => ({ policy: name, attributes: { user: crypto.randomUUID() } });
const byStatus: Settle = (status) => (status === 422 ? "free" : status < 400 ? "ok" : "fail");
const all = <T>(items: AsyncIterable<T>): Promise<T[]> => Readable.from(items).toArray();

async function until(done: () => unknown): Promise<void> {
  for (const deadline = Date.now() + 30_000; !(await done()); await sleep(5)) assert.ok(Date.now() < deadline, `never: ${done}`);
}

async function left(call: Call): Promise<number> {
  await node.advance(0);
  return (await node.client.peek(call)).remaining;
}

/** What is left once any hold has expired, so only what was charged is missing. */
async function charged(call: Call): Promise<number> {
  await node.advance(61_000);
  const { limit, remaining } = await node.client.peek(call);
  return limit - remaining;
}

async function listen(t: TestContext, listener: RequestListener): Promise<string> {
  const server = createServer(listener);
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

function client(options: Options = {}) {
  const errors: unknown[] = [];
  return { errors, limitd: node.connect({ ...patient, onError: (error) => errors.push(error), ...options }) };
}

/** Gives a status, or the parts of a body with the status 200. */
type Handle = (hold: Hold, asked: number) => number | AsyncIterable<string> | Promise<number>;

const respond = (result: number | AsyncIterable<string>) => typeof result === "number"
  ? new Response(result === 204 ? null : "text", { status: result })
  : new Response(Readable.toWeb(Readable.from(result, { objectMode: false })) as ReadableStream);

async function serve(t: TestContext, kind: string, call: Call, options: MiddlewareOptions<unknown>, handle: Handle = (_, asked) => asked, settings?: Options) {
  const { limitd, errors } = client(settings);
  const run = async (request: object, path: string) => handle(holdOf(request) as Hold, Number(path.split("/").at(-1)));
  const listener = {
    express: () => express().set("env", "test").use(limitd.express(() => call, options), (req, res, next) => {
      run(req, req.path).then((result) => {
        if (typeof result === "number") return res.status(result).send("text");
        return Readable.from(result).on("error", next).pipe(res);
      }, next);
    }),
    hono: () => getRequestListener(new Hono().onError((_, c) => c.text("", 500)).use(limitd.hono(() => call, options)).all("*", async (c) => respond(await run(c, c.req.path))).fetch),
    protect: () => getRequestListener(limitd.protect(() => call, async (request) => respond(await run(request, request.url)), options)),
  }[kind]!();
  const url = await listen(t, listener);
  const get = (status = 200, init?: RequestInit) => fetch(`${url}/${status}`, init);
  const statuses = async (...asked: number[]) => {
    const got = [];
    for (const status of asked) got.push(await get(status).then(async (response) => (await response.text(), response.status)));
    return got;
  };
  return { limitd, errors, url, get, statuses };
}

for (const kind of ["express", "hono", "protect", "protect and hono"]) {
  test(`${kind}: an outcome reaches all holds of a request, and a cost the innermost`, async (t) => {
    for (const [reports, cost] of [[[{ outcome: "fail" }, { cost: 7 }], 7], [[{ cost: -1 }], 1], [[{ outcome: "failed" }], 1]] as const) {
      const [login, plain, { limitd, errors }, options] = [newCaller("login"), newKey(), client(), { settle: () => "free" as const }];
      const work = (request: object) => reports.forEach((report) => holdOf(request)?.report(report as never));
      const inner = () => new Hono().use(limitd.hono(() => plain, options)).all("*", (c) => (work(c), c.text("")));
      const listener = {
        express: () => express().use(limitd.express(() => login, options), limitd.express(() => plain, options), (req, res) => (work(req), res.end())),
        hono: () => getRequestListener(new Hono().use(limitd.hono(() => login, options)).route("/", inner()).fetch),
        protect: () => getRequestListener(limitd.protect(() => login, limitd.protect(() => plain, (request) => (work(request), respond(200)), options), options)),
        "protect and hono": () => getRequestListener(limitd.protect(() => login, (request) => inner().fetch(request), options)),
      }[kind]!();
      await (await fetch(await listen(t, listener))).text();
      assert.deepEqual([await charged(login), await charged(plain), errors.length], [1, cost, cost === 1 ? 1 : 0]);
    }
  });
}

for (const kind of ["express", "hono", "protect"]) {
  test(`${kind}: a 422 is free, and the handler reports the cost`, async (t) => {
    const call = newKey();
    const app = await serve(t, kind, call, { settle: byStatus }, (hold, asked) => (hold.report({ cost: 2 }), asked));
    assert.equal((await app.get(422)).headers.get("RateLimit-Remaining"), "9");
    assert.deepEqual(await app.statuses(422, 200, 204, 404), [422, 200, 204, 404]);
    await app.get(200, { method: "HEAD" });
    assert.deepEqual([await charged(call), app.errors], [8, []]);
  });

  test(`${kind}: only failed logins count, and a reported outcome wins`, async (t) => {
    const app = await serve(t, kind, newCaller("login"), { settle: byStatus }, (hold, asked) => {
      if (asked === 202) hold.report({ outcome: "fail" });
      return asked;
    });
    assert.deepEqual(await app.statuses(401, 401, 200, 200, 200, 401, 422, 202, 401, 200), [401, 401, 200, 200, 200, 401, 422, 202, 401, 429]);
  });

  test(`${kind}: parallel guesses get no more tries`, async (t) => {
    const call = newCaller("login");
    const app = await serve(t, kind, call, { settle: byStatus }, () => until(() => app.limitd.stats().denied === 17).then(() => 401));
    const got = await Promise.all(Array.from({ length: 20 }, () => app.statuses(401)));
    assert.deepEqual([got.flat().filter((status) => status === 401).length, await charged(call)], [3, 3]);
  });

  test(`${kind}: a hang-up is a failure, and a late report does not throw`, async (t) => {
    const [call, stop] = [newCaller("login"), new AbortController()];
    const app = await serve(t, kind, call, { settle: () => "free" }, async (hold) => {
      stop.abort();
      await once(hold.signal, "abort");
      setTimeout(() => hold.report({ outcome: "ok" }), 20);
      return 200;
    });
    await assert.rejects(app.get(200, { signal: stop.signal }));
    await until(() => app.errors.length > 0);
    assert.match(String(app.errors), /after the hold had ended/);
    assert.equal(await charged(call), 1);
  });

  test(`${kind}: after a hang-up during the reserve, no handler runs and nothing stays held`, async (t) => {
    const call = newCaller("jobs");
    const app = await serve(t, kind, { ...call, maxWaitMs: 50_000 }, { settle: byStatus }, () => assert.fail("it ran"));
    const [acquire, stop] = [t.mock.method(app.limitd, "acquire"), new AbortController()];
    await node.client.acquire(call, async () => {
      const asked = assert.rejects(app.get(200, { signal: stop.signal }));
      await until(() => acquire.mock.callCount() === 1);
      stop.abort();
      await Promise.all([asked, assert.rejects(acquire.mock.calls[0]?.result as Promise<void>)]);
    });
    assert.deepEqual([await left(call), app.errors, app.limitd.stats().errors], [1, [], 0]);
  });

  test(`${kind}: a thrown handler is a 500, and a broken function a failure`, async (t) => {
    const [call, seen] = [newCaller("login"), [] as number[]];
    const results = [() => "free", () => assert.fail("broken"), () => true, async () => "ok"];
    const app = await serve(t, kind, call, { settle: (status) => results[seen.push(status) - 1]?.() as "ok" }, () => assert.fail("thrown"));
    assert.deepEqual(await app.statuses(0, 0, 0, 0), [500, 500, 500, 500]);
    assert.deepEqual([await charged(call), seen, app.errors.length], [3, [500, 500, 500, 500], 3]);
  });

  test(`${kind}: a streamed body keeps its permit until it ends`, async (t) => {
    const [call, events, seen] = [newCaller("jobs"), new EventEmitter(), [] as number[]];
    const app = await serve(t, kind, call, { settle: (status) => (seen.push(status), "ok") }, async function* () {
      const told = once(events, "go");
      yield "a";
      if ((await told)[0] === "break") throw new Error("broken");
      yield "b";
    });
    t.mock.method(console, "error", () => {});
    for (const ending of ["end", "hang up", "break"]) {
      const response = await app.get();
      assert.deepEqual(await app.statuses(200), [429]);
      if (ending === "hang up") await response.body?.cancel();
      else events.emit("go", ending);
      if (ending === "end") assert.equal(await response.text(), "ab");
      await until(async () => (await left(call)) === 1);
    }
    assert.deepEqual(seen, [200]);
  });

  test(`${kind}: a rule that cannot work is a setup error, even with a fallback`, async (t) => {
    for (const [call, options, settings, message] of [
      [newCaller("login"), {}, { fallback: "open", fallbackTimeoutMs: 50_000 }, /rule guesses .* needs the option settle/],
      [newCaller("jobs"), {}, { urls: node.urls }, /rule running .* needs the option settle/],
      [{ key: "k", limit: "concurrent:1" }, {}, absent, /concurrent .* needs the option settle/],
      [{ limits: [{ key: "k", limit: "leaky:1/1s,queue=1" }] }, { settle: byStatus }, absent, /leaky .* remove .* settle/],
    ] as const) {
      const app = await serve(t, kind, call, options, undefined, settings);
      const response = await app.get();
      assert.equal(response.status, 500);
      assert.match(await response.text(), /^(?!.*(guesses|running)).*"code":"setup_error"/);
      assert.match(String(app.errors), message);
      assert.equal(app.limitd.stats().errors, 1);
    }
  });

  test(`${kind}: a fallback admits with settle, and a mock decides without`, async (t) => {
    const open = await serve(t, kind, newKey(), { settle: byStatus }, undefined, absent);
    assert.deepEqual([await open.statuses(200, 422), open.limitd.stats().fallbacks], [[200, 422], 2]);
    const app = await serve(t, kind, newKey(), {});
    t.mock.method(app.limitd, "take", async () => ({ allowed: false }) as Decision, { times: 1 });
    const response = await app.get();
    assert.deepEqual([response.status, response.headers.get("Retry-After"), await app.statuses(200)], [429, "1", [200]]);
  });
}

test("a late report of success does not reach the outer hold", async () => {
  const [login, { limitd }, options] = [newCaller("login"), client(), { settle: byStatus }];
  let hold: Hold | undefined;
  const inner = limitd.protect(newKey, (request) => ((hold = holdOf(request)), new Response(null, { status: 401 })), options);
  const outer = limitd.protect(() => login, async (request) => {
    const response = await inner(request);
    hold!.report({ outcome: "ok" });
    return response;
  }, options);
  await outer(new Request("http://127.0.0.1/"));
  assert.equal(await charged(login), 1);
});

test("the loss of an inner hold fails the outer one", async () => {
  const [login, job, { limitd }] = [newCaller("login"), newKey(), client()];
  const inner = limitd.protect(() => job, async (request) => {
    await limitd.reset({ key: job.key });
    await until(() => holdOf(request)?.signal.aborted);
    return new Response(null);
  }, { settle: byStatus, ttlMs: 3000 });
  await limitd.protect(() => login, inner, { settle: byStatus })(new Request("http://127.0.0.1/"));
  assert.equal(await charged(login), 1);
});

test("express: a pipelined request whose connection closes gives up its hold", async (t) => {
  const [call, holds] = [newCaller("login"), [] as Hold[]];
  const app = await serve(t, "express", call, { settle: byStatus }, (hold) => new Promise(() => holds.push(hold)));
  const socket = connect(Number(new URL(app.url).port), "127.0.0.1");
  socket.write("GET /200 HTTP/1.1\r\nHost: a\r\n\r\n".repeat(2));
  await until(() => holds.length === 2);
  socket.destroy();
  await until(() => holds.every(({ signal }) => signal.aborted));
  assert.equal(await charged(call), 2);
});

test("express: a response that closes its connection is no hang-up", async (t) => {
  const call = newKey();
  const app = await serve(t, "express", call, { settle: byStatus });
  const socket = connect(Number(new URL(app.url).port), "127.0.0.1");
  socket.write("GET /422 HTTP/1.0\r\n\r\n");
  assert.match(await text(socket), /^HTTP\/1.1 422/);
  assert.equal(await charged(call), 0);
});

test("the middleware renews its hold", async (t) => {
  const call = newCaller("jobs");
  const app = await serve(t, "hono", call, { settle: byStatus, ttlMs: 7500 }, async () => {
    await node.advance(7000);
    await until(async () => (await node.client.peek(call)).retryAfterMs > 500);
    await node.advance(7000);
    return (await left(call)) === 0 ? 200 : 500;
  });
  assert.deepEqual(await app.statuses(200), [200]);
});

test("the middleware's options are checked at once", () => {
  for (const options of [{ settle: "ok" }, { ttlMs: 1000 }, { settle: byStatus, ttlMs: 0 }]) {
    assert.throws(() => node.client.express(newKey, options as never), { code: "invalid_request" });
  }
});

for (const [transport, options] of Object.entries({ addrs: {}, urls: { urls: node.urls } })) {
  const { limitd } = client(options);

  test(`${transport}: several limits, peek, refund, reset and drain`, async () => {
    const [a, b] = [newKey(), { ...newKey(), limit: "5/1h" }];
    const limits = [a, { ...b, cost: 3 }];
    const first = await limitd.takeAll(limits, { id: a.key });
    assert.deepEqual([first.allowed, first.limit, first.limits?.map(({ remaining }) => remaining)], [true, 5, [9, 2]]);
    const denied = await limitd.takeAll(limits);
    assert.deepEqual([denied.allowed, denied.reason, denied.retryAfterMs], [false, "rate", 720_000]);
    assert.deepEqual(await limitd.peek({ limits }), denied);
    assert.deepEqual(await limitd.refund({ ...b, cost: 9, id: a.key }), { refunded: true, units: 3, warning: "" });
    await assert.rejects(limitd.refund({ ...b, id: "unknown" }), { code: "unknown_id" });
    await limitd.reserve({ limits }, (hold) => hold.report({ costs: [4, 1] }));
    assert.deepEqual([await left(a), await left(b), (await limitd.refund(a)).units], [5, 4, 1]);
    assert.deepEqual([await limitd.reset({ key: a.key }), await limitd.reset({ key: a.key }), await left(a)], [1, 0, 10]);
    assert.equal((await limitd.drain(b.key, b.limit, { to: 2 })).remaining, 2);
    await limitd.drain(b.key, b.limit, { forMs: 3_000_000 });
    assert.equal((await limitd.peek(b)).retryAfterMs, 3_000_000);
    await limitd.signal("db", { p99Ms: 12.5, errors: 0, load: 1e-7 });
    assert.deepEqual(limitd.stats(), { allowed: 2, denied: 1, fallbacks: 0, errors: 0, pendingCommits: 0, lostCommits: 0 });
  });

  test(`${transport}: the calls of a back end name the caller of a check`, async () => {
    for (const user of [transport, `"a ${transport}"`, `a b=${transport}`, `\0${transport}`, `é\r\n${transport}`]) {
      const caller = { policy: "api", attributes: { user } };
      const quota = { ...caller, rule: "quota" };
      await limitd.check("api", { user }, { cost: 30, id: `c${user}` });
      await limitd.reserve({ ...caller, cost: 5, id: `r${user}`, ttlMs: 9000 }, () => {});
      assert.deepEqual(await limitd.refund({ ...caller, cost: 5, hold: `r${user}` }), { refunded: true, units: 5, warning: "" });
      const grant = await limitd.grantCredits({ ...quota, units: 7, ttlMs: 60_000, note: "a gift" });
      assert.equal((await limitd.grantCredits({ ...quota, units: 7, id: grant.id })).granted, false);
      await assert.rejects(limitd.grantCredits({ ...quota, units: 7, id: "" }), /id must be text/);
      const { granted, warning, ...credit } = grant;
      assert.deepEqual([granted, warning, credit.expiresInMs, await limitd.listCredits(quota), await left(caller)], [true, "", 60_000, [credit], 77]);
      const rows = await all(limitd.usage({ ...quota, over: 20 }));
      assert.deepEqual(rows.map((row) => [row.used, row.credits, row.creditsUsed, row.blockedUntil]), [[30, 7, 0, null]]);
      assert.equal(await limitd.revokeCredits({ ...quota, id: grant.id }), 7);
      assert.equal((await limitd.refund({ ...caller, cost: 30, id: `c${user}` })).units, 30);
      assert.match((await limitd.setOverride({ ...quota, limits: ["9/1h"], ttlMs: 60_000 })).warning, /drops fixed:100\/month/);
      assert.deepEqual([await left(caller), (await all(limitd.listOverrides())).map(({ limits }) => limits)], [9, [["9/1h"]]]);
      assert.deepEqual([await limitd.deleteOverride({ ...quota, note: "over" }), await all(limitd.listOverrides({ policy: "api" }))], [true, []]);
      await limitd.ban({ ...caller, policy: "*", ttlMs: "forever", note: "abuse" });
      assert.deepEqual([(await limitd.peek(caller)).reason, (await all(limitd.listBans())).map(({ note }) => note)], ["banned", ["abuse"]]);
      assert.deepEqual([await limitd.unban({ ...caller, policy: "*" }), await all(limitd.listBans({ policy: "api" }))], [true, []]);
      await limitd.check("api", { user });
      assert.deepEqual([await limitd.reset(quota), await left(caller)], [1, 100]);
    }
  });

  test(`${transport}: usage follows its cursor, and bad input is refused`, async () => {
    await Promise.all(Array.from({ length: 450 }, (_, user) => node.client.check("api", { user })));
    assert.equal((await all(limitd.usage({ policy: "api" }))).filter(({ key }) => /^user=\d+$/.test(key)).length, 450);
    await Promise.all([
      all(limitd.usage({ policy: "api", attributes: { user: undefined } })), limitd.reset({ ...newCaller("api"), rule: "" }), limitd.reset({ key: "" }),
      limitd.refund(newCaller("api")), limitd.takeAll([]), limitd.takeAll([{ ...newKey(), id: "a" } as never]), limitd.signal("db", {}),
      limitd.ban({ policy: "api", attributes: {} }), limitd.peek({ ...newKey(), fallback: "open" } as never), limitd.drain("k", "log:1/1h", { forMs: 5 }),
    ].map((call) => assert.rejects(call, { code: "invalid_request" })));
  });
}

test("a change is repeated after a lost reply only if that is safe", async (t) => {
  let posts = 0;
  const url = await listen(t, async (req, res) => {
    if (req.method !== "POST") return void res.end();
    const answer = await fetch(node.urls[0] + String(req.url), { method: "POST", body: await text(req) });
    if (++posts % 2 === 1) res.writeHead(502).end();
    else res.end(await answer.text());
  });
  const [{ limitd }, call, quota] = [client({ urls: [url] }), newKey(), { ...newCaller("api"), rule: "quota" }];
  assert.ok((await limitd.grantCredits({ ...quota, units: 5 })).granted);
  assert.deepEqual([posts, (await node.client.listCredits(quota)).length], [2, 1]);
  await node.client.take(call.key, call.limit, { cost: 5 });
  await assert.rejects(limitd.refund(call), { code: "indoubt" });
  assert.equal(await left(call), 6);
  const caller = newCaller("api");
  for (const change of [
    () => limitd.ban(caller), () => limitd.unban(caller),
    () => limitd.setOverride({ ...quota, limits: ["unlimited"], ttlMs: 1000 }), () => limitd.deleteOverride(quota),
  ]) {
    posts = 0;
    await assert.rejects(change(), { code: "indoubt" });
    assert.equal(posts, 1);
  }
  await assert.rejects(client(absent).limitd.peek(call), { name: "UnavailableError" });
});

/** A provider that gives these answers in turn, and then 200. */
async function provider(t: TestContext, ...answers: [number, Record<string, string>?][]) {
  const calls: { at: number; body: string }[] = [];
  const url = await listen(t, async (req, res) => {
    const [status, headers] = answers[calls.push({ at: performance.now(), body: await text(req) }) - 1] ?? [200];
    res.writeHead(status, headers).end();
  });
  return { url, calls };
}

test("fetch shares a pause even if it does not retry", async (t) => {
  const dated = { Date: "Mon, 01 Jan 2001 00:00:00 GMT", "Retry-After": "Mon, 01 Jan 2001 00:02:00 GMT" };
  for (const [status, headers, init, maxTries, pauseMs] of [
    [429, dated, {}, 5, 120_000], [429, { "Retry-After": "9".repeat(400) }, {}, 5, 3_600_000], [429, { "Retry-After": "9" }, {}, 1, 9000],
    [429, { "Retry-After": "9" }, { method: "POST", body: new Blob(["a"]).stream(), duplex: "half" }, 5, 9000],
    [503, { "Retry-After": "9" }, { method: "POST" }, 5, 9000], [429, { "Retry-After": "-1" }, {}, 1, 100], [503, {}, {}, 5, 0],
  ] as const) {
    const [{ url, calls }, { limitd, errors }, call] = [await provider(t, [status, headers]), client(), { ...newKey(), limit: "10/1s" }];
    assert.equal((await limitd.fetch(() => ({ limits: [call, newKey()] }), { maxTries })(url, init as RequestInit)).status, status);
    assert.deepEqual([calls.length, (await node.client.peek(call)).retryAfterMs, errors], [1, pauseMs, []]);
  }
});

const longPauseUnless429 = async ({ status }: Response) => (status === 429 ? undefined : 90_000);

test("fetch takes another provider's signal from a function", async (t) => {
  for (const [status, wantMs] of [[420, 90_000], [200, 90_000], [429, 120_000]] as const) {
    const [{ url, calls }, call] = [await provider(t, [status, { "Retry-After": "120" }]), { ...newKey(), limit: "10/1s" }];
    const response = await client().limitd.fetch(() => call, { pauseMs: longPauseUnless429 })(url);
    assert.deepEqual([response.status, response.headers.get("X-Should-Retry"), calls.length], [status, null, 1]);
    assert.equal((await node.client.peek(call)).retryAfterMs, wantMs);
  }
  const { url, calls } = await provider(t);
  assert.equal((await client().limitd.fetch(() => newKey(), { pauseMs: () => 0 })(url)).status, 200);
  assert.equal(calls.length, 1);
  await assert.rejects(client().limitd.fetch(() => newKey(), { pauseMs: () => NaN })(url), { code: "invalid_request" });
});

test("fetch shares a pause after its caller has gone", async () => {
  const [stop, call] = [new AbortController(), { ...newKey(), limit: "10/1s" }];
  const send = async () => (stop.abort(), new Response(null, { status: 429, headers: { "Retry-After": "9" } }));
  await assert.rejects(client().limitd.fetch(() => call, { fetch: send })("http://127.0.0.1/", { signal: stop.signal }), { name: "AbortError" });
  assert.equal((await node.client.peek(call)).retryAfterMs, 9000);
});

test("fetch keeps a pause that it cannot share, and repeats the body", async (t) => {
  t.mock.method(Math, "random", () => 0);
  await Promise.all([[{ key: "k", limit: "10/1s" }, absent] as const, [newCaller("api"), {}] as const].map(async ([call, options]) => {
    const [{ url, calls }, { limitd, errors }] = [await provider(t, [429, { "Retry-After": "1" }]), client(options)];
    const first = limitd.fetch(() => call)(url, { method: "POST", body: "a" });
    await until(() => errors.some((error) => Object(error).code === "pause_not_shared"));
    await Promise.all([first, limitd.fetch(() => call)(url)]);
    assert.deepEqual([calls.length, calls.filter(({ body }) => body === "a").length], [3, 2]);
    assert.ok(calls.slice(1).every(({ at }) => at >= Number(calls[0]?.at) + 1000));
  }));
  const [{ url }, { limitd }] = [await provider(t, [429, { "Retry-After": "900" }]), client(absent)];
  const polite = limitd.fetch(() => ({ key: "k", limit: "10/1s" }));
  assert.equal((await polite(url)).status, 429);
  await assert.rejects(polite(url), { name: "DeniedError" });
});

test("a test node explains why it cannot start, and loads policies", async (t) => {
  const bad = file("bad.toml", "policy.p.rules = 1");
  await assert.rejects(startLimitd({ policy: bad }), /bad\.toml:1/);
  const own = await startLimitd({ clock: "real" });
  t.after(() => own.stop());
  await assert.rejects(own.load(bad), /bad\.toml/);
  await own.load(policy);
  assert.equal((await own.client.check("api", { user: "ann" })).remaining, 99);
  await assert.rejects(own.advance(1), { code: "invalid_request" });
  await assert.rejects(node.advanceTo(new Date(0)), /needs a Date from/);
  const program = process.env.LIMITD_BIN;
  process.env.LIMITD_BIN = `${dir}/absent`;
  await assert.rejects(startLimitd(), /name it in LIMITD_BIN/).finally(() => (process.env.LIMITD_BIN = program));
});

test("a test node ends with its process, even if that is killed", async () => {
  await Promise.all(["", "process.kill(process.pid, 'SIGKILL')"].map(async (ending) => {
    const code = `import { startLimitd } from "limitd/testing"; console.log((await startLimitd()).addrs[0]);
      process.stdin.resume().on("end", () => { ${ending} });`;
    const child = spawn(process.execPath, ["--input-type=module", "-e", code]);
    const socket = connect(Number(String(await once(child.stdout, "data")).split(":")[1]), "127.0.0.1").on("error", () => {});
    socket.write("PING\r\n");
    await once(socket, "data");
    child.stdin.end();
    await until(() => socket.closed);
  }));
});
