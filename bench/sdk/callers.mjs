// Usage: callers.mjs SDK_FILE limitd|redis ADDRS CALLERS WARMUP_SECONDS SECONDS. See bench/run/sdk.go.
import { createRequire } from "node:module";

const [sdk, server, addrs, callers, warmup, seconds] = process.argv.slice(2);

async function decider() {
  if (server === "limitd") {
    const { Limitd } = await import(sdk);
    const client = new Limitd({ addrs: addrs.split(",") });
    return [(key) => client.take(key, "1000/1h"), (decision) => decision.allowed];
  }
  const require = createRequire(new URL("../../e2e/libraries/node/package.json", import.meta.url));
  const Redis = require("ioredis");
  const { RateLimiterRedis } = require("rate-limiter-flexible");
  const limiter = new RateLimiterRedis({ storeClient: new Redis(`redis://${addrs}`), points: 1000, duration: 3600 });
  return [(key) => limiter.consume(key), (result) => result.consumedPoints <= 1000];
}

const [take, allowed] = await decider();

async function measure(span) {
  const began = performance.now();
  const before = process.cpuUsage();
  let calls = 0;
  const caller = async () => {
    for (; performance.now() < began + span * 1000; calls++) {
      if (!allowed(await take(`key:${Math.floor(Math.random() * 100_000)}`))) throw new Error("a call was denied");
    }
  };
  await Promise.all(Array.from({ length: Number(callers) }, caller));
  const cpu = process.cpuUsage(before);
  return [calls, (performance.now() - began) / 1000, (cpu.user + cpu.system) / 1e6].join(" ");
}

await measure(Number(warmup));
console.log(await measure(Number(seconds)));
process.exit(0);
