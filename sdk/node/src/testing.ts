// The entry point "limitd/testing". Unlike the rest of the package, it needs Node.
import { spawn } from "node:child_process";
import { readFile } from "node:fs/promises";
import process from "node:process";
import { checkOptions, wholeNumber } from "./call.js";
import { Limitd, type Options } from "./client.js";
import { Cluster } from "./cluster.js";
import { codeOf, LimitdError, messageOf } from "./errors.js";
import { respLinks } from "./resp.js";
import { now, sleep } from "./time.js";
import type { Reply } from "./wire.js";

export interface TestNodeOptions {
  /** The path of a policy file, or of a directory of them. */
  policy?: string;
  /** Default: `manual`, which moves only when the test advances it. */
  clock?: "manual" | "real";
}

/** A node of `limitd dev`, in memory and on free ports. */
export interface TestNode {
  readonly addrs: string[];
  readonly urls: string[];
  readonly client: Limitd;
  /** Makes another client, by default of `addrs`. The node waits for its commits too, and closes it. */
  connect(options?: Options): Limitd;
  /** Replaces the policy document with that in a file. */
  load(path: string): Promise<void>;
  now(): Promise<Date>;
  /** Waits for the clients' running commits, and then moves the clock. */
  advance(ms: number): Promise<void>;
  advanceTo(date: Date): Promise<void>;
  /** Closes the clients and ends the process. That also ends when this one does. */
  stop(): Promise<void>;
}

const PATIENCE_MS = 30_000;
const MAX_LOG = 16 << 10;

interface Process {
  resp: string;
  http: string;
  kill(): Promise<void>;
}

function launch(args: string[]): Promise<Process> {
  const program = process.env.LIMITD_BIN || "limitd";
  const child = spawn(program, args, { stdio: ["ignore", "pipe", "pipe"] });
  const exited = new Promise((resolve) => child.once("close", resolve));
  const handles = [child, child.stdout, child.stderr];
  const killNow = () => void child.kill("SIGKILL");
  const kill = async () => {
    for (const handle of handles) handle.ref?.();
    killNow();
    await exited;
  };
  if (child.pid !== undefined) {
    // A signal can end this process without an exit event. The guard then sees its input close.
    const guard = spawn("/bin/sh", ["-c", 'read _; kill "$0"', String(child.pid)], { stdio: ["pipe", "ignore", "ignore"] });
    guard.on("error", () => process.once("exit", killNow)).unref();
    child.once("exit", () => guard.kill("SIGKILL"));
  }
  return new Promise((resolve, reject) => {
    let [output, log] = ["", ""];
    const fail = (reason: string) => {
      clearTimeout(timer);
      void kill().then(() => reject(new LimitdError("start_failed", `${program} dev ${reason}`)));
    };
    const timer = setTimeout(() => fail(`has not printed its addresses within ${PATIENCE_MS} ms`), PATIENCE_MS);
    child.on("error", (error: unknown) => fail(`cannot be run (${messageOf(error)}); put limitd on the PATH, or name it in LIMITD_BIN`));
    child.once("close", () => fail(`has ended: ${log.trim()}`));
    child.stderr.setEncoding("utf8").on("data", (text: string) => (log = (log + text).slice(-MAX_LOG)));
    child.stdout.setEncoding("utf8").on("data", (text: string) => {
      output = (output + text).slice(-MAX_LOG);
      if (!output.trimEnd().endsWith("}")) return;
      try {
        resolve({ ...JSON.parse(output), kill });
      } catch {
        return fail("has printed something other than its addresses");
      }
      clearTimeout(timer);
      for (const handle of handles) handle.unref();
    });
  });
}

/** Starts a node for a test, from the program in `LIMITD_BIN` or else `limitd` on the PATH. */
export async function startLimitd(options: TestNodeOptions = {}): Promise<TestNode> {
  const { policy, clock = "manual" } = checkOptions(options, new Set(["policy", "clock"]));
  if (clock !== "manual" && clock !== "real") throw new LimitdError("invalid_request", 'clock must be "manual" or "real"');
  if (policy !== undefined && (typeof policy !== "string" || policy === "")) throw new LimitdError("invalid_request", "policy must be a path");
  const node = await launch(["dev", "--port", "0", "--json", ...(policy ? [`--policy=${policy}`] : []), ...(clock === "manual" ? ["--clock=manual"] : [])]);
  const [addrs, clients] = [[node.resp], [] as Limitd[]];
  const cluster = new Cluster(respLinks(addrs, false, { attemptMs: PATIENCE_MS, timeoutMs: PATIENCE_MS }), PATIENCE_MS, false);

  async function run(...args: string[]): Promise<Reply> {
    const answer = await cluster.send({ op: "command", args, path: "", read: (reply) => ({ reply }), once: true }, PATIENCE_MS);
    return answer.reply as Reply;
  }

  async function date(): Promise<Date> {
    const [time, offset] = (await run("RL.TIME")) as [number, number];
    return new Date(time + offset);
  }

  /** The first pause lets the middleware notice a response that has just ended. */
  async function settled(): Promise<void> {
    const deadline = now() + PATIENCE_MS;
    do {
      if (now() > deadline) throw new LimitdError("unavailable", `commits are still running after ${PATIENCE_MS} ms`);
      await sleep(1);
    } while (clients.some((client) => client.settling));
  }

  async function advance(ms: number): Promise<void> {
    wholeNumber("the milliseconds to advance", ms, 0);
    await settled();
    if (ms > 0) await run("RL.TIME", "ADVANCE", `${ms}ms`);
  }

  function connect(settings: Options = {}): Limitd {
    const client = new Limitd({ ...(!settings.urls && { addrs }), ...settings });
    clients.push(client);
    return client;
  }

  return {
    addrs, urls: [node.http], client: connect(), connect, now: date, advance,
    async advanceTo(to) {
      const from = await date();
      if (!(to instanceof Date && to >= from)) throw new LimitdError("invalid_request", `advanceTo needs a Date from ${from.toISOString()} on`);
      await advance(to.getTime() - from.getTime());
    },
    async load(path) {
      const document = await readFile(path, "utf8");
      await settled();
      await run("RL.POLICY", "SET", document).catch((cause: unknown) => {
        throw new LimitdError(codeOf(cause), `${path}: ${messageOf(cause)}`, { cause });
      });
    },
    async stop() {
      await Promise.all(clients.splice(0).map((client) => client.close({ timeoutMs: 2000 })));
      cluster.closed = true;
      cluster.disconnect();
      await node.kill();
    },
  };
}
