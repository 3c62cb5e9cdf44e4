// Drives @upstash/ratelimit at the scale of a busy application; ../README.md has the protocol.
// Arguments: URL, token and response encoding. The key of an operation is a number.
import { createInterface } from 'node:readline';
import { Analytics, IpDenyList, Ratelimit } from '@upstash/ratelimit';
import { Redis } from '@upstash/redis';

const [url, token, encoding] = process.argv.slice(2);
const redis = new Redis({ url, token, enableTelemetry: false, responseEncoding: encoding === 'base64' && encoding });
/** The library's types name the CommonJS build of this class. @type {any} */
const client = redis;

const HOUR = 3_600_000;
let now = Date.UTC(2030, 0, 1);
Date.now = () => now;

/** @param {number} i */
const address = (i) => `10.${100 + (i >> 16)}.${(i >> 8) & 255}.${i & 255}`;

// The library downloads its list of addresses. Nothing but the server under test is contacted.
let listed = 0;
const realFetch = fetch;
/** @type {typeof fetch} */
const localFetch = async (target, options) =>
  String(target).startsWith(url) ? realFetch(target, options) : new Response(Array.from({ length: listed }, (_, i) => address(i)).join('\n'));
globalThis.fetch = localFetch;

/** @param {string} prefix @param {{ analytics?: boolean, enableProtection?: boolean }} options */
const limiterOf = (prefix, options) =>
  new Ratelimit({ redis, prefix, limiter: Ratelimit.slidingWindow(3, '1 h'), enableTelemetry: false, ephemeralCache: false, timeout: 0, ...options });

/** @param {Ratelimit} limiter @param {string} id @param {string} [ip] */
async function verdict(limiter, id, ip) {
  const { success, reason, pending } = await limiter.limit(id, { ip });
  await pending;
  return reason ?? String(success);
}

/** @type {Record<string, (n: number) => Promise<unknown>>} */
const operations = {
  // All calls miss the script cache, so the library sends the script with each of them.
  async cold(n) {
    const limiter = limiterOf('cold', {});
    await redis.scriptFlush();
    const verdicts = await Promise.all(Array.from({ length: n }, (_, i) => verdict(limiter, `user-${i % 100}`)));
    return verdicts.filter((v) => v === 'true').length;
  },
  // The first call loads a list of n addresses, and the next day's list is one shorter.
  async protect(n) {
    const prefix = `protect-${n}`;
    const limiter = limiterOf(prefix, { enableProtection: true });
    listed = n;
    const verdicts = [await verdict(limiter, 'a', address(n)), await verdict(limiter, 'b', address(n - 2))];
    listed = n - 1;
    await IpDenyList.updateIpDenyList(client, prefix, 6);
    verdicts.push(await verdict(limiter, 'c', address(n - 1)), await verdict(limiter, 'd', address(n - 3)));
    return [...verdicts, await redis.scard(`${prefix}:denyList:all`)];
  },
  // n callers make one to five calls in each of two hours, and one is on the deny list.
  async analytics(n) {
    const prefix = `analytics-${n}`;
    const limiter = limiterOf(prefix, { analytics: true, enableProtection: true });
    await IpDenyList.disableIpDenyList(client, prefix);
    await redis.sadd(`${prefix}:denyList:all`, 'user-0');
    for (let hour = 0; hour < 2; hour++) {
      now += 2 * HOUR;
      await Promise.all(Array.from({ length: n }, async (_, i) => {
        for (let call = 0; call <= i % 5; call++) await verdict(limiter, `user-${i}`);
      }));
    }
    const analytics = new Analytics({ redis: client, prefix });
    const usage = await analytics.getUsage();
    const hours = (await analytics.getUsageOverTime(3, 'success')).map(({ success = {} }) => Object.entries(success).sort());
    return [Object.keys(usage).length, usage['user-4'], hours, await analytics.getMostAllowedBlocked(24, 2, 2 * n)];
  },
};

console.log('scale');
for await (const line of createInterface({ input: process.stdin })) {
  const [, operation, n] = line.split(' ');
  console.log(await operations[operation](Number(n)).then(JSON.stringify, (err) => `error ${JSON.stringify(String(err).slice(0, 300))}`));
}
