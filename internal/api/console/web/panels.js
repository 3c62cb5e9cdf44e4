import { badge, bar, button, byId, bytes, count, duration, el, percent, refocus, row, show, table, usage } from "./ui.js";
import { callerLink } from "./entries.js";
import { health, isUndecided } from "./health.js";
import { openKeys } from "./keys.js";
import { openLookup } from "./lookup.js";
import { busiestTable, commandTable, databaseTable, latency, perSecond, scriptTable } from "./traffic.js";
import { Gauges } from "./vitals.js";
import { webhookTable } from "./webhooks.js";

const gauges = new Gauges();

/** @param {string} label @param {string} tone */
export function showHealth(label, tone, detail = "") {
  show("health", badge(label, tone));
  byId("banner").className = `notice ${tone}`;
  show("banner", detail);
}

/** A library decides in its own code, so limitd counts only some of the decisions. @param {number} rate */
const lowerBound = (rate) => (rate > 0 ? `≥${count(rate)}` : "unknown");

/** @param {Overview} o */
export function render(o) {
  gauges.add(o);
  const { errors, p99, calls } = gauges.read(o.nodes);
  showHealth(...health(o, calls));
  show("shard", o.shard ? `Shard ${o.shard.number}` : "");
  const hasCommands = o.nodes.some((n) => n.history?.commands.some(Boolean));
  const incomplete = o.commands_per_second > 0; // earlier commands have no part in the present rates
  const share = incomplete ? "unknown" : percent(o.denied_per_second, o.allowed_per_second + o.denied_per_second);
  const rate = incomplete ? lowerBound : count;
  show("allowed", rate(o.allowed_per_second));
  show("denied", rate(o.denied_per_second));
  // Calls that fail are neither allowed nor denied, so a share would look healthy.
  show("share", o.problem ? badge("Not deciding", "bad") : share);
  show("errors", errors ? errorRate(errors) : "–");
  byId("errors").classList.toggle("alarm", failing(errors));
  show("latency", latency(p99));
  show("error-codes", errors?.size ? `Recent errors: ${[...errors.keys()].toSorted().join(", ")}` : "");
  show("election", o.leader ? `${o.leader.id} became the leader ${duration(o.leader.age_ms)} ago.` : "");
  show("via", `Seen from ${o.node}`);

  const hasPolicies = o.policy_version > 0;
  const decides = hasPolicies || o.nodes.some((n) => n.history?.allowed.some(Boolean) || n.history?.denied.some(Boolean));
  show("command-rate", count(o.commands_per_second));
  byId("command-figure").hidden = !hasCommands;
  byId("library-note").hidden = !hasCommands;
  for (const figure of document.querySelectorAll(".decisions")) figure.toggleAttribute("hidden", hasCommands && !decides);

  const most = o.keys[0]?.denied ?? 1;
  const shadow = o.policies.flatMap(shadowRows);
  const webhooks = webhookTable(o.nodes);
  panel("nodes", true, table(["Node", "Calls/s"], o.nodes.map((n) => nodeRow(n, o.time)), "This node has not joined a cluster."));
  panel("policies", hasPolicies, table(["Policy and rule", "Checks", "Denied", "Share"], o.policies.flatMap(policyRows), "No policy was checked recently."));
  panel("keys", hasPolicies || o.keys.length > 0, table(["Key", "Denials"], o.keys.map((k) => keyRow(k, most)), hasCommands ? "limitd itself denied nobody recently." : "Nobody was denied recently."));
  panel("shadow", shadow.length > 0, table(["Rule", "Would deny", "Share"], shadow, ""));
  panel("budgets", o.budgets.length > 0, ...o.budgets.map((b) => usage(b, b.budget)));
  panel("webhooks", Boolean(webhooks), webhooks || "");
  panel("busiest", o.busiest_keys.length > 0, busiestTable(o.busiest_keys));
  panel("scripts", o.scripts.length > 0, scriptTable(o.scripts));
  const seconds = gauges.seconds(o.nodes);
  show("command-period", seconds ? `Last ${seconds} s` : "");
  panel("commands", hasCommands || decides, commandTable(gauges.commands(o.nodes), seconds));
  panel("databases", o.databases.length > 0, databaseTable(o.databases));
}

/** Reports whether calls went undecided. Other errors are the clients' own. @param {Map<string, number> | undefined} errors */
const failing = (errors) => [...(errors?.keys() ?? [])].some(isUndecided);

