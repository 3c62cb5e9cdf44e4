// The health of webhooks. Only the leader delivers, so only it knows the lag.
import { badge, count, duration, el, row, table } from "./ui.js";

const behindMS = 1000;
const farBehindMS = 60000;

/** @param {Member | undefined} leader @param {string} name */
function state(leader, name) {
  const hook = leader?.vitals?.webhooks?.find((w) => w.name === name);
  if (!hook) return badge(leader ? "not on the leader" : "no leader", "bad");
  if (hook.lag_ms < behindMS) return badge("up to date", "good");
  return badge(`${duration(hook.lag_ms)} behind`, hook.lag_ms < farBehindMS ? "warn" : "bad");
}

/** Returns nothing if no node has a webhook that the user may see. @param {Member[]} nodes */
export function webhookTable(nodes) {
  const reports = nodes.flatMap((n) => n.vitals?.webhooks ?? []);
  const leader = nodes.find((n) => n.role === "leader" && n.reachable);
  const rows = [...new Set(reports.map((w) => w.name))].toSorted().map((name) => {
    /** @param {"delivered" | "failed" | "missed"} field */
    const sum = (field) => reports.reduce((n, w) => n + (w.name === name ? w[field] : 0), 0);
    const lost = sum("missed") ? el("small", "alarm", `${count(sum("missed"))} events missed`) : "";
    return row("", [el("b", "", name), " ", state(leader, name), lost], count(sum("delivered")), count(sum("failed")));
  });
  return rows.length ? table(["Webhook", "Delivered", "Failed"], rows, "") : undefined;
}
