// The replies of internal/api/httpapi/console*.go and of the routes under /v1.

interface Rates { allowed_per_second: number; denied_per_second: number; commands_per_second: number }
interface Counts { allowed: number; denied: number }
interface Second extends Counts { commands: number }
interface Usage { limit: string; capacity: number; remaining: number; held: number; reset_after_ms: number }

interface Overview extends Rates {
  time: number;
  node: string;
  problem: string;
  conflicts?: string[];
  critical_zone?: string;
  leader?: { id: string; age_ms: number };
  shard?: { number: number; serves: boolean };
  policy_version: number;
  nodes: Member[];
  policies: PolicyCounts[];
  keys: DeniedKey[];
  budgets: (Usage & { budget: string })[];
  busiest_keys: { db: number; key: string; calls: number }[];
  scripts: Script[];
  databases: { db: number; keys: number; keys_without_ttl: number }[];
}

interface Member extends Rates {
  id: string;
  role: string;
  address: string;
  version: string;
  applied: number;
  reachable: boolean;
  started_ms: number;
  history?: { allowed: number[]; denied: number[]; commands: number[] };
  vitals?: Vitals;
  disk_low: boolean;
}

interface Vitals {
  errors: Record<string, number>;
  answers?: { all: number; degraded: number };
  latency: number[];
  commands?: Record<string, { errors: number; latency: number[] }>;
  rss_bytes: number;
  table_bytes: number;
  max_table_bytes: number;
  disk_free_bytes: number;
  lag_ms: number;
  webhooks?: { name: string; delivered: number; failed: number; missed: number; lag_ms: number }[];
}

interface PolicyCounts extends Counts {
  name: string;
  degraded: number;
  invalid: number;
  errors: number;
  rules: Record<string, Counts & { shadow: number; flagged: number }>;
}

interface DeniedKey { key: string; policy: string; rule: string; mode: string; denied: number; attributes?: Record<string, string> }

interface Session {
  user: string;
  policy_version: number;
  policies: { name: string; attributes: { name: string; type: string }[]; keyed_by: string[] }[];
  may: { act: boolean; act_on_all: boolean; read_document: boolean; edit_document: boolean; delete_keys: boolean };
}

interface Subject { policy: string; rule?: string; attributes: Record<string, string> }

interface Script { sha: string; excerpt: string; calls: number; errors: number; time_ns: number }
interface CommandRates { name: string; calls: number; errors: number; p99: number | undefined }
interface KeysQuery { db: number; text: string; without_ttl: boolean; cursor: number }
interface KeyPage { keys: PlainKey[]; cursor: number; missing_nodes?: string[] }
interface KeyLimit { limit: string; used: number; held: number; clears_in_ms: number; capacity: number; remaining: number }
interface Prefix { prefix: string; keys: number; bytes: number; keys_without_ttl: number; bytes_without_ttl: number; example: string }

interface PlainKey {
  key: string;
  type: string;
  ttl_ms: number;
  bytes: number;
  value: { length: number; entries?: { name?: string; value: string }[]; limits?: KeyLimit[] } | null;
  calls: number;
  denied_since: string | null;
}

interface RuleState {
  rule: string;
  mode: string;
  result: "allow" | "deny" | "skip";
  reason: string;
  key: string;
  retry_after_ms: number;
  limits: Usage[];
  notes: string[];
}