/** @param {Map<string, number>} errors */
const errorRate = (errors) => perSecond([...errors.values()].reduce((a, b) => a + b, 0));

/** @param {Member} n */
function vitalLines(n) {
  if (!n.vitals) return [];
  const { rss_bytes, table_bytes, max_table_bytes, disk_free_bytes, lag_ms } = n.vitals;
  const share = max_table_bytes ? ` · data ${percent(table_bytes, max_table_bytes)} of limit` : "";
  const lag = lag_ms > 0 ? ` · lag ≤${count(lag_ms)} ms` : "";
  return [el("small", "", `Memory ${bytes(rss_bytes)}${share}`), el("small", "", `Disk ${bytes(disk_free_bytes)} free${lag}`)];
}

/** Updates a panel, unless the user is clicking in it or has selected its text.
 * @param {string} id @param {boolean} visible @param {Content[]} content */
function panel(id, visible, ...content) {
  byId(id).closest("section")?.toggleAttribute("hidden", !visible);
  const selection = getSelection();
  const selected = selection?.type === "Range" && byId(id).contains(selection.anchorNode);
  if (!selected && !byId(id).matches(":active")) show(id, ...content);
}

/** @param {Member} n @param {number} now */
function nodeRow(n, now) {
  const name = [el("b", "", n.id), " "];
  if (!n.reachable) return row("", [...name, badge("unreachable", "bad"), el("small", "", n.address)], "–");
  const { errors, p99 } = gauges.read([n]);
  return row("", [
    ...name,
    badge(n.role, n.role === "leader" ? "accent" : ""),
    n.disk_low ? badge("disk low", "bad") : "",
    el("small", "", `${n.address} · ${n.version} · up ${duration(now * 1000 - n.started_ms)}`),
    ...vitalLines(n),
  ], [count(n.allowed_per_second + n.denied_per_second + n.commands_per_second), el("small", "", latency(p99)), errors?.size ? el("small", failing(errors) ? "alarm" : "", `${errorRate(errors)} errors/s`) : ""]);
}

/** @param {PolicyCounts} p */
function policyRows(p) {
  const checks = p.allowed + p.denied;
  const tone = p.denied > 0.05 * checks ? "bad" : p.denied > 0.01 * checks ? "warn" : "good";
  const trouble = Object.entries({ failed: p.errors, invalid: p.invalid, degraded: p.degraded })
    .flatMap(([what, n]) => (n ? [" ", badge(`${count(n)} ${what}`, "warn")] : []));
  return [
    row("", [el("b", "", p.name), ...trouble], count(checks), count(p.denied), badge(percent(p.denied, checks), tone)),
    ...Object.entries(p.rules).filter(([, r]) => r.denied).map(([name, r]) => row("sub", name, "", count(r.denied), percent(r.denied, checks))),
  ];
}

/** @param {PolicyCounts} p */
function shadowRows(p) {
  return Object.entries(p.rules).flatMap(([name, r]) =>
    Object.entries({ shadow: r.shadow, flag: r.flagged })
      .filter(([, n]) => n)
      .map(([mode, n]) => row("", [`${p.name} / ${name} `, badge(mode)], count(n), percent(n, p.allowed + p.denied))));
}

/** @param {DeniedKey} k @param {number} most */
function keyRow(k, most) {
  const denials = [count(k.denied), bar(k.denied / most, k.mode === "enforce" ? "bad" : "warn")];
  if (k.policy && !k.rule) return row("", [callerLink(k.key), el("small", "", `${k.policy} · banned`)], denials);
  const id = JSON.stringify([k.policy, k.rule, k.mode, k.key]);
  const text = k.policy && k.key === "*" ? "all callers" : k.key;
  const linked = !k.policy || k.attributes;
  const open = () => (k.policy ? openLookup(k).then(() => refocus(byId("keys"), id)) : openKeys(k.key));
  const key = linked ? button(text, "key", open) : el("span", "key", text);
  key.dataset.id = id;
  key.title = linked ? text : `${text}\nNo present rule has this key.`;
  const enforced = k.mode === "enforce";
  const source = el("small", "", k.policy ? `${k.policy} / ${k.rule}` : "plain key", enforced ? "" : ` · ${k.mode}, not enforced`);
  return row("", [key, source], denials);
}
