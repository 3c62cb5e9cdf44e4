import { once } from 'node:events';
import { createRequire } from 'node:module';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import fastifyLimit from '@fastify/rate-limit';
import { ThrottlerStorageRedisService } from '@nest-lab/throttler-storage-redis';
import express from 'express';
import { rateLimit } from 'express-rate-limit';
import Fastify from 'fastify';
import { Redis } from 'ioredis';
import { RedisStore } from 'rate-limit-redis';
import flexible from 'rate-limiter-flexible';
import { RedisRateLimiter } from 'rolling-rate-limiter';
import { onBottleneck } from './bottleneck.mjs';
import { serve } from './driver.mjs';

/** @typedef {import('./driver.mjs').Operations} Operations */

const untyped = createRequire(import.meta.url); // for packages without type declarations
const redis = new Redis(Number(process.argv[2]), '127.0.0.1');
const max = 3;
const day = 86_400_000;
/** @param {boolean} allowed @param {unknown} detail */
const verdict = (allowed, detail) => `${allowed ? 'allow' : 'deny'} ${detail}`;

/** @returns {Promise<Operations>} */
async function onExpress() {
  const store = new RedisStore({ sendCommand: (name, ...args) => /** @type {Promise<number>} */ (redis.call(name, ...args)) });
  const limit = rateLimit({ store, limit: max, windowMs: day, keyGenerator: (request) => String(request.headers.key) });
  const server = express().use(limit).get('/', (_, response) => response.end()).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = /** @type {import('node:net').AddressInfo} */ (server.address());
  return {
    hit: (key) => fetch(`http://127.0.0.1:${port}`, { headers: { key, connection: 'close' } })
      .then((r) => verdict(r.ok, [r.status, r.headers.get('x-ratelimit-remaining')])),
    peek: async (key) => (await store.get(key))?.totalHits,
    refund: (key) => store.decrement(key),
    reset: (key) => store.resetKey(key),
  };
}

/** @returns {Promise<Operations>} */
async function onFastify() {
  const app = Fastify();
  await app.register(fastifyLimit, { redis, max, timeWindow: day, keyGenerator: (request) => String(request.headers.key) });
  app.get('/', () => '');
  return { hit: (key) => app.inject({ url: '/', headers: { key } }).then((r) => verdict(r.statusCode === 200, [r.statusCode, r.headers['x-ratelimit-remaining']])) };
}

/** @param {typeof flexible.RateLimiterRedis} Limiter @returns {Operations} */
function onFlexible(Limiter) {
  const limiter = new Limiter({ storeClient: redis, points: max, duration: day / 1000 });
  return {
    hit: (key) => limiter.consume(key).then((r) => verdict(true, r.consumedPoints), (r) => verdict(false, r.consumedPoints)),
    peek: async (key) => (await limiter.get(key))?.consumedPoints,
    refund: async (key) => (await limiter.reward(key, 1)).consumedPoints,
    reset: (key) => limiter.delete(key),
  };
}

const nest = new ThrottlerStorageRedisService(redis);
const rolling = new RedisRateLimiter({ client: /** @type {never} */ (redis), namespace: 'rolling:', interval: day, maxInInterval: max });
const gcra = untyped('redis-gcra')({ redis, burst: max, rate: max, period: day });
const Limiter = untyped('ratelimiter');
const asynchronous = new (untyped('async-ratelimiter'))({ db: redis, max, duration: day });
/** @param {{remaining: number, limited?: boolean}} r */
const byRemaining = (r) => verdict(!(r.limited ?? r.remaining === 0), r.remaining);

/** @type {Record<string, Operations>} */
const libraries = {
  'rate-limit-redis': await onExpress(),
  '@fastify/rate-limit': await onFastify(),
  'rate-limiter-flexible': onFlexible(flexible.RateLimiterRedis),
  'rate-limiter-flexible,non-atomic': onFlexible(flexible.RateLimiterRedisNonAtomic),
  '@nest-lab/throttler-storage-redis': { hit: (key) => nest.increment(key, day, max, day, 'test').then((r) => verdict(!r.isBlocked, r.totalHits)) },
  'ratelimiter': { hit: (id) => promisify(Limiter.prototype.get).call(new Limiter({ id, db: redis, max, duration: day })).then(byRemaining) },
  'async-ratelimiter': { hit: (id) => asynchronous.get({ id }).then(byRemaining) },
  'rolling-rate-limiter': {
    hit: (key) => rolling.limitWithInfo(key).then((r) => verdict(!r.blocked, r.actionsRemaining)),
    peek: (key) => rolling.wouldLimit(key),
    reset: (key) => rolling.clear(key),
  },
  'bottleneck': onBottleneck(Number(process.argv[2])),
  'redis-gcra': {
    hit: (key) => gcra.limit({ key }).then(byRemaining),
    peek: (key) => gcra.peek({ key }).then(byRemaining),
    reset: (key) => gcra.reset({ key }),
  },
};
// ioredis queues a call to a dead Redis for up to 42 s. A second argument bounds that wait, in milliseconds.
if (process.argv[3]) {
  for (const operations of Object.values(libraries)) {
    const { hit } = operations;
    operations.hit = (key) => Promise.race([hit(key), sleep(Number(process.argv[3]), 'waits')]);
  }
}
await serve(libraries);
