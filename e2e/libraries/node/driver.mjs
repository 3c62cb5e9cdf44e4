import { createInterface } from 'node:readline';

/** @typedef {Record<string, (key: string) => Promise<unknown>>} Operations */

/** Speaks the protocol in ../README.md. @param {Record<string, Operations>} all */
export async function serve(all) {
  console.log(Object.keys(all).join(' '));
  for await (const line of createInterface({ input: process.stdin })) {
    const [name, operation, key] = line.split(' ');
    const run = all[name][operation];
    console.log(run ? await run(key).then(String, (err) => `error ${JSON.stringify(String(err))}`) : '-');
  }
  process.exit(0);
}
