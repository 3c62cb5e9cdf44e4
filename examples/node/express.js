// An Express route that each address may call 5 times in 10 minutes.
//
//   npm ci && node express.js
//
// Behind a proxy, set Express's "trust proxy" to the number of proxies.
import { setTimeout as sleep } from "node:timers/promises";
import express from "express";
import Redis from "ioredis";

const { LIMITD_ADDR = "127.0.0.1:6381,127.0.0.1:6382,127.0.0.1:6383", LIMITD_PASSWORD, PORT = 8000 } = process.env;

// Without the offline queue, a call to a dead node fails at once and moves on.
const options = { password: LIMITD_PASSWORD, commandTimeout: 2000, enableOfflineQueue: false, maxRetriesPerRequest: 0 };
const nodes = LIMITD_ADDR.split(",").map((addr) =>
  new Redis(`redis://${addr}`, options).on("error", (error) => console.warn(`limitd: ${error.message}`)));
let current = 0;

async function take(key, limit) {
  const id = crypto.randomUUID(); // the same for every try, so the call is charged once
  for (const deadline = Date.now() + 5000; Date.now() < deadline; await sleep(50)) {
    const node = current;
    try {
      return await nodes[node].call("RL.TAKE", key, limit, "ID", id);
    } catch (error) {
      if (error.name === "ReplyError" && !/^(CLUSTERDOWN|TRYAGAIN|LOADING|BUSY|INDOUBT) /.test(error.message)) throw error;
      current = (node + 1) % nodes.length;
    }
  }
  throw Object.assign(new Error("limitd is unavailable"), { status: 503, headers: { "Retry-After": 1 } });
}

const rateLimit = (name, limit) => async (req, res, next) => {
  const [allowed, , remaining, retryAfterMs] = await take(`${name}:${req.ip}`, limit);
  res.set("RateLimit-Remaining", remaining);
  if (allowed) return next();
  res.set({ "Retry-After": Math.max(1, Math.ceil(retryAfterMs / 1000)), "Cache-Control": "no-store" }).sendStatus(429);
};

express()
  .get("/hello", rateLimit("hello", "log:5/10m"), (req, res) => res.send("hello\n"))
  .listen(PORT, "127.0.0.1");
