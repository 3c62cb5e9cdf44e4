// Plays the calls of sdk/scenarios.json on the Node SDK. See sdk/README.md.
// The arguments name the middleware behind /app (express, hono or fetch) and the transport (addrs or urls).
import assert from "node:assert";
import { once, setMaxListeners } from "node:events";
import type { AddressInfo } from "node:net";
import { Readable } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";
import { getRequestListener, type HttpBindings } from "@hono/node-server";
import express, { type ErrorRequestHandler } from "express";
import { type Context, Hono } from "hono";
import { type Attributes, type Decision, DeniedError, type Hold, type HoldCall, HoldLostError } from "limitd";
import { holdOf, ipKey, type Limit, Limitd, LimitdError, LocalLimit, type MiddlewareOptions, UnavailableError } from "limitd";

interface Settings {
  name: string;
  addrs: string[];
  urls: string[];
  user?: string;
  password?: string;
  tls?: boolean;
  timeout_ms: number;
  attempt_timeout_ms?: number;
  fallback?: "open" | "local";
  fallback_timeout_ms?: number;
  follow_leader?: boolean;
  local_count: number;
  close_timeout_ms?: number;
}

interface Step {
  client: Settings;
  op: string;
  id?: string;
  key: string;
  limit: string;
  limits?: Limit[];
  policy?: string;
  attributes: Attributes;
  cost?: number;
  max_wait_ms?: number;
  ttl_ms?: number;
  gate?: string;
  work?: "commit" | "raise" | "await_loss" | "await_abort" | "late_report" | "stream";
  stream?: "end" | "drop" | "fail" | "fail_first" | "block";
  report_first?: boolean;
  after_loss?: boolean;
  workers?: number;
  jobs?: number;
  actual?: number;
  actuals?: Record<string, number>;
  proxies?: number;
  refund?: boolean;
  settle?: Record<string, "ok" | "fail" | "free">;
  outcome?: "ok" | "fail";
  status?: number;
  refusal?: "page" | "raise";
  async?: boolean;
}

interface FurtherStep extends Step {
  policy: string;
  rule: string;
  id: string;
  name: string;
  values: Record<string, number>;
  to?: number;
  for_ms?: number;
  url: string;
  units: number;
  note?: string;
  state?: "ok";
  over?: number;
  period?: string;
  ended?: boolean;
  ended_from?: string;
  ended_before?: string;
  override: string[];
}

const clients = new Map<string, Limitd>();
const aborts = new Map<string, AbortController>();
const raised = new Error("raised");

function clientOf({ client }: Step): Limitd {
  const limitd = clients.get(client.name) ?? new Limitd({
    ...(process.argv[3] === "addrs" ? { addrs: client.addrs, tls: client.tls } : { urls: client.urls }),
    user: client.user,
    password: client.password,
    timeoutMs: client.timeout_ms,
    attemptTimeoutMs: client.attempt_timeout_ms,
    fallback: client.fallback === "local" ? new LocalLimit(client.local_count, 3_600_000) : client.fallback,
    fallbackTimeoutMs: client.fallback_timeout_ms,
    followLeader: client.follow_leader,
  });
  clients.set(client.name, limitd);
  return limitd;
}

function callOf(step: Step, address?: (proxies: number) => string): HoldCall {
  const options = { cost: step.cost, maxWaitMs: step.max_wait_ms, ttlMs: step.settle ? undefined : step.ttl_ms };
  if (step.limits) return { ...options, limits: step.limits };
  if (step.policy !== undefined) return { ...options, policy: step.policy, attributes: step.attributes };
  return { ...options, key: step.key + (step.proxies === undefined ? "" : address?.(step.proxies)), limit: step.limit };
}

/** The signal that /abort aborts. */
function signalOf({ client }: Step): AbortSignal {
  const abort = aborts.get(client.name) ?? new AbortController();
  aborts.set(client.name, abort);
  setMaxListeners(0, abort.signal);
  return abort.signal;
}

async function passGate({ gate }: Step): Promise<void> {
  if (gate) await (await fetch(gate)).text();
}

const report = (step: Step, hold: Hold) => hold.report({ cost: step.actual, costs: step.actuals });

/** What comes before the `work` of a call or a handler. */
async function prepare(step: Step, hold: Hold | undefined): Promise<void> {
  if (step.report_first) hold?.report({ costs: step.actuals, outcome: step.outcome });
  await passGate(step);
  if (step.after_loss && hold && !hold.signal.aborted) await once(hold.signal, "abort");
}

