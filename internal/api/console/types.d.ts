// The replies of internal/api/httpapi/console.go.

interface Rates { allowed_per_second: number; denied_per_second: number }
interface Counts { allowed: number; denied: number }
interface Usage { limit: string; capacity: number; remaining: number; held: number; reset_after_ms: number }

interface Overview extends Rates {
  time: number;
  node: string;
  problem: string;
  policy_version: number;
  nodes: Member[];
  policies: PolicyCounts[];
  keys: DeniedKey[];
  budgets: (Usage & { budget: string })[];
}

interface Member extends Rates {
  id: string;
  role: string;
  address: string;
  version: string;
  applied: number;
  reachable: boolean;
  started_ms: number;
  history?: { allowed: number[]; denied: number[] };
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
  policies: { name: string; attributes: { name: string; type: string }[] }[];
}

interface Subject { policy?: string; rule?: string; attributes?: Record<string, string>; key?: string; db?: number }
interface KeyRecord { algorithm: string; period: string; held: boolean; usage: number; expires_ms: number }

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

interface Routes {
  overview: Overview;
  session: Session;
  lookup: { rules: RuleState[]; records: KeyRecord[]; may_reset: boolean };
  reset: { reset: number };
}
