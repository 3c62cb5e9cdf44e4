// Drives @upstash/ratelimit; ../README.md has the protocol. Arguments: URL, token and response encoding.
import { createInterface } from 'node:readline';
import { Ratelimit } from '@upstash/ratelimit';
import { Redis } from '@upstash/redis';

const [url, token, encoding] = process.argv.slice(2);
const redis = new Redis({ url, token, enableTelemetry: false, responseEncoding: encoding === 'base64' && encoding });

// The library takes the time from its own process, so the operation `later` crosses windows.
const HOUR = 3_600_000;
let now = Date.UTC(2030, 0, 1);
Date.now = () => now;

const algorithms = {
  fixedWindow: Ratelimit.fixedWindow(3, '1 h'),
  slidingWindow: Ratelimit.slidingWindow(3, '1 h'),
  tokenBucket: Ratelimit.tokenBucket(2, '1 h', 3),
};
// Without its cache and timeout, every answer comes from the server.
const limiters = new Map(Object.entries(algorithms).map(([name, limiter]) =>
  [name, new Ratelimit({ redis, limiter, prefix: name, analytics: false, enableTelemetry: false, ephemeralCache: false, timeout: 0 })]));

/** @type {Record<string, (limiter: Ratelimit, key: string) => Promise<string>>} */
const operations = {
  async hit(limiter, key) {
    const { success, remaining, reset } = await limiter.limit(key);
    return `${success ? 'allow' : 'deny'},${remaining} ${reset}`;
  },
  async burst(limiter, key) {
    const answers = await Promise.all(Array.from({ length: 10 }, () => limiter.limit(key)));
    return `${answers.filter((answer) => answer.success).length}`;
  },
  async peek(limiter, key) {
    const { remaining, reset } = await limiter.getRemaining(key);
    return `${remaining} ${reset}`;
  },
  async reset(limiter, key) {
    await limiter.resetUsedTokens(key);
    return 'ok';
  },
  async later() {
    now += 1.5 * HOUR;
    return 'ok';
  },
  async multi(_, key) {
    return JSON.stringify(await redis.multi().del(key).hset(key, { név: 'é' }).hgetall(key).exec());
  },
};

console.log([...limiters.keys()].join(' '));
for await (const line of createInterface({ input: process.stdin })) {
  const [name, operation, key] = line.split(' ');
  const limiter = limiters.get(name);
  console.log(limiter ? await operations[operation](limiter, key).catch((err) => `error ${JSON.stringify(String(err))}`) : '-');
}
