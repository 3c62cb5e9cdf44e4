// caller.ts KIND DETECTION_MS RATE FILE HOST...
//
// Calls rate-limiter-flexible at fixed times until SIGTERM, with a new key each time. It then reads each
// key's count, and writes all calls to FILE.
import { writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { Cluster, Redis } from 'ioredis';
import { RateLimiterRedis } from 'rate-limiter-flexible';

const [kind, detectionMs, rate, file, ...hosts] = process.argv.slice(2);
const timeout = Number(detectionMs);
const retryMs = 20;
const patienceMs = 10_000;

// Leave a silent server as soon as its peers do, and never give up on a command.
const tuned = { connectTimeout: timeout, socketTimeout: timeout, disconnectTimeout: 0, maxRetriesPerRequest: null };

function connect(): Redis | Cluster {
  switch (kind) {
    case 'limitd':
      return new Redis({ host: hosts[0], port: 6380, password: 'pw' });
    case 'cluster':
    case 'cluster-wait':
      return new Cluster(hosts.map((host) => ({ host, port: 6379 })), {
        redisOptions: tuned,
        maxRedirections: patienceMs / retryMs,
        retryDelayOnFailover: retryMs,
        retryDelayOnClusterDown: retryMs,
        slotsRefreshInterval: timeout,
        slotsRefreshTimeout: 100,
      });
    default:
      return new Redis({
        ...tuned,
        name: 'limits',
        sentinels: hosts.map((host) => ({ host, port: 6379 })),
        failoverDetector: true,
        socketTimeout: 3 * timeout, // the detector comes first, and a planned failover pauses writes
        sentinelCommandTimeout: timeout,
        retryStrategy: () => retryMs,
        reconnectOnError: (error) => error.message.includes('READONLY') && 2, // 2: send the command again
      });
  }
}

const client = connect();
client.on('error', () => {});
const limiter = new RateLimiterRedis({ storeClient: client, keyPrefix: '{limits}', points: 1e6, duration: 3600 });
const now = () => performance.timeOrigin + performance.now();

// WAIT covers only the writes of its own connection, and ioredis does not say which one has answered.
const lastSentOn = new Map<string, Redis>();
if (kind === 'cluster-wait') {
  client.on('+node', (node: Redis) => {
    const send = node.sendCommand.bind(node);
    node.sendCommand = (command, stream) => {
      if (command.name.startsWith('eval')) lastSentOn.set(String(command.args[2]), node);
      return send(command, stream);
    };
  });
}
const replicated = (key: number) => lastSentOn.get(limiter.getKey(key))!.wait(1, 0).then(() => true, () => false);

/** Returns false if the attempt must be repeated. On limitd, none is. */
async function attempt(key: number): Promise<boolean> {
  try {
    await limiter.consume(key);
    return kind !== 'cluster-wait' || await replicated(key);
  } catch (error) {
    if (kind !== 'limitd' && String(error).includes('NOREPLICAS')) return false;
    throw error;
  }
}

let probing: Promise<void> | undefined;

/** Resolves when the store takes writes. Waiting calls share it, because their retries would slow the failover. */
async function probe(): Promise<void> {
  await sleep(retryMs);
  await limiter.consume('probe').catch(probe);
  probing = undefined;
}

async function consume(key: number): Promise<string> {
  if (await attempt(key)) return '';
  await (probing ??= probe());
  return consume(key);
}

async function call(key: number, due: number) {
  const error = await Promise.race([consume(key).catch(String), sleep(patienceMs, 'no answer')]);
  return { due, ended: now(), error };
}

await limiter.consume('first');
console.log('calling');
const calls: ReturnType<typeof call>[] = [];
let next = now();
const ticker = setInterval(() => {
  for (; next <= now(); next += 1000 / Number(rate)) calls.push(call(calls.length, next));
}, 1000 / Number(rate));
await new Promise((resolve) => process.once('SIGTERM', resolve));
clearInterval(ticker);
const ended = await Promise.all(calls);

// A new client, because the other could still be connected to a deposed primary.
const auditor = connect();
const counts = await auditor.mget(ended.map((_, key) => limiter.getKey(key)));
writeFileSync(file, JSON.stringify(ended.map((c, key) => Object.assign(c, { count: Number(counts[key]) }))));
process.exit(0);
