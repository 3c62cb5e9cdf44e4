// Makes the checks of TestSDKRegionalCallsStayLocal. The arguments are ADDR GAP_MS USER...
import { setTimeout as sleep } from "node:timers/promises";
import { Limitd } from "limitd";

const [addr, gapMs, ...users] = process.argv.slice(2);
const limitd = new Limitd({ addrs: [addr], timeoutMs: 30_000, attemptTimeoutMs: 15_000 });

await limitd.check("central", { user: "first" }); // learns the node's role
const decisions = await Promise.all(users.map(async (user, i) => {
  if (Number(gapMs) > 0) await sleep(i * Number(gapMs));
  return limitd.check("edge", { user });
}));
console.log(decisions.filter(({ allowed }) => allowed).length);
await limitd.close();