async function work(step: Step, hold: Hold): Promise<Hold> {
  await prepare(step, hold);
  if (step.work?.startsWith("await_") && !hold.signal.aborted) await once(hold.signal, "abort");
  if (!step.after_loss) hold.signal.throwIfAborted();
  if (step.work === "raise") throw raised;
  if (step.work === "commit") report(step, hold);
  return hold;
}

async function* source(step: Step, hold: Hold): AsyncGenerator<number> {
  if (step.stream === "fail_first") throw raised;
  yield 1;
  if (step.stream === "fail") throw raised;
  if (step.stream === "block") await passGate(step);
  yield 2;
  report(step, hold);
  yield 3;
}

async function consume(step: Step, items: AsyncIterable<number>): Promise<void> {
  for await (const item of items) {
    if (item === 1 && step.stream !== "block") await passGate(step);
    if (step.stream === "drop") break;
  }
}

async function compete(step: Step, call: HoldCall): Promise<object> {
  let [started, running, overlap] = [0, 0, 0];
  const done = await Promise.all(Array.from({ length: step.workers ?? 0 }, async () => {
    let mine = 0;
    while (started < (step.jobs ?? 0)) {
      mine += await clientOf(step).acquire(call, async () => {
        if (started++ >= (step.jobs ?? 0)) return 0;
        overlap = Math.max(overlap, ++running);
        await sleep(5);
        running--;
        return 1;
      });
    }
    return mine;
  }));
  return { fewest: Math.min(...done), overlap };
}

async function decide(step: Step, signal: AbortSignal, id = step.id): Promise<Decision> {
  const [limitd, call] = [clientOf(step), { ...callOf(step), signal, id }];
  const op = step.op as "reserve" | "acquire";
  if (step.op === "peek") return limitd.peek(call);
  if (step.op === "take") {
    const options = { cost: step.cost, maxWaitMs: step.max_wait_ms, signal, id };
    if (step.limits) return limitd.takeAll(step.limits, options);
    return step.policy === undefined ? limitd.take(step.key, step.limit, options) : limitd.check(step.policy, step.attributes, options);
  }
  if (step.work === "stream") {
    const [decision, items] = await limitd[op](call, (hold) => [hold, hold.stream(source(step, hold))] as const);
    await consume(step, items);
    return decision;
  }
  const ended = await limitd[op](call, (hold) => work(step, hold));
  if (step.work === "late_report") report(step, ended);
  return ended;
}

const rowsOf = async (rows: AsyncIterable<object>) => ({ rows: await Readable.from(rows).toArray() });
const countOf = async (count: Promise<number | boolean>) => ({ count: Number(await count) });

function further(step: FurtherStep): Promise<object> | undefined {
  const { key, limit, policy, attributes, rule, id, note, ttl_ms: ttlMs } = step;
  const [limitd, caller] = [clientOf(step), { policy, attributes, rule }];
  const { p99_ms: p99Ms, ...values } = step.values ?? {};
  const calls: Record<string, () => Promise<object>> = {
    refund: () => limitd.refund({ key, limit, cost: step.cost }),
    reset: () => countOf(limitd.reset(policy ? caller : { key })),
    signal: () => limitd.signal(step.name, { p99Ms, ...values }).then(() => ({})),
    drain: () => limitd.drain(key, limit, { to: step.to, forMs: step.for_ms }),
    fetch: () => limitd.fetch(() => callOf(step))(step.url).then(({ status }) => ({ status })),
    grant_credits: () => limitd.grantCredits({ ...caller, units: step.units, id, ttlMs, note }),
    list_credits: () => limitd.listCredits(caller).then((rows) => ({ rows })),
    revoke_credits: () => countOf(limitd.revokeCredits({ ...caller, id })),
    usage: () => rowsOf(limitd.usage({ ...caller, state: step.state, over: step.over, period: step.period, ended: step.ended, endedFrom: step.ended_from, endedBefore: step.ended_before })),
    set_override: () => limitd.setOverride({ ...caller, limits: step.override, ttlMs: ttlMs ?? "forever" }),
    delete_override: () => countOf(limitd.deleteOverride(caller)),
    list_overrides: () => rowsOf(limitd.listOverrides({ policy })),
    ban: () => limitd.ban({ policy, attributes, ttlMs, note }),
    unban: () => countOf(limitd.unban({ policy, attributes })),
    list_bans: () => rowsOf(limitd.listBans({ policy })),
  };
  return calls[step.op]?.();
}

