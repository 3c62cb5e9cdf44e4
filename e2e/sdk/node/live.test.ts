// What only the Node SDK has, against a real node: kinds of streams, the end of the process, and automatic IDs.
// It also runs against the last release. RunNodeLive in e2e/framework/sdktest sets the variables.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { PassThrough, Readable, Writable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { after, describe, it, type TestContext } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { errorResponse, type Hold, Limitd, type Options } from "limitd";

const { ADDR = "", URL: url = "" } = process.env;
const patient = { timeoutMs: 50_000, attemptTimeoutMs: 50_000 };
const LIMIT = "log:100/1h";

async function until(done: () => unknown): Promise<void> {
  for (const deadline = Date.now() + 50_000; !(await done()); await sleep(10)) assert.ok(Date.now() < deadline, `never: ${done}`);
}

async function left(key: string, limit = LIMIT): Promise<number> {
  const response = await fetch(`${url}/v1/take`, { method: "POST", body: JSON.stringify({ key, limit, peek: true }) });
  return (await response.json()).remaining;
}

/** A proxy to the node, which records what clients send, and can stop forwarding it. */
async function proxy(t: TestContext, transport: string) {
  const state = { sent: [] as string[], silent: false, options: {} as Options };
  const sockets: Socket[] = [];
  const server = createServer((down) => {
    const up = connect(Number((transport === "addrs" ? ADDR : url).split(":").at(-1)), "127.0.0.1");
    sockets.push(down, up);
    down.on("data", (bytes) => state.sent.push(String(bytes)) && !state.silent && up.write(bytes));
    up.on("data", (bytes) => state.silent || down.write(bytes));
    for (const socket of [up, down]) socket.on("error", () => {}).on("close", () => [up.destroy(), down.destroy()]);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => [server.close(), sockets.map((socket) => socket.destroy())]);
  const address = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  state.options = transport === "addrs" ? { addrs: [address] } : { urls: [`http://${address}`] };
  return state;
}

const newCall = () => ({ key: crypto.randomUUID(), limit: LIMIT, cost: 60 });
const bytes = (text: string) => new TextEncoder().encode(text);
const rejection = (promise: Promise<unknown>) => promise.then(() => assert.fail("no error"), (error: unknown) => error);

/** One chunk and then silence. Its clean-up takes a while, and reports a cost of 25. */
function stalling(hold: Hold): ReadableStream<Uint8Array> {
  return new ReadableStream({
    start: (controller) => controller.enqueue(bytes("a")),
    cancel: () => sleep(20).then(() => hold.report({ cost: 25 })),
  });
}

function onTransport(transport: string, nodes: Options): void {
  void describe(transport, { concurrency: true }, () => {
    const limitd = new Limitd({ ...nodes, ...patient });

    it("returns what released programs expect", async () => {
      const call = { key: crypto.randomUUID(), limit: "concurrent:1" };
      for (let i = 0; i < 10; i++) await limitd.acquire(call, () => Response.json({ i }));
      class Reply extends Response {}
      assert.ok((await limitd.acquire(call, () => new Reply("a"))) instanceof Reply);
      const reader = (await limitd.acquire(call, () => new Blob(["ab"]).stream())).getReader({ mode: "byob" });
      assert.equal((await reader.read(new Uint8Array(9))).value?.length, 2);
      assert.equal((await reader.read(new Uint8Array(9))).done, true);
    });

    it("counts a failure if work returns because its signal has aborted", async (t) => {
      const [link, stop] = [await proxy(t, transport), new AbortController()];
      const call = { policy: "always", attributes: { user: crypto.randomUUID() }, signal: stop.signal };
      await new Limitd({ ...link.options, ...patient }).reserve(call, () => stop.abort());
      assert.match(link.sent.join(""), /outcome.{1,12}fail/is);
    });

    it("commits work that outlasts close", async () => {
      const [call, client] = [newCall(), new Limitd({ ...nodes, ...patient })];
      await client.reserve(call, async (hold) => {
        hold.report({ cost: 25 });
        const closing = client.close({ timeoutMs: 6000 });
        await once(hold.signal, "abort");
        await closing;
      });
      await until(async () => (await left(call.key)) === 75);
    });

    it("keeps the encoding of a Readable", async () => {
      for (const encoding of ["utf8", "hex", "base64", "latin1"] as const) {
        const source = Readable.from([Buffer.from("héllo")], { objectMode: false, encoding });
        const stream = await limitd.reserve(newCall(), (hold) => hold.stream(source));
        assert.equal((await stream.toArray()).join(""), Buffer.from("héllo").toString(encoding));
      }
    });

    it("abandons a reserve whatever the reason of its signal", async (t) => {
      const [link, call, stop] = [await proxy(t, transport), newCall(), new AbortController()];
      const client = new Limitd({ ...link.options, ...patient, onError() {} });
      await client.take(crypto.randomUUID(), LIMIT); // opens the connection
      link.silent = true;
      const failure = rejection(client.reserve({ ...call, signal: stop.signal }, () => {}));
      await until(() => link.sent.join("").includes(call.key));
      stop.abort(await rejection(limitd.reserve({ ...call, cost: 101 }, () => {})));
      await failure;
      await until(() => /abandon/i.test(link.sent.join("")));
      await client.close({ timeoutMs: 1 });
    });

    it("ties a stream or response that the work made, and counts a report from its clean-up", async () => {
      for (const wrap of [(body: ReadableStream) => body, (body: ReadableStream) => new Response(body, { status: 201, headers: { a: "b" } })]) {
        const call = newCall();
        const result = await limitd.reserve(call, (hold) => wrap(stalling(hold)));
        if (result instanceof Response) assert.deepEqual([result.status, result.headers.get("a")], [201, "b"]);
        const reader = (result instanceof Response ? result.body as ReadableStream : result).getReader();
        assert.deepEqual((await reader.read()).value, bytes("a"));
        const pending = reader.read();
        assert.equal(await left(call.key), 40);
        await reader.cancel();
        assert.deepEqual([(await pending).done, await left(call.key)], [true, 75]);
      }
    });

    it("does not wait for a reader of a fetched response or of a text", async () => {
      const call = { key: crypto.randomUUID(), limit: "concurrent:1", ttlMs: 600_000 };
      let fetched: Response | undefined;
      assert.equal(await limitd.acquire(call, async () => (fetched = await fetch(`${url}/healthz`))), fetched);
      assert.equal(await left(call.key, call.limit), 1);
      const text = await limitd.acquire(call, () => Response.json({ a: 1 }));
      await until(async () => (await left(call.key, call.limit)) === 1);
      assert.deepEqual(await text.json(), { a: 1 });
    });

    it("ties a Readable, and destroys it when the consumer leaves", async () => {
      const [call, source] = [newCall(), new Readable({ read() {} })];
      source.push("a");
      const stream = await limitd.reserve(call, (hold) => hold.stream(source.on("close", () => hold.report({ cost: 25 }))));
      assert.ok(stream instanceof Readable && !stream.readableObjectMode);
      const leaves = new Writable({ write: () => void leaves.destroy() });
      await assert.rejects(pipeline(stream, leaves), { code: "ERR_STREAM_PREMATURE_CLOSE" });
      await until(async () => (await left(call.key)) === 75);
      assert.ok(source.destroyed);
    });

    it("ends a stream when the signal aborts, when the work throws, and at close", async () => {
      const [aborted, thrown, closed, stop] = [newCall(), newCall(), newCall(), new AbortController()];
      const stream = await limitd.reserve({ ...aborted, signal: stop.signal }, stalling);
      stop.abort();
      await assert.rejects(new Response(stream).text(), { name: "AbortError" });
      await assert.rejects(limitd.reserve(thrown, (hold) => hold.stream(stalling(hold)) && assert.fail("raised")), /raised/);
      const own = new Limitd({ ...nodes, ...patient });
      const open = await own.reserve(closed, stalling);
      await own.close({ timeoutMs: 50_000 });
      assert.deepEqual(await Promise.all([aborted, thrown, closed].map(({ key }) => left(key))), [75, 75, 75]);
      await assert.rejects(open.getReader().read(), { code: "closed" });
      await assert.rejects(own.take("k", LIMIT, { fallback: "open" }), { code: "closed" });
    });

    it("ends a stream that nobody reads, but not a slow one", async () => {
      const [unread, slow] = [{ ...newCall(), ttlMs: 7500 }, { ...newCall(), ttlMs: 7500 }];
      const items = await limitd.reserve(slow, (hold) => hold.stream((async function* () {
        await limitd.reserve(unread, stalling);
        const quiet = { ...newCall(), ttlMs: 7500 };
        await limitd.reserve(quiet, (own) => (own.report({ cost: 25 }), new Response(new ReadableStream())));
        const unpiped = { ...newCall(), ttlMs: 7500 };
        const readable = await limitd.reserve(unpiped, (own) => (own.report({ cost: 25 }), own.stream(new PassThrough())));
        readable.unpipe(readable.pipe(new PassThrough()));
        const released = { ...newCall(), ttlMs: 7500 };
        const reader = (await limitd.reserve(released, (own) => (own.report({ cost: 25 }), new ReadableStream()))).getReader();
        reader.read().catch(() => {});
        await new Promise(setImmediate);
        reader.releaseLock();
        for (const { key } of [unread, quiet, unpiped, released]) await until(async () => (await left(key)) === 75);
        yield "late";
      })()));
      assert.deepEqual(await Readable.from(items).toArray(), ["late"]);
      assert.equal(await left(slow.key), 40);
    });

    it("ends the stream of a lost hold", async () => {
      const call = { ...newCall(), id: crypto.randomUUID(), ttlMs: 7500 };
      const stream = await limitd.reserve(call, stalling);
      await fetch(`${url}/v1/holds/${call.id}/cancel`, { method: "POST", body: "{}" });
      await assert.rejects(new Response(stream).text(), { name: "HoldLostError" });
    });

    it("charges work that was cancelled", async () => {
      class APIUserAbortError extends Error {}
      const premature = Object.assign(new Error("closed"), { code: "ERR_STREAM_PREMATURE_CLOSE" });
      for (const [error, want] of [[AbortSignal.abort().reason, 40], [new APIUserAbortError(), 40], [premature, 40], [new Error("other"), 100]]) {
        const call = newCall();
        assert.equal(await rejection(limitd.reserve(call, () => Promise.reject(error))), error);
        assert.equal(await left(call.key), want);
      }
    });

    it("releases a hold whose answer the caller did not wait for", async () => {
      const [call, own] = [newCall(), new Limitd({ ...nodes, ...patient })];
      await own.take(call.key, "1/1h");
      const stop = new AbortController();
      const reserving = rejection(own.reserve({ ...call, signal: stop.signal }, () => assert.fail("the work ran")));
      await new Promise(setImmediate);
      stop.abort();
      assert.equal(await reserving, stop.signal.reason);
      await own.close({ timeoutMs: 50_000 });
      if (transport === "addrs") assert.equal(await left(call.key), 100); // over HTTP, a plain cancel on an older node can overtake
    });

    it("waits beyond the timeout at a healthy node, and falls back when it falls silent", async (t) => {
      const [link, call] = [await proxy(t, transport), { key: crypto.randomUUID(), limit: "concurrent:1", ttlMs: 600_000 }];
      const waiter = new Limitd({ ...link.options, timeoutMs: 4000, fallback: "open", fallbackTimeoutMs: 4000, onError() {} });
      await limitd.acquire(call, async () => {
        // A machine that stalls for the whole timeout is an outage, so this may take another go.
        await until(() => waiter.acquire({ ...call, maxWaitMs: 4500 }, () => false).catch((error) => error.name === "DeniedError"));
        link.sent.length = 0;
        const waiting = waiter.acquire({ ...call, maxWaitMs: 600_000 }, (hold) => hold.reason);
        await until(() => link.sent.join().includes(call.key));
        link.silent = true;
        assert.equal(await waiting, "fallback");
      });
      await waiter.close({ timeoutMs: 0 });
    });

    it("does not wait for a denial that a rule has charged", { timeout: 50_000 }, async () => {
      const attributes = { user: crypto.randomUUID() };
      assert.ok((await limitd.check("always", attributes)).allowed);
      assert.equal((await limitd.check("always", attributes, { maxWaitMs: 86_400_000 })).allowed, false);
      const denied = await rejection(limitd.reserve({ policy: "always", attributes, maxWaitMs: 86_400_000 }, () => {}));
      const response = errorResponse(denied);
      assert.deepEqual([response.status, response.headers.get("RateLimit"), (await response.json()).error.scope], [429, null, undefined]);
    });

    it("has the codes of the HTTP API, and the time until the next unit", async () => {
      const call = { ...newCall(), cost: 1, id: crypto.randomUUID() };
      await limitd.take(call.key, LIMIT, { id: call.id });
      await limitd.reserve(call, () => {});
      await assert.rejects(limitd.take(call.key, LIMIT, { id: call.id, cost: 2 }), { code: "id_conflict" });
      await assert.rejects(limitd.reserve(call, () => {}), { code: "hold_conflict" });
      await assert.rejects(limitd.check("absent", {}), { code: "unknown_policy" });
      await assert.rejects(limitd.take("k", "often"), { code: "invalid_request" });
      const handler = limitd.protect(() => ({ key: call.key, limit: "10/10h", cost: 4 }), () => new Response());
      assert.equal((await handler(new Request(url))).headers.get("RateLimit"), '"default";r=6;t=3600');
    });

    it("lets the process end when idle, and logs a commit that is left", { timeout: 50_000 }, async (t) => {
      const run = (options: Options, code: string) => promisify(execFile)(process.execPath, ["--input-type=module", "-e",
        `import { Limitd } from "limitd"; const limitd = new Limitd(${JSON.stringify(options)}); ${code}`], { signal: t.signal });
      assert.equal((await run({ ...nodes, ...patient }, 'console.log((await limitd.take("idle", "1000/1s")).allowed)')).stdout, "true\n");
      const { stderr } = await run({ ...nodes, ...patient }, `await limitd.reserve({ key: "exit:${transport}", limit: "${LIMIT}" }, (hold) => {
        hold.report({ cost: 7 });
        queueMicrotask(() => setImmediate(process.exit));
      })`);
      assert.match(stderr, /a commit is lost: .*"key":"exit:.*"cost":7/);
    });
  });
}

// A failed test can leave a hold that is renewed for ever, which would keep its failure from being reported.
after(() => void setTimeout(() => process.exit(1), 60_000).unref());

void describe("holds", { concurrency: true, timeout: 180_000 }, () => {
  onTransport("addrs", { addrs: [ADDR] });
  onTransport("urls", { urls: [url] });
});

it("writes the calls of one tick together, and shortens automatic IDs once there are many", async (t) => {
  const link = await proxy(t, "addrs");
  const limitd = new Limitd({ ...link.options, timeoutMs: 20_000 });
  const take = (options = {}) => limitd.take("many", "1000000/1s", options);
  await Promise.all(Array.from({ length: 10 }, () => take()));
  // A node that refuses NEWID gets them twice.
  assert.match(link.sent.map((text) => text.match(/RL\.TAKE/g)?.length).filter(Boolean).join(), /^10(,10)?$/);
  assert.doesNotMatch(link.sent.join(), /IDTTL/);
  await Promise.all(Array.from({ length: 5000 }, () => take())); // half of limits.max_ids
  await until(async () => (await take()) && link.sent.at(-1)?.includes("IDTTL\r\n$7\r\n28000ms"));
  await take({ id: "mine" });
  assert.doesNotMatch(link.sent.at(-1) ?? "", /IDTTL/);
});

it("takes neither the other listener nor a port without TLS for an outage", async () => {
  const open = { ...patient, fallback: "open", fallbackTimeoutMs: 50_000 } as const;
  await assert.rejects(new Limitd({ addrs: [new URL(url).host], ...open }).take("k", LIMIT), { code: "unexpected_response" });
  await assert.rejects(new Limitd({ urls: [`http://${ADDR}`], ...open }).take("k", LIMIT), { code: "unexpected_response", message: /use addrs/ });
  assert.ok((await new Limitd({ urls: [`http://${ADDR}`, url], ...patient }).take("k", "1000/1s")).allowed);
  await assert.rejects(new Limitd({ addrs: [ADDR], tls: true, ...open }).take("k", LIMIT), { code: "tls" });
  await assert.rejects(new Limitd({ urls: [url.replace("http", "https")], ...open }).take("k", LIMIT), { code: "tls" });
  assert.ok((await new Limitd({ addrs: [new URL(url).host, ADDR], ...patient }).take("k", "1000/1s")).allowed);
});
