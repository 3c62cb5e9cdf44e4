// impatient.ts PORT on|off RATE KEY_PREFIX
//
// Calls with ioredis and a timeout of 100 ms until SIGTERM, with or without its retries.
import { Redis } from 'ioredis';

const [port, retries, rate, prefix] = process.argv.slice(2);
const settings = retries === 'on' ? { socketTimeout: 100 } : { commandTimeout: 100, autoResendUnfulfilledCommands: false };
const client = new Redis({ host: '127.0.0.1', port: Number(port), password: 'pw', ...settings });
client.on('error', () => {});

async function call(key: string): Promise<void> {
  const due = Date.now();
  const error = await client.call('CL.THROTTLE', key, 99, 1, 3600).then(() => '', String);
  console.log(JSON.stringify({ key, due, ended: Date.now(), error }));
}

const calls: Promise<void>[] = [];
const ticker = setInterval(() => calls.push(call(prefix + calls.length)), 1000 / Number(rate));
await new Promise((resolve) => process.once('SIGTERM', resolve));
clearInterval(ticker);
await Promise.all(calls);
client.disconnect();
