// Counts through the cluster client of ioredis or GLIDE. e2e/shards/drivers_test.go has the protocol.
import { ClusterBatch, GlideClusterClient, Logger } from '@valkey/valkey-glide';
import { Cluster } from 'ioredis';
import flexible from 'rate-limiter-flexible';
import { serve } from './driver.mjs';

const [client, port, password, ...options] = process.argv.slice(2);
const addresses = [{ host: '127.0.0.1', port: Number(port) }];
const points = 10_000;
const quota = { points, duration: 86_400 };

/** @typedef {(key: string) => Promise<unknown>} Hit */
/** @typedef {(command: string, ...args: string[]) => Promise<any>} Send */

/** @type {(send: Send) => Hit} */
const throttle = (send) => async (key) => points - (await send('CL.THROTTLE', key, '9999', '1', '3600'))[2];
/** @type {(send: Send) => Hit} */
const takeAll = (send) => async (key) => points - (await send('RL.TAKEALL', '2', key, '10000/365d', `${key}:2`, '10000/365d'))[4][1];
/** @type {(limiter: flexible.RateLimiterAbstract) => Hit} */
const consume = (limiter) => async (key) => (await limiter.consume(key)).consumedPoints;

/** @type {(begin: () => import('ioredis').ChainableCommander) => Hit} */
const chain = (begin) => async (key) => {
  const replies = await begin().incr(key).expire(key, 3600).exec() ?? [];
  const failure = replies.find(([err]) => err);
  return failure ? Promise.reject(failure[0]) : replies[0][1];
};

/** @type {Record<string, (r: Cluster) => Hit>} */
const ioredis = {
  throttle: (r) => throttle((...args) => r.call(...args)),
  script: (r) => throttle((_, ...args) => r.eval("return redis.call('CL.THROTTLE', KEYS[1], unpack(ARGV))", 1, ...args)),
  takeall: (r) => takeAll((...args) => r.call(...args)),
  multi: (r) => chain(() => r.multi()),
  pipeline: (r) => chain(() => r.pipeline()),
  'rate-limiter-flexible': (storeClient) => consume(new flexible.RateLimiterRedis({ storeClient, ...quota })),
};

/** @type {(r: GlideClusterClient, atomic: boolean) => Hit} */
const batch = (r, atomic) => async (key) => (await r.exec(new ClusterBatch(atomic).incr(key).expire(key, 3600), true))?.[0];

/** @type {Record<string, (r: GlideClusterClient) => Hit>} */
const glide = {
  throttle: (r) => throttle((...args) => r.customCommand(args)),
  takeall: (r) => takeAll((...args) => r.customCommand(args)),
  'takeall-routed': (r) => takeAll((...args) => r.customCommand(args, { route: { type: 'primarySlotKey', key: args[2] } })),
  multi: (r) => batch(r, true),
  pipeline: (r) => batch(r, false),
  'rate-limiter-flexible': (storeClient) => consume(new flexible.RateLimiterValkeyGlide({ storeClient, ...quota })),
};

/** @template C @param {Record<string, (r: C) => Hit>} uses @param {() => Promise<C>} connect */
async function serveEach(uses, connect) {
  if (options.includes('crowd')) {
    const hits = await Promise.all(Array.from({ length: 16 }, async (_, i) => (i % 2 ? uses.multi : uses.throttle)(await connect())));
    await serve({ crowd: { hit: async (key) => [...new Set(await Promise.all(hits.map((hit, i) => hit(key + i))))] } });
  }
  const all = Object.entries(uses).map(async ([name, use]) => [name, { hit: use(await connect()) }]);
  await serve(Object.fromEntries(await Promise.all(all)));
}

if (client === 'ioredis') {
  await serveEach(ioredis, async () => new Cluster(addresses, { redisOptions: { password } }));
} else {
  Logger.setLoggerConfig('off'); // it would write to stdout
  const settings = options.includes('requestTimeout') ? { requestTimeout: options.includes('crowd') ? 20_000 : 3000 } : {};
  await serveEach(glide, () => GlideClusterClient.createClient({ addresses, credentials: { password }, ...settings }));
}
