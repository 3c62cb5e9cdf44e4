// The client of TestSDKRegionalConnectionsAreGivenBack. The argument is a non-voter that allows it 20 connections.
import assert from "node:assert/strict";
import { subscribe } from "node:diagnostics_channel";
import { setTimeout as sleep } from "node:timers/promises";
import { Limitd } from "limitd";

const sockets = [];
subscribe("net.client.socket", ({ socket }) => sockets.push(socket));
const open = () => sockets.filter((socket) => !socket.destroyed).length;

const limitd = new Limitd({ addrs: [process.argv[2]], timeoutMs: 30_000, attemptTimeoutMs: 15_000 });
const burst = (size) => Promise.all(Array.from({ length: size }, (_, i) => limitd.check("central", { user: String(i) })));

await burst(1); // learns the node's role
await burst(8);
assert(open() >= 8, `${open()} connections carried 8 checks`);
for (const deadline = Date.now() + 60_000; open() > 1; await sleep(50)) assert(Date.now() < deadline, "idle connections stay open");

const before = sockets.length;
await burst(200);
assert(sockets.length - before <= 64, `${sockets.length - before} connections were tried, so refused ones were tried again`);
assert.equal(open(), 1);
await limitd.close();
