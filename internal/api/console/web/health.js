// The one word in the header, and the banner that explains it.
import { percent } from "./ui.js";

const undecidedCodes = new Set(["CLUSTERDOWN", "TRYAGAIN", "INDOUBT", "BUSY", "LOADING", "OOM", "UPGRADING"]);

// Shares of the recent calls. A few refusals are normal: mistyped passwords, and commands that clients probe for.
const failingShare = 0.5;
const undecidedShare = 0.01;
const refusedShare = 0.1;
const minRefused = 10;

/** Reports whether the cluster caused an error. The others are refusals of a client's mistake. @param {string} code */
export const isUndecided = (code) => undecidedCodes.has(code);

/** Clients answer NOSCRIPT by sending the script. @param {string} code */
const isRefusal = (code) => !isUndecided(code) && code !== "NOSCRIPT";

/** @param {[string, number][]} causes */
const total = (causes) => causes.reduce((sum, [, n]) => sum + n, 0);

/** Returns the share of calls that failed, and a sentence for each kind of failure that is frequent. @param {Calls} calls */
function failures({ answered, degraded, errors }) {
  const undecided = [...errors].filter(([code]) => isUndecided(code));
  const refused = [...errors].filter(([code]) => isRefusal(code));
  const all = answered + total(undecided) + total(refused);
  if (degraded) undecided.push(["answered by on_error", degraded]);
  const kinds = [
    { what: "not decided", causes: undecided, least: Math.max(1, undecidedShare * all) },
    { what: "refused", causes: refused, least: Math.max(minRefused, refusedShare * all) },
  ].filter((kind) => total(kind.causes) >= kind.least);
  return {
    share: total(kinds.flatMap((kind) => kind.causes)) / Math.max(1, all),
    sentences: kinds.map(({ what, causes }) =>
      `${percent(total(causes), all)} of recent calls were ${what} (${causes.map(([name]) => name).toSorted().join(", ")}).`),
  };
}

/** @param {Overview} o @param {Calls | undefined} calls @returns {[label: string, tone: string, detail: string]} */
export function health(o, calls) {
  const missing = o.nodes.filter((n) => !n.reachable).map((n) => n.id).join(", ");
  const partial = missing && `No report from ${missing}. The figures cover only the reachable nodes.`;
  if (o.conflicts) {
    return ["Conflict", "bad", `Nodes with another history of this cluster are running (${o.conflicts.join(", ")}), so limits may be exceeded. Run limitd cluster nodes.`];
  }
  if (o.problem) {
    return [o.problem.includes("quorum") ? "No quorum" : "Not ready", "bad", `${o.node} cannot charge calls: ${o.problem}. ${partial}`];
  }
  if (o.shard && !o.shard.serves) {
    return ["Blocked", "bad", `This shard serves no keys while it waits for a split or a repair. Run limitd shard list. ${partial}`];
  }
  const full = o.nodes.filter((n) => n.disk_low).map((n) => n.id).join(", ");
  const { share, sentences } = calls ? failures(calls) : { share: 0, sentences: [] };
  const zone = o.critical_zone && `The cluster would lose its quorum with zone ${o.critical_zone}. Run limitd cluster nodes.`;
  const detail = [...sentences, full && `Disk space is low on ${full}.`, zone, partial].filter(Boolean).join(" ");
  if (share >= failingShare) return ["Failing", "bad", detail];
  if (detail) return ["Degraded", "warn", detail];
  return calls ? ["Healthy", "good", ""] : ["Checking", "", ""];
}
