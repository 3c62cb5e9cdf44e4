// What the shared scenarios cannot show: answers that are not limitd's, jitter and bounds.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { json } from "node:stream/consumers";
import { test, type TestContext } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { runInNewContext } from "node:vm";
import { getRequestListener } from "@hono/node-server";
import { build } from "esbuild";
import { Hono } from "hono";
import { clientIp, type Decision, type Hold, ipKey, Limitd, LocalLimit, type Options } from "limitd";

const admission = { allowed: true, limit: 5, remaining: 4, retry_after_ms: 0, reset_after_ms: 1, delay_ms: 0, at_ms: 1, reason: "ok" };
const anything = { ...admission, committed: true, cancelled: true, renewed: true };
const patient = { timeoutMs: 60_000, attemptTimeoutMs: 60_000 };

const internal = (file: string) => import(new URL(file, import.meta.resolve("limitd")).href);

/** A mock node, which records the paths and bodies of its POST requests. */
async function mock(t: TestContext, answer: (res: ServerResponse, req: IncomingMessage) => unknown) {
  const posts: [string, Record<string, unknown>][] = [];
  const server = createServer(async (req, res) => {
    if (req.method === "POST") posts.push([req.url ?? "", Object(await json(req).catch(() => ({})))]);
    answer(res, req);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, posts };
}

const says = (status: number, body: object | string, headers = {}) => (res: ServerResponse) =>
  res.writeHead(status, headers).end(typeof body === "string" ? body : JSON.stringify(body));
const problem = (status: number, code: string) => says(status, { status, may_have_charged: false, error: { code, message: code } });

// This comes first: a connection of another test that closed under mock timers could not clear its real timer.
test("a fallback waits 200 ms, logs once in 10 s, and stops waiting in a long outage", async (t) => {
  let [clock, asked] = [0, 0];
  t.mock.method(performance, "now", () => clock);
  t.mock.timers.enable({ apis: ["setTimeout", "setInterval"] });
  t.mock.method(globalThis, "fetch", async (_url: string, { signal }: { signal: AbortSignal }) => {
    asked++;
    await once(signal, "abort");
    throw signal.reason;
  });
  const warn = t.mock.method(console, "warn", () => {});
  const limitd = new Limitd({ urls: ["http://127.0.0.1:1"], fallback: "open" });
  const tick = async () => {
    clock++;
    t.mock.timers.tick(1);
    await new Promise(setImmediate);
  };
  async function duration(): Promise<number> {
    const [began, decided] = [clock, [] as Decision[]];
    void limitd.take("k", "5/min").then((decision) => decided.push(decision));
    do await tick(); while (decided.length === 0);
    assert.equal(decided[0]?.reason, "fallback");
    return clock - began;
  }
  for (let i = 0; i < 15; i++) assert.ok([200, 201].includes(await duration()));
  assert.equal(await duration(), 1);
  assert.deepEqual([asked, warn.mock.callCount()], [15, 1]);
  clock += 10_000;
  assert.ok((await duration()) >= 200);
  assert.deepEqual([asked, warn.mock.callCount()], [16, 2]);
});

test("an answer that is not limitd's never admits", async (t) => {
  const good = await mock(t, says(200, admission));
  for (const answer of [
    says(200, "<html>ok</html>"), says(200, "null"), says(200, { allowed: true }), says(204, ""), says(404, "no route"),
    says(200, { ...admission, allowed: "true" }), says(429, admission), says(307, "", { Location: `${good.url}/v1/take` }),
    says(200, { ...admission, padding: "x".repeat(1 << 20) }),
  ]) {
    const { url } = await mock(t, answer);
    const open = new Limitd({ urls: [url], ...patient, fallback: "open", fallbackTimeoutMs: 60_000 });
    await assert.rejects(open.take("k", "5/min"), { code: "unexpected_response" });
    assert.equal((await new Limitd({ urls: [url, good.url], ...patient }).take("k", "5/min")).remaining, 4);
  }
  const proxy = await mock(t, says(502, admission));
  await assert.rejects(new Limitd({ urls: [proxy.url], timeoutMs: 100 }).take("k", "5/min"), { name: "UnavailableError" });
});

test("temporary errors move on under one ID, and an older node keeps its calls", async (t) => {
  const [doubtful, old] = [await mock(t, problem(503, "indoubt")), await mock(t, says(200, admission))];
  const limitd = new Limitd({ urls: [doubtful.url, old.url], ...patient });
  await limitd.take("k", "5/min");
  await limitd.take("k", "5/min");
  assert.deepEqual(doubtful.posts, [["/v1/take", { ...old.posts[0]?.[1], new_id: true }]]);
  assert.equal(old.posts[0]?.[1].new_id, undefined);
  assert.notEqual(old.posts[0]?.[1].id, old.posts[1]?.[1].id);
});

test("a node that does not know new_id is asked without it", async (t) => {
  const refuse = says(400, { status: 400, may_have_charged: false, error: { code: "invalid_request", message: 'unknown field "new_id"' } });
  const old = await mock(t, (res): unknown => (old.posts.at(-1)?.[1].new_id ? refuse : says(200, admission))(res));
  const limitd = new Limitd({ urls: [old.url], ...patient });
  await limitd.take("k", "5/min");
  await limitd.take("k", "5/min");
  assert.deepEqual(old.posts.map(([, body]) => body.new_id), [true, undefined, undefined]);
  assert.equal(old.posts[0]?.[1].id, old.posts[1]?.[1].id);
});

test("a call leaves a silent node when another leads", { timeout: 50_000 }, async (t) => {
  const [silent, leader] = [await mock(t, () => {}), await mock(t, says(200, admission, { "Limitd-Leader": "true" }))];
  assert.ok((await new Limitd({ urls: [silent.url, leader.url], ...patient }).take("k", "5/min")).allowed);
});

test("probes do not pile up at a node that is slow", async (t) => {
  const probes: string[] = [];
  const [silent, slow] = [await mock(t, () => {}), await mock(t, (_res, req) => req.method === "HEAD" && probes.push(req.url ?? ""))];
  await assert.rejects(new Limitd({ urls: [silent.url, slow.url], timeoutMs: 1000, attemptTimeoutMs: 60_000 }).take("k", "5/min"), { name: "UnavailableError" });
  assert.ok(probes.length <= 1, String(probes));
});

test("a fallback covers a full cluster, but not a refused login", async (t) => {
  const take = async (answer: (res: ServerResponse) => unknown) => {
    const urls = [(await mock(t, answer)).url];
    return new Limitd({ urls, ...patient, fallback: "open", fallbackTimeoutMs: 60_000, onError() {} }).take("k", "5/min");
  };
  assert.equal((await take(problem(503, "oom"))).reason, "fallback");
  await assert.rejects(take(problem(401, "unauthorized")), { code: "unauthorized" });
});

test("a refusal is remembered even if its call has fallen back", async (t) => {
  let answer: (res: ServerResponse) => unknown = says(200, admission);
  const { url } = await mock(t, (res, req) => req.method === "POST" && answer(res)); // no health check finishes
  const limitd = new Limitd({ urls: [url], password: "stale", fallback: "open", fallbackTimeoutMs: 40, onError() {} });
  await limitd.take("k", "5/min");
  answer = (res) => setTimeout(problem(401, "unauthorized"), 200, res);
  await assert.rejects(async () => {
    for (const until = Date.now() + 4000; Date.now() < until;) await limitd.take("k", "5/min");
  }, { code: "unauthorized" });
});

test("work does not begin once its client is closing", async (t) => {
  let closed: Promise<void> | undefined;
  const { url, posts } = await mock(t, (res) => {
    closed ??= limitd.close();
    says(200, anything)(res);
  });
  const limitd = new Limitd({ urls: [url], ...patient });
  await assert.rejects(limitd.reserve({ key: "k", limit: "5/min" }, () => assert.fail("it began")), { code: "closed" });
  await closed;
  assert.match(posts.at(-1)?.[0] ?? "", /cancel$/);
});

test("a lost hold does not wait for its ttl if its source hangs", async (t) => {
  const { url, posts } = await mock(t, says(200, { ...anything, renewed: false }));
  const clock = performance.now.bind(performance);
  const stream = await new Limitd({ urls: [url], ...patient }).reserve({ key: "k", limit: "5/min", ttlMs: 3_000_000 }, (hold) => {
    t.mock.method(performance, "now", () => clock() + 1_500_000); // its renewal is due
    return hold.stream(new ReadableStream({ cancel: () => new Promise(() => {}) }));
  });
  await assert.rejects(stream.getReader().read(), { name: "HoldLostError" });
  assert.match(posts.at(-1)?.[0] ?? "", /commit$/);
});

test("work that outlasts its lost hold is committed in time", async (t) => {
  const { url, posts } = await mock(t, says(200, { ...anything, renewed: false }));
  const setTimer = globalThis.setTimeout;
  // The first renewal and the end of the 30 s come at once.
  t.mock.method(globalThis, "setTimeout", (run: () => void, ms: number) => setTimer(run, ms === 30_000 || ms > 900_000 ? 0 : ms));
  const commits = () => posts.filter(([path]) => path.endsWith("/commit")).map(([, body]) => [body.cost, body.outcome]);
  const work = new Limitd({ urls: [url], ...patient }).acquire({ policy: "p", attributes: {}, ttlMs: 3_000_000 }, async (hold) => {
    hold.report({ cost: 7 });
    for (let polls = 0; commits().length === 0 && polls < 2000; polls++) await sleep(10);
    assert.throws(() => hold.report({ cost: 9 }), { name: "HoldLostError" });
  });
  await assert.rejects(work, { name: "HoldLostError" });
  assert.deepEqual(commits(), [[7, "fail"]]);
});

/** One item, unless it fails first. What follows depends on its kind. */
function plannedSource(kind: string, hold: Hold, note: () => void, spoken: Promise<unknown>): AsyncIterableIterator<number> {
  let reads = 0;
  return {
    [Symbol.asyncIterator]() { return this; },
    async next() {
      if (kind === (++reads === 1 ? "fails first" : "fails later")) throw new RangeError("the source failed");
      if (reads === 1) return { done: false, value: 1 };
      if (kind === "silent") await spoken;
      return this.return!();
    },
    async return() {
      if (kind === "slow to close") await sleep(30).then(() => hold.report({ costs: { tokens: 25 } }));
      note();
      return { done: true, value: undefined };
    },
  };
}

async function testEnding(t: TestContext, kind: string, ending: string, error?: object) {
  const [events, hangUp, speak] = [[] as unknown[], new AbortController(), new AbortController()];
  const [renewal, spoken] = [new AbortController(), once(speak.signal, "abort")];
  const { url, posts } = await mock(t, async (res, req) => {
    const op = req.url?.match(/(commit|cancel|renew)$/)?.[0];
    if (op === "renew" && !renewal.signal.aborted) await once(renewal.signal, "abort");
    else if (op && op !== "renew") events.push([op, posts.at(-1)?.[1]]);
    says(200, { ...anything, policy: "llm", renewed: false })(res);
  });
  const limitd = new Limitd({ urls: [url], ...patient });
  const [clock, call] = [performance.now.bind(performance), { policy: "llm", attributes: { tokens: 60 }, ttlMs: 3_000_000, signal: hangUp.signal }];
  let signal!: AbortSignal;
  const stream = await limitd.reserve(call, (hold) => {
    signal = hold.signal;
    if (ending === "hold lost") t.mock.method(performance, "now", () => clock() + 1_500_000); // its renewal is due
    return hold.stream(plannedSource(kind, hold, () => events.push("closed"), spoken));
  });
  const fails = kind.startsWith("fails");
  if (kind !== "fails first") await stream.next();
  const pending = fails || kind === "silent" || ending === "end" ? stream.next().catch((failure: unknown) => failure) : undefined;
  if (fails) await pending;

  if (ending === "end") speak.abort();
  else if (ending === "consumer stops") await stream.return?.();
  else if (ending === "consumer cancelled") hangUp.abort();
  else if (ending === "hold lost") renewal.abort();
  else await limitd.close();
  if (ending !== "end" && !signal.aborted) await once(signal, "abort");

  const last = await (pending ?? stream.next().catch((failure: unknown) => failure));
  assert.throws(() => { throw last; }, fails ? RangeError : (error ?? { done: true }));
  await stream.return?.();
  await limitd.close();
  const report = { ...(kind === "slow to close" && { attributes: { tokens: 25 } }), ...(!fails && ending !== "end" && { outcome: "fail" }) };
  assert.deepEqual(events, ["closed", [kind === "fails first" ? "cancel" : "commit", report]]);
  assert.deepEqual(limitd.stats(), { allowed: 1, denied: 0, fallbacks: 0, errors: 0, pendingCommits: 0, lostCommits: 0 });
}

for (const kind of ["normal", "silent", "slow to close", "fails first", "fails later"]) {
  for (const [ending, error] of Object.entries({
    "end": undefined, "consumer stops": undefined, "consumer cancelled": { name: "AbortError" },
    "hold lost": { name: "HoldLostError" }, "client closed": { code: "closed" },
  })) {
    test(`a stream is settled once: ${kind}, ${ending}`, { timeout: 50_000 }, (t) => testEnding(t, kind, ending, error));
  }
}

test("pauses have jitter within their bounds", async (t) => {
  const { retryPause, waitPause } = await internal("time.js");
  const pauses = () => [retryPause(0), retryPause(99), waitPause(0, 100, 9000), waitPause(99, 100, 9000), waitPause(99, 100, 120)];
  const random = t.mock.method(Math, "random", () => 0);
  assert.deepEqual(pauses(), [0, 0, 100, 100, 100]);
  random.mock.mockImplementation(() => 1);
  assert.deepEqual(pauses(), [25, 400, 105, 1380, 110]);
});

test("retries share a refused connection for 100 ms", async (t) => {
  const { HttpLink } = await internal("http.js");
  const link = new HttpLink("http://127.0.0.1:1", 0, {});
  const refused = new TypeError("fetch failed", { cause: { code: "ECONNREFUSED" } });
  const fetches = t.mock.method(globalThis, "fetch", (): Promise<Response> => Promise.reject(refused)).mock;
  const clock = t.mock.method(performance, "now", () => 0).mock;
  const send = (began: number, first: boolean) => {
    clock.mockImplementation(() => began);
    return link.send({ op: "cancel", hold: "h" }, { began, first, due: 60_000 });
  };
  for (const [at, calls] of [[0, 1], [99, 1], [100, 2], [150, 2]] as const) {
    await assert.rejects(send(at, false), refused);
    assert.equal(fetches.callCount(), calls);
  }

  fetches.mockImplementation(async () => Response.json(anything));
  assert.equal(await send(160, true), true, "a new call always connects");
  assert.equal(await send(170, false), true, "its answer ends the refusal");
});

test("waiting calls leave the retries to one, until that is answered", async (t) => {
  const { Cluster } = await internal("cluster.js");
  t.mock.method(Math, "random", () => 0);
  const clock = t.mock.method(performance, "now", () => 0).mock;
  const tries = new Map<string, number>();
  const link = {
    async send({ hold }: { hold: string }) {
      const n = (tries.get(hold) ?? 0) + 1;
      tries.set(hold, n);
      if (n === 10) clock.mockImplementation(() => 1);
      if (performance.now() === 0) throw new Error("down");
      return true;
    },
  };
  const cluster = new Cluster([link], 1000, false);
  await Promise.all(["0", "1", "2"].map((hold) => cluster.send({ op: "cancel", hold }, 5000)));
  assert.deepEqual([...tries.values()].filter((n) => n !== 10), [2, 2]);
});

test("a local limit refills, and keys beyond 100,000 share a bucket", () => {
  const local = new LocalLimit(1, 10_000) as unknown as { decide(key: string, cost: number, now: number): Decision };
  for (let i = 0; i < 100_001; i++) assert.ok(local.decide(`key${i}`, 1, 0).allowed);
  assert.equal(local.decide("another", 1, 0).allowed, false);
  assert.equal(local.decide("key0", 1, 4000).retryAfterMs, 6000);
  assert.equal(local.decide("key0", 2, 4000).retryAfterMs, -1);
  assert.deepEqual(["a", "b", "key0", "a"].map((key) => local.decide(key, 1, 10_000).allowed), [true, true, true, false]);
});

test("bad input is refused before it is sent", async (t) => {
  const { url, posts } = await mock(t, says(200, admission));
  for (const bad of [{ urls: [] }, { urls: url }, { urls: ["127.0.0.1:6381"] }, { urls: ["http://a:secret@127.0.0.1"] },
    { timeoutMs: 0 }, { timeoutMs: 2 ** 31 }, { fallback: "Open" }, { timeout: 1 }, { user: "app" }, { tls: true }, { addrs: ["127.0.0.1:1"] },
    ...[[], ["127.0.0.1"], ["127.0.0.1:0"], ["redis://a:secret@127.0.0.1:1"]].map((addrs) => ({ urls: undefined, addrs })),
    ...["yes", { verify: false }, { cert: "a" }, { cert: "a", key: "secret" }].map((tls) => ({ urls: undefined, addrs: ["127.0.0.1:1"], tls }))]) {
    assert.throws(() => new Limitd({ urls: [url], ...bad } as Options), { code: "invalid_request", message: /^(?!.*secret)/ });
  }
  const limitd = new Limitd({ urls: [url], fallback: "open" });
  await Promise.all([
    limitd.take(undefined as never, "5/min"), limitd.take("\ud800", "5/min"), limitd.take("é".repeat(31 << 10), "5/min"),
    limitd.take("k", "5/min", { cost: NaN }), limitd.take("k", "5/min", 5 as never), limitd.take("k", "5/min", { maxWaitMs: -1 }),
    limitd.check("..", {}), limitd.check("p", { user: {} as never }), limitd.reserve({ key: "k", limit: "5/min", ttlMs: 0 }, () => {}),
    limitd.check("p", Object.fromEntries(Array.from({ length: 65 }, (_, i) => [`a${i}`, i]))),
    limitd.check("p", { "a=b": "c" }), limitd.take("k", "5/min".padEnd(1025)), limitd.take("k", "5/min", { id: "" }),
  ].map((call) => assert.rejects(call, { code: "invalid_request" })));
  assert.deepEqual(posts, []);
});

test("an unknown option is refused wherever it is given", async (t) => {
  const { url, posts } = await mock(t, says(200, admission));
  const errors: unknown[] = [];
  const limitd = new Limitd({ urls: [url], fallback: "open", onError: (error) => errors.push(error) });
  const [peek, call, unknown] = [{ peek: true } as never, { key: "k", limit: "5/min", peek: true }, /unknown option "peek"/];
  await Promise.all([
    limitd.take("k", "5/min", peek), limitd.check("p", {}, peek), limitd.reserve(call, () => {}), limitd.acquire(call, () => {}), limitd.close(peek),
  ].map((refused) => assert.rejects(refused, unknown)));
  assert.throws(() => limitd.express(() => call, peek), unknown);
  assert.throws(() => limitd.hono(() => call, peek), unknown);
  assert.throws(() => limitd.protect(() => call, () => new Response(), peek), unknown);
  assert.equal((await limitd.protect(() => call, () => new Response())(new Request(url))).status, 503);
  assert.match(String(errors), unknown);
  assert.deepEqual(posts, []);
});

test("work that was done is charged", async (t) => {
  const { url, posts } = await mock(t, says(200, anything));
  const [limitd, call] = [new Limitd({ urls: [url], ...patient }), { key: "k", limit: "5/min", id: "a/b" }];
  await assert.rejects(limitd.reserve(call, (hold) => hold.report({ cost: NaN })), { code: "invalid_request" });
  assert.deepEqual(posts.at(-1), ["/v1/holds/a%2Fb/commit", {}]);
  await assert.rejects(limitd.reserve(call, (hold) => {
    hold.report({ outcome: "fail" });
    throw new Error("wrong password");
  }), /wrong password/);
  assert.deepEqual(posts.at(-1), ["/v1/holds/a%2Fb/commit", { outcome: "fail" }]);
  await limitd.reserve(call, (hold) => {
    hold.report({ cost: 5, outcome: "ok" });
    hold.report({ costs: [2, 3] });
  });
  assert.deepEqual(posts.at(-1), ["/v1/holds/a%2Fb/commit", { costs: [2, 3], outcome: "ok" }]);
});

test("a permit that the cluster has dropped aborts its work", async (t) => {
  let begun = false; // a slow admission is renewed before the work begins
  const { url, posts } = await mock(t, (res) => says(200, { ...anything, renewed: !begun })(res));
  const limitd = new Limitd({ urls: [url], ...patient });
  const permit = limitd.acquire({ policy: "p", attributes: {}, id: "h", ttlMs: 300 }, (hold) => {
    begun = true;
    return once(hold.signal, "abort");
  });
  await assert.rejects(permit, { name: "HoldLostError" });
  await limitd.close(); // if the renewal timed out instead, the commit is sent in the background
  assert.deepEqual(posts.find(([path]) => path.endsWith("/commit")), ["/v1/holds/h/commit", { outcome: "fail" }]);
});

test("a renewal whose login is refused is repeated until the ttl has passed", async (t) => {
  for (const [refusals, ttlMs] of [[1, 60_000], [Infinity, 600]] as const) {
    let renewals = 0;
    const accepted = new AbortController();
    const { url } = await mock(t, (res, req) => {
      const renews = req.url?.endsWith("/renew");
      if (renews && ++renewals <= refusals) return problem(401, "unauthorized")(res);
      if (renews) accepted.abort();
      return says(200, anything)(res);
    });
    const clock = performance.now.bind(performance);
    const permit = new Limitd({ urls: [url], ...patient, onError() {} }).reserve({ key: "k", limit: "concurrent:1", ttlMs }, async (hold) => {
      if (refusals === 1) t.mock.method(performance, "now", () => clock() + ttlMs / 3); // its renewal is due
      const source = new ReadableStream({ start: (stream) => void once(accepted.signal, "abort").then(() => stream.close()) });
      await new Response(hold.stream(source)).text();
    });
    await (refusals === 1 ? permit : assert.rejects(permit, { name: "HoldLostError" }));
    t.mock.restoreAll();
  }
});

test("a cancel outlasts the ttl", async (t) => {
  const back = new AbortController();
  const cancelled = new AbortController();
  const { url } = await mock(t, (res, req) => {
    if (!req.url?.endsWith("/cancel")) return says(200, anything)(res);
    if (!back.signal.aborted) return problem(401, "unauthorized")(res);
    cancelled.abort();
    return says(200, anything)(res);
  });
  const limitd = new Limitd({ urls: [url], ...patient, onError() {} });
  await assert.rejects(limitd.reserve({ key: "k", limit: "5/min", ttlMs: 60_000 }, () => Promise.reject(new Error("it never began"))), /never began/);
  const clock = performance.now.bind(performance);
  t.mock.method(performance, "now", () => clock() + 3_600_000);
  back.abort();
  await once(cancelled.signal, "abort", { signal: AbortSignal.timeout(60_000) });
});

test("a signal ends a wait, and a stored denial is not waited for", async (t) => {
  const denied = { ...admission, allowed: false, retry_after_ms: 600_000, reason: "rate" };
  const limitd = new Limitd({ urls: [(await mock(t, says(429, denied))).url], ...patient });
  await assert.rejects(limitd.take("k", "5/min", { maxWaitMs: 700_000, signal: AbortSignal.timeout(50) }), { name: "TimeoutError" });
  const { url, posts } = await mock(t, says(429, { ...denied, policy: "p" }));
  assert.equal((await new Limitd({ urls: [url], ...patient }).check("p", {}, { maxWaitMs: 700_000 })).allowed, false);
  assert.equal(posts.length, 2);
});

test("the middleware hides limits, skips, and adds headers to a redirect", async (t) => {
  const limitd = new Limitd({ urls: [(await mock(t, says(200, { ...admission, policy: "p" }, { RateLimit: '"r";r=4;t=7' }))).url], ...patient });
  const header = async (options: object) => {
    const handler = limitd.protect(() => ({ policy: "p", attributes: {} }), () => Response.redirect("http://127.0.0.1/"), options);
    return (await handler(new Request("http://127.0.0.1/"))).headers.get("RateLimit-Reset");
  };
  assert.deepEqual(await Promise.all([{}, { retryAfterOnly: true }, { skip: () => true }, { skip: async () => false }].map(header)), ["7", null, null, "7"]);
});

test("the queue holds 10,000 commits, and every lost one is counted and logged", async (t) => {
  const [{ Settler }, { Cluster }, { HttpLink }] = await Promise.all(["settler.js", "cluster.js", "http.js"].map(internal));
  const [{ url }, logged] = [await mock(t, problem(503, "clusterdown")), [] as unknown[]];
  const settler = new Settler(new Cluster([new HttpLink(url, 0, {})], 60_000, false), {}, (error: unknown) => logged.push(error));
  const question = { key: "k", limit: "5/min", cost: 9, ttlMs: 60_000 };
  for (let i = 0; i < 10; i++) settler.sendLater(question, { op: "cancel", hold: `c${i}` });
  for (let i = 0; i <= 10_000; i++) settler.sendLater(question, { op: "commit", hold: `h${i}`, report: { cost: 3 } });
  assert.deepEqual(settler.stats(), { pendingCommits: 10_000, lostCommits: 1 });
  assert.match(String(logged), /"hold":"h10000","key":"k","limit":"5\/min","estimate":9,"report":\{"cost":3\}/);
  settler.stop("closed");
  assert.deepEqual([settler.stats(), logged.length], [{ pendingCommits: 0, lostCommits: 10_001 }, 10_001]);
});

test("too many waiters make a call ask again within its budget", async (t) => {
  const busy = says(503, { status: 503, may_have_charged: false, error: { code: "busy", message: "too many requests are waiting" } });
  const { url, posts } = await mock(t, (res) => (posts.length < 3 ? busy : says(200, anything))(res));
  assert.equal(await new Limitd({ urls: [url], ...patient }).acquire({ key: "k", limit: "concurrent:1", maxWaitMs: 700_000 }, () => "done"), "done");
  assert.deepEqual(posts.map(([, body]) => body.wait), ["600000ms", "600000ms", "600000ms", undefined]);
});

test("replies are read however they are split", async () => {
  const { Parser, ErrorReply } = await internal("wire.js");
  const input = new TextEncoder().encode("*3\r\n:-1\r\n*1\r\n:1798168124668\r\n$4\r\né\r\n\r\n+OK\r\n-ERR no\r\n$-1\r\n*0\r\n$0\r\n\r\n");
  for (let size = 1; size <= input.length; size++) {
    const [parser, replies, buffer] = [new Parser(), [] as unknown[], new Uint8Array(size)];
    for (let at = 0; at < input.length; at += size) {
      buffer.set(input.subarray(at, at + size)); // a socket reuses its buffer
      parser.feed(buffer.subarray(0, input.length - at), (reply: unknown) => replies.push(reply));
    }
    assert.deepEqual(replies, [[-1, [1798168124668], "é\r\n"], "OK", new ErrorReply("ERR no"), null, [], ""]);
  }
  for (const bad of ["HTTP/1.1 400", ":1x\r\n", "*1\r\n".repeat(9), `+${"x".repeat(1 << 20)}`]) {
    assert.throws(() => new Parser().feed(new TextEncoder().encode(bad), assert.fail), /not RESP|too large/);
  }
});

test("the package bundles and runs without Node's modules", async (t) => {
  const { url } = await mock(t, says(200, anything));
  const stdin = { contents: 'export * from "limitd";', resolveDir: process.cwd() };
  for (const conditions of [[], ["workerd", "worker"], ["edge-light", "node"]]) {
    const { outputFiles } = await build({ stdin, bundle: true, write: false, platform: "neutral", conditions, format: "iife", globalName: "sdk" });
    const web = { fetch, Response, Headers, ReadableStream, URL, TextEncoder, TextDecoder, AbortController, AbortSignal, DOMException };
    const edge = runInNewContext(`${outputFiles[0]?.text}; sdk`, { ...web, crypto, performance, setTimeout, clearTimeout });
    const limitd = new edge.Limitd({ urls: [url], ...patient });
    assert.equal(await (await limitd.reserve({ key: "k", limit: "5/min" }, () => new Response("hello"))).text(), "hello");
    assert.throws(() => new edge.Limitd({ addrs: ["127.0.0.1:1"] }), /in this runtime, use urls/);
  }
});

test("Hono's context and requests have an address", async (t) => {
  const app = new Hono().get("/", (c) => c.json([ipKey(c), ipKey(c.req), ipKey(c.req.raw), ipKey(c, 1)]));
  const listener = getRequestListener(app.fetch, { overrideGlobalObjects: false });
  const { url } = await mock(t, (res, req) => listener(req, res));
  const response = await fetch(url, { headers: { "X-Forwarded-For": "192.0.2.1" } });
  assert.deepEqual(await response.json(), ["127.0.0.1", "127.0.0.1", "127.0.0.1", "192.0.2.1"]);
});

test("addresses", () => {
  const request = new Request("http://127.0.0.1/", { headers: { "X-Forwarded-For": "1.2.3.256, 1:2:3:4:5:6:7:8, fe80::1%eth0" } });
  assert.deepEqual([1, 2, 3].map((n) => ipKey(request, n)), ["fe80::/64", "1:2:3:4::/64", "unknown"]);
  assert.equal(clientIp(request, 0, "::ffff:127.0.0.1"), "127.0.0.1");
  assert.throws(() => clientIp(request), TypeError);
});

test("a node that refuses a call ends an outage", async (t) => {
  let clock = 0;
  let answer = says(404, "no route");
  t.mock.method(performance, "now", () => clock);
  for (const refusal of [answer, problem(403, "forbidden")]) {
    answer = (res) => {
      clock += 600;
      return problem(503, "clusterdown")(res);
    };
    const { url } = await mock(t, (res) => answer(res));
    const limitd = new Limitd({ urls: [url], timeoutMs: 1000, fallback: "open", fallbackTimeoutMs: 500, onError() {} });
    for (let i = 0; i < 5; i++) assert.equal((await limitd.take("k", "1/1h")).reason, "fallback");
    answer = refusal;
    clock += 600;
    for (let i = 0; i < 3; i++) await assert.rejects(limitd.take("k", "1/1h"));
  }
});

test("an outage keeps a policy's denials, and is forgotten after a lull", async (t) => {
  let [up, silent, skipped] = [false, false, 0];
  const realNow = performance.now.bind(performance);
  t.mock.method(performance, "now", () => realNow() + skipped);
  const denial = says(429, { ...admission, allowed: false, reason: "banned" });
  const node = await mock(t, (res, req) => {
    if (up) return says(200, admission)(res);
    if (silent) return req.socket.destroy();
    if (req.url?.includes("check")) return denial(res);
    skipped = patient.timeoutMs;
    return problem(503, "clusterdown")(res);
  });
  const limitd = new Limitd({ urls: [node.url], ...patient, fallbackTimeoutMs: 60_000 });
  await assert.rejects(limitd.take("k", "5/min"));
  assert.equal((await limitd.check("p", { user: "ann" }, { fallback: "open" })).reason, "banned");

  silent = true;
  await assert.rejects(limitd.take("k", "5/min", { signal: AbortSignal.timeout(500) }));
  up = true;
  skipped += 2000;
  await Promise.all(Array.from({ length: 20 }, () => limitd.take("k", "5/min")));
});
