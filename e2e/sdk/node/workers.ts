// Workers that call a provider through limitd.fetch until it answers 410. The arguments are ADDRS URL KEY LIMIT WORKERS.
import { Limitd } from "limitd";

const [addrs = "", url = "", key = "", limit = "", workers] = process.argv.slice(2);

// Each has a client of its own, as separate processes do, so only the cluster can tell it of another's pause.
await Promise.all(Array.from({ length: Number(workers) }, async (_, n) => {
  const limitd = new Limitd({ addrs: addrs.split(",") });
  const polite = limitd.fetch(() => ({ limits: [{ key, limit }, { key: `${key}:count`, limit: "log:1000000/1d" }] }));
  for (let status = 0; status !== 410;) {
    const response = await polite(url, { headers: { "X-Worker": `node-${n}` } });
    await response.arrayBuffer();
    status = response.status;
  }
  await limitd.close();
}));
