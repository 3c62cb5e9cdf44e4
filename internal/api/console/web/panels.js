import { badge, bar, button, byId, count, duration, el, percent, refocus, row, show, table, usage } from "./ui.js";
import { openLookup } from "./lookup.js";

/** @param {string} label @param {string} tone */
export function showHealth(label, tone, detail = "") {
  show("health", badge(label, tone));
  byId("banner").className = `notice ${tone}`;
  show("banner", detail);
}

/** @param {Overview} o */
export function render(o) {
  const missing = o.nodes.filter((n) => !n.reachable).map((n) => n.id).join(", ");
  const partial = missing && `No report from ${missing}. The figures cover only the reachable nodes.`;
  if (o.problem) {
    showHealth(o.problem.includes("quorum") ? "No quorum" : "Not ready", "bad", `${o.node} cannot charge calls: ${o.problem}. ${partial}`);
  } else {
    showHealth(missing ? "Degraded" : "Healthy", missing ? "warn" : "good", partial);
  }
  show("allowed", count(o.allowed_per_second));
  show("denied", count(o.denied_per_second));
  show("share", percent(o.denied_per_second, o.allowed_per_second + o.denied_per_second));
  show("via", `Seen from ${o.node}`);

  const noChecks = o.policy_version ? "No policy was checked recently." : "No policies yet. Add some with: limitd policy apply FILE";
  const most = o.keys[0]?.denied ?? 1;
  panel("nodes", table(["Node", "Calls/s"], o.nodes.map((n) => nodeRow(n, o.time)), "This node has not joined a cluster."));
  panel("policies", table(["Policy and rule", "Checks", "Denied", "Share"], o.policies.flatMap(policyRows), noChecks));
  panel("keys", table(["Key", "Denials"], o.keys.map((k) => keyRow(k, most)), "Nobody was denied recently."));
  panel("shadow", table(["Rule", "Would deny", "Share"], o.policies.flatMap(shadowRows), "No such rule would have denied a call."));
  panel("budgets", ...(o.budgets.length ? o.budgets.map((b) => usage(b, b.budget)) : [el("p", "empty", "No policy has a shared budget.")]));
}

/** Updates a panel, unless the user is clicking in it or has selected its text. @param {string} id @param {Node[]} content */
function panel(id, ...content) {
  const selection = getSelection();
  const selected = selection?.type === "Range" && byId(id).contains(selection.anchorNode);
  if (!selected && !byId(id).matches(":active")) show(id, ...content);
}

/** @param {Member} n @param {number} now */
function nodeRow(n, now) {
  const name = [el("b", "", n.id), " "];
  if (!n.reachable) return row("", [...name, badge("unreachable", "bad"), el("small", "", n.address)], "–");
  return row("", [
    ...name,
    badge(n.role, n.role === "leader" ? "accent" : ""),
    el("small", "", `${n.address} · ${n.version}`),
    el("small", "", `Up ${duration(now * 1000 - n.started_ms)}`),
  ], count(n.allowed_per_second + n.denied_per_second));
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
  const id = JSON.stringify([k.policy, k.rule, k.mode, k.key]);
  const text = k.policy && k.key === "*" ? "all callers" : k.key;
  const linked = !k.policy || k.attributes;
  const open = () => openLookup(k).then(() => refocus(byId("keys"), id));
  const key = linked ? button(text, "key", open) : el("span", "key", text);
  key.dataset.id = id;
  key.title = linked ? text : `${text}\nNo present rule has this key.`;
  const enforced = k.mode === "enforce";
  const source = el("small", "", k.policy ? `${k.policy} / ${k.rule}` : "plain key", enforced ? "" : ` · ${k.mode}, not enforced`);
  return row("", [key, source], [count(k.denied), bar(k.denied / most, enforced ? "bad" : "warn")]);
}
