// Drives rate-limiter-flexible's store for Valkey GLIDE. The arguments are a port and "standalone" or "cluster".
import { GlideClient, GlideClusterClient, Logger } from '@valkey/valkey-glide';
import flexible from 'rate-limiter-flexible';
import { serve } from './driver.mjs';

Logger.setLoggerConfig('off');
const [port, mode] = process.argv.slice(2);
const Client = mode === 'cluster' ? GlideClusterClient : GlideClient;
const storeClient = await Client.createClient({ addresses: [{ host: '127.0.0.1', port: Number(port) }], requestTimeout: 20_000 });
const limiter = new flexible.RateLimiterValkeyGlide({ storeClient, points: 3, duration: 86_400 });

await serve({
  glide: {
    hit: (key) => limiter.consume(key).then((r) => `allow ${r.consumedPoints}`, (r) => r instanceof Error ? Promise.reject(r) : `deny ${r.consumedPoints}`),
    peek: async (key) => (await limiter.get(key))?.consumedPoints,
    refund: async (key) => (await limiter.reward(key, 1)).consumedPoints,
    reset: (key) => limiter.delete(key),
  },
});
