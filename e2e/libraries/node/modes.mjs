import { readFileSync } from 'node:fs';
import { Cluster, Redis } from 'ioredis';
import { serve } from './driver.mjs';

const [ca, password, clusterPort, sentinelPorts] = process.argv.slice(2);
const host = '127.0.0.1';
const login = { tls: { ca: readFileSync(ca) }, password, commandTimeout: 5000, socketTimeout: 5000 };

/** @param {Redis | Cluster} client @returns {import('./driver.mjs').Operations} */
function counter(client) {
  client.on('error', (err) => console.error(String(err)));
  return { hit: (key) => client.eval("return redis.call('incr', KEYS[1])", 1, key) };
}

await serve({
  'ioredis/cluster': counter(new Cluster([{ host, port: Number(clusterPort) }], { redisOptions: login })),
  'ioredis/sentinel': counter(new Redis({
    ...login, name: 'mymaster', sentinels: sentinelPorts.split(',').map((port) => ({ host, port: Number(port) })),
    sentinelCommandTimeout: 2000,
    sentinelPassword: password, sentinelTLS: login.tls, enableTLSForSentinelMode: true,
  })),
});