async function run(step: Step): Promise<object> {
  if (step.workers) return compete(step, callOf(step));
  const answer = further(step as FurtherStep);
  if (answer) return answer;
  const id = step.refund ? crypto.randomUUID() : undefined;
  const decision = await decide(step, signalOf(step), id);
  if (step.refund) {
    const { key, limit, policy, attributes, cost } = step;
    await clientOf(step).refund(policy ? { policy, attributes, cost, ...(step.op === "take" ? { id } : { hold: id }) } : { key, limit, cost, id });
  }
  return { ...decision, retry_after_ms: decision.retryAfterMs };
}

function statsOf(step: Step): object {
  const { pendingCommits, lostCommits, ...counts } = clientOf(step).stats();
  return { ...counts, pending_commits: pendingCommits, lost_commits: lostCommits };
}

function kindOf(error: unknown): string {
  if (error instanceof DeniedError) return "denied";
  if (error instanceof HoldLostError) return "lost";
  if (error instanceof UnavailableError) return "unavailable";
  if (error instanceof LimitdError) return "invalid";
  if (error instanceof Error && error.name === "AbortError") return "aborted";
  return error === raised ? "raised" : String(error);
}

type Env = { Bindings: HttpBindings };
const stepOf = (header?: string | null): Step => JSON.parse(header ?? "");

function optionsOf({ settle, ttl_ms: ttlMs }: Step): MiddlewareOptions<unknown> {
  return settle ? { ttlMs, settle: (status) => settle[status] ?? assert.fail(`no entry for ${status}`) } : {};
}

const described = (step: Step, call: HoldCall) => (step.async ? sleep(1, call) : call);

function page(step: Step): string {
  if (step.refusal === "raise") throw raised;
  return "refused";
}

function fetchOptionsOf(step: Step) {
  const onRefusal = () => new Response(page(step), { headers: { "Content-Type": "text/html" } });
  return { ...optionsOf(step), onRefusal: step.refusal && onRefusal };
}

/** The handler behind the middleware. It returns the status. */
async function handle(step: Step, hold: Hold | undefined): Promise<number> {
  await prepare(step, hold);
  if (step.work === "raise") throw raised;
  if (hold && step.work === "commit") report(step, hold);
  if (step.outcome) hold?.report({ outcome: step.outcome });
  return step.status ?? 200;
}

const hono = new Hono<Env>().onError((_error, context) => context.text("", 500)).get("/app", (context, next) => {
  const step = stepOf(context.req.header("X-Call"));
  const describe = (c: Context<Env>) => described(step, callOf(step, (n) => ipKey(c.req.raw, n)));
  return clientOf(step).hono(describe, fetchOptionsOf(step))(context, next);
}, async (context) => new Response("ok", { status: await handle(stepOf(context.req.header("X-Call")), holdOf(context)) }));

const plain = getRequestListener((request, env) => {
  const step = stepOf(request.headers.get("X-Call"));
  const describe = (r: Request) => described(step, callOf(step, (n) => ipKey(r, n, env.incoming.socket.remoteAddress)));
  return clientOf(step).protect(describe, async () => new Response("ok", { status: await handle(step, holdOf(request)) }), fetchOptionsOf(step))(request);
});

const app = express();
app.post("/call", express.json(), (req, res) => {
  run(req.body).then(
    (answer) => res.json(answer),
    (error: unknown) => res.json({ error: kindOf(error), detail: String(error) }),
  );
});
app.post("/abort", express.json(), (req, res) => {
  aborts.get(req.body.client.name)?.abort();
  aborts.delete(req.body.client.name);
  res.json({});
});
app.post("/stats", express.json(), (req, res) => res.json(statsOf(req.body)));
app.post("/close", express.json(), (req, res, next) => {
  clientOf(req.body).close({ timeoutMs: req.body.client.close_timeout_ms }).then(() => res.json(statsOf(req.body)), next);
});
if (process.argv[2] === "express") {
  app.get("/app", (req, res, next) => {
    const step = stepOf(req.get("X-Call"));
    const options = { ...optionsOf(step), onRefusal: step.refusal && (() => res.send(page(step))) };
    clientOf(step).express((r) => described(step, callOf(step, (n) => ipKey(r, n))), options)(req, res, next);
  }, (req, res, next) => {
    handle(stepOf(req.get("X-Call")), holdOf(req)).then((status) => res.status(status).send("ok"), next);
  });
  app.use(((_error, _req, res, _next) => res.sendStatus(500)) as ErrorRequestHandler);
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