interface RuleKey { policy: string; rule: string; key: string }
interface Noted { user: string; note: string; expires_in_ms: number }
interface Ban extends Noted { policy: string; key: string }
interface Override extends RuleKey, Noted { limits: string[] }
interface Credit extends Noted { id: string; units: number; remaining: number }
interface Hold { id: string; name: string; user: string; units: number; expires_in_ms: number }
interface FeedEvent extends RuleKey { time: string; type: string; detail: string; user: string; note: string }
interface CallerRule extends RuleKey { limits: string[]; takes_credits: boolean; may_act: boolean; keeps: boolean; not_enforced: string }
interface CallerAttribute { name: string; key: string; ban_under: string[]; readable_under: string[]; unseen_under: string[] }
interface Caller { key: string; attributes: CallerAttribute[]; bans: Ban[]; overrides: Override[]; usage: UsageRow[]; rules: CallerRule[]; denials: Denial[]; barred: Denial[]; partial: boolean }
interface Denial extends RuleKey { cause: string; limit: string; wait_ms: number; until: string | null; only: string }
interface Match extends Pick<Caller, "key" | "bans" | "overrides" | "usage" | "denials"> { attribute?: string }
interface Search { matches: Match[]; idle: string[]; untried: number; unlisted: boolean; unsearched: string[] }
interface Period extends UsageRow { open: boolean }
interface Statement { periods: Period[]; adjustments: FeedEvent[]; more: boolean }
interface StoredDocument { version: number; document: string; sections: Record<string, { from: number; to: number }[]> }
interface Version { version: number; time: string; user: string; rollback_of?: number; message?: string }
interface Problem { line: number; key?: string; message: string }
interface Warning { type: string; message: string }

interface UsageRow extends RuleKey {
  limit: string;
  capacity: number;
  used: number;
  held: number;
  credits: number;
  credits_used: number;
  period_start: string | null;
  period_end: string | null;
  blocked_until: string | null;
  state: "ok" | "exhausted" | "blocked";
}

/** All that a caller's page has loaded about one rule. */
interface RuleView {
  rule: CallerRule;
  usage: UsageRow[];
  override: Override | undefined;
  credits: Credit[];
  holds: Hold[];
  moreHolds: boolean;
  statement: Statement;
  inUse: boolean;
}

/** How the recent calls ended. The answered ones include the degraded ones. */
interface Calls { answered: number; degraded: number; errors: Map<string, number> }

type Content = Node | string;

/** A change that the user has to confirm. effect and run read the fields by name. */
interface Action {
  title: string;
  verb: string;
  effect: Content[] | ((value: (name: string) => string) => Content[]);
  fields: Node[];
  danger?: boolean;
  roomy?: boolean;
  run(value: (name: string) => string): Promise<{ done: string; warning?: string; more?: Node[] }>;
}

/** Makes the button for an action, or nothing if the user may not take it. */
type Offer = (text: string, subject: string, action: () => Action) => Content;

interface Routes {
  overview: Overview;
  session: Session;
  lookup: { rules: RuleState[]; may_reset: boolean };
  reset: { reset: number };
  keys: KeyPage;
  busiest: KeyPage;
  describe: KeyPage;
  prefixes: { prefixes: Prefix[]; crowded: boolean; cursor: number };
  caller: Caller;
  search: Search;
  "statement/{policy}": Statement;
  document: StoredDocument;
  validate: { problems: Problem[]; warnings: Warning[] };
  "v1/bans": { bans: Ban[]; cursor: string; warning?: string };
  "v1/bans/delete": { deleted: number };
  "v1/events": { events: FeedEvent[] };
  "v1/policies/document": { version: number; document: string; warnings?: Warning[] };
  "v1/policies/history": { versions: Version[] };
  "v1/policies/review": { warnings: Warning[] };
  "v1/policies/rollback": { version: number; warnings?: Warning[] };
  "v1/policies/{policy}/credits": Credit & { granted: boolean; warning: string };
  "v1/policies/{policy}/credits/list": { credits: Credit[] };
  "v1/policies/{policy}/credits/revoke": { revoked: number };
  "v1/policies/{policy}/holds/cancel": { cancelled: boolean };
  "v1/policies/{policy}/holds/list": { holds: Hold[]; cursor: string };
  "v1/policies/{policy}/overrides": { overrides: Override[]; cursor: string; warning?: string };
  "v1/policies/{policy}/overrides/delete": { deleted: number };
  "v1/policies/{policy}/reset": { reset: number };
  "v1/policies/{policy}/usage": { usage: UsageRow[]; cursor: string };
}
