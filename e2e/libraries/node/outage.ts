// rate-limit-redis on several clients. The operation "start" takes a URL, and does not wait for the store.
import { createRequire } from 'node:module';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Options } from 'express-rate-limit';
import { RedisStore, type SendCommandFn } from 'rate-limit-redis';
import { serve, type Operations } from './driver.mjs';

const clients = createRequire(new URL('../../clients/node/', import.meta.url));

async function connect(name: string, url: string): Promise<SendCommandFn> {
  if (name.startsWith('io')) {
    const client = new (clients(name))(url).on('error', () => {});
    return (...args) => client.call(...args);
  }
  const client = await clients(name).createClient({ url }).on('error', () => {}).connect();
  return (...args) => client.sendCommand(args);
}

function application(name: string): Operations {
  clients(name); // loading it takes time
  let store: RedisStore;
  return {
    async start(url) {
      connect(name, url).then((sendCommand) => {
        store = new RedisStore({ sendCommand });
        return store.init({ windowMs: 86_400_000 } as Options);
      }).catch(console.error);
    },
    hit: async (key) => Promise.race([store.increment(key).then((result) => result.totalHits), sleep(500, 'waits')]),
  };
}

const names = ['ioredis5', 'ioredis6', 'iovalkey', 'redis4', 'redis6'];
await serve(Object.fromEntries(names.map((name) => [name, application(name)])));
