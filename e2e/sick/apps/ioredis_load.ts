// Sends 1,000 calls a second on one connection to the URL in its argument, until SIGTERM. It then
// prints a line for each call: the Unix time and the latency in microseconds, and the outcome.
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";

const redis = new Redis(process.argv[2]);
redis.on("error", () => {}); // The calls report their own errors.
const micros = (): number => Math.round((performance.timeOrigin + performance.now()) * 1000);

async function call(): Promise<string> {
  const sent = micros();
  const outcome = await redis.incr("ioredis/steady").then(
    () => "admitted",
    (error: Error) => error.message.split(" ")[0],
  );
  return `${sent} ${micros() - sent} ${outcome}`;
}

await redis.ping();
const calls: Promise<string>[] = [];
const began = performance.now();
const timer = setInterval(() => {
  while (calls.length < performance.now() - began) {
    calls.push(call());
  }
}, 1);
const terminated = once(process, "SIGTERM");
console.log("started");
await terminated;
clearInterval(timer);

await Promise.race([Promise.all(calls), sleep(5000, undefined, { ref: false })]);
redis.disconnect(); // This fails the calls that are still waiting.
console.log((await Promise.all(calls)).join("\n"));
