// Plays the calls of sdk/scenarios.json on the Node SDK. See sdk/README.md.
// The argument names the middleware behind /app: express, hono or fetch.
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { getRequestListener, type HttpBindings } from "@hono/node-server";
import express from "express";
import { type Context, Hono } from "hono";
import { type Attributes, type Decision, DeniedError, type Hold, type HoldCall, HoldLostError } from "limitd";
import { ipKey, Limitd, LimitdError, LocalLimit, UnavailableError } from "limitd";

interface Step {
  client: { name: string; urls: string[]; timeout_ms: number; fallback?: "open" | "local"; fallback_timeout_ms?: number; local_count: number };
  op: "take" | "reserve" | "acquire";
  key: string;
  limit: string;
  policy?: string;
  attributes: Attributes;
  cost?: number;
  max_wait_ms?: number;
  ttl_ms?: number;
  gate?: string;
  work?: "commit" | "raise" | "await_loss";
  actual?: number;
  actuals?: Record<string, number>;
  proxies?: number;
}

const clients = new Map<string, Limitd>();
const raised = new Error("raised");

function clientOf({ client }: Step): Limitd {
  const limitd = clients.get(client.name) ?? new Limitd({
    urls: client.urls,
    timeoutMs: client.timeout_ms,
    fallback: client.fallback === "local" ? new LocalLimit(client.local_count, 3_600_000) : client.fallback,
    fallbackTimeoutMs: client.fallback_timeout_ms,
  });
  clients.set(client.name, limitd);
  return limitd;
}

function callOf(step: Step, address?: (proxies: number) => string): HoldCall {
  const options = { cost: step.cost, maxWaitMs: step.max_wait_ms, ttlMs: step.ttl_ms };
  if (step.policy !== undefined) return { ...options, policy: step.policy, attributes: step.attributes };
  return { ...options, key: step.key + (step.proxies === undefined ? "" : address?.(step.proxies)), limit: step.limit };
}

async function work(step: Step, hold: Hold): Promise<Decision> {
  if (step.gate) await (await fetch(step.gate)).text();
  if (step.work === "await_loss" && !hold.signal.aborted) await once(hold.signal, "abort");
  hold.signal.throwIfAborted();
  if (step.work === "raise") throw raised;
  if (step.work === "commit") hold.report({ cost: step.actual, costs: step.actuals });
  return hold;
}

function run(step: Step): Promise<Decision> {
  const [limitd, options] = [clientOf(step), { cost: step.cost, maxWaitMs: step.max_wait_ms }];
  if (step.op !== "take") return limitd[step.op](callOf(step), (hold) => work(step, hold));
  return step.policy === undefined ? limitd.take(step.key, step.limit, options) : limitd.check(step.policy, step.attributes, options);
}

function kindOf(error: unknown): string {
  if (error instanceof DeniedError) return "denied";
  if (error instanceof HoldLostError) return "lost";
  if (error instanceof UnavailableError) return "unavailable";
  if (error instanceof LimitdError) return "invalid";
  return error === raised ? "raised" : String(error);
}

type Env = { Bindings: HttpBindings };
const stepOf = (header?: string | null): Step => JSON.parse(header ?? "");

const hono = new Hono<Env>().get("/app", (context, next) => {
  const step = stepOf(context.req.header("X-Call"));
  const describe = (c: Context<Env>) => callOf(step, (n) => ipKey(c.req.raw, n, c.env.incoming.socket.remoteAddress));
  return clientOf(step).hono(describe)(context, next);
}, (context) => context.text("ok"));

const plain = getRequestListener((request, env) => {
  const step = stepOf(request.headers.get("X-Call"));
  const describe = (r: Request) => callOf(step, (n) => ipKey(r, n, env.incoming.socket.remoteAddress));
  return clientOf(step).protect(describe, () => new Response("ok"))(request);
});

const app = express();
app.post("/call", express.json(), (req, res) => {
  run(req.body).then(
    (decision) => res.json({ ...decision, retry_after_ms: decision.retryAfterMs }),
    (error: unknown) => res.json({ error: kindOf(error), detail: String(error) }),
  );
});
if (process.argv[2] === "express") {
  app.get("/app", (req, res, next) => {
    const step = stepOf(req.get("X-Call"));
    clientOf(step).express((r) => callOf(step, (n) => ipKey(r, n)))(req, res, next);
  }, (_req, res) => res.send("ok"));
} else {
  const listener = process.argv[2] === "hono" ? getRequestListener(hono.fetch) : plain;
  app.get("/app", (req, res) => listener(req, res));
}
// The first fetch compiles its HTTP parser. On a busy machine, that could outlast the short ttl of a permit.
const warm = app.listen(0, "127.0.0.1");
await once(warm, "listening");
await (await fetch(`http://127.0.0.1:${(warm.address() as AddressInfo).port}/`)).text();
warm.close();
app.listen(Number(process.env.PORT), "127.0.0.1");
