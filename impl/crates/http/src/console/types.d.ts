// The types that the console's scripts name in JSDoc. The JSON is defined in impl/crates/api/src/overview.rs.

type Health = "ok" | "degraded" | "unknown" | "unavailable";
/** What the console shows as health. A `restricted` group is full, or its tenant is suspended or deleted. */
type State = Health | "restricted";

interface Overview {
  node: number;
  interval_seconds: number;
  health: Health;
  problems: Problem[];
  nodes: NodeRow[];
  groups: Group[];
  events: EventRow[];
  tenants?: Tenant[];
  transfers?: Transfer[];
  notices?: Problem[];
  evacuations?: { node: number; groups: number }[];
  waiting?: { text: string; blocked: boolean; groups: number }[];
}

interface Tenant {
  name: string;
  group: number;
  state: string;
  health: Health;
  causes: string[];
  limits: Record<"quota_bytes" | "leases" | "rate" | "connections" | "watches", number | null>;
  usage: {
    data: { bytes: number; leases: number; no_space: boolean } | null;
    total: TenantLoad;
    peak: TenantLoad;
    restorable_at?: number;
  };
}

type TenantLoad = Record<"connections" | "watches" | "requests_per_second", number>;

interface Transfer {
  group: number;
  from: number;
  to: number;
  phase: string;
  sent_bytes: number;
  snapshot_bytes: number | null;
  log_bytes: number;
  seconds: number;
}

interface Problem {
  critical: boolean;
  cause?: string;
  text: string;
  advice: string;
  groups: number[];
  tenants?: Record<number, string>;
}

interface NodeRow {
  id: number;
  addr: string;
  state: "up" | "unknown" | "down";
  reason: string | null;
  age_seconds: number | null;
  zone: string | null;
  version: string;
  uptime_seconds: number;
  groups: number;
  leading: number;
  writes_per_second: number;
  reads_per_second: number;
  disk_bytes: number;
  disk_free_bytes: number;
  sync_seconds_p50: number;
  sync_seconds_p99: number;
}

interface Group {
  id: number;
  tenant?: string;
  health: Health;
  leader: number | null;
  members: number[];
  writes_per_second?: number;
  reads_per_second?: number;
  latency_seconds?: number;
  lag?: number;
  keys?: number;
  bytes?: number;
  no_space?: boolean;
  partial?: boolean;
  stale?: boolean;
  // Added by known.js.
  state: State;
  restriction?: string;
  isLoadPartial: boolean;
}

interface EventRow {
  age_seconds: number;
  node: number;
  kind: string;
  text: string;
  groups: number[];
}

interface GroupDetail extends Group {
  service: string;
  consensus_protocol: string;
  generation: number;
  epoch: number;
  commit: number;
  problems: Problem[];
  notices: Problem[];
  replicas: Replica[];
  elections: { age_seconds: number; leader: number; epoch: number }[];
}

interface Replica {
  node: number;
  role: string;
  state: string;
  reason: string | null;
  epoch: number | null;
  commit: number | null;
  applied: number | null;
  lag: number | null;
}

/** Why a request failed. It has a `status` if something answered. */
interface Failure {
  status?: number;
  text: string;
  hint?: string;
  needsLogin?: boolean;
}

/** What an element may hold. `false`, `null` and `undefined` show nothing. */
type Child = Node | string | number | false | null | undefined | Child[];

interface Column<Row> {
  title: string;
  isNumber?: boolean;
  cell: (row: Row) => Child;
}

/** The colour of a cell, and one that is legible on it. */
interface Shade {
  fill: string;
  ink: string;
}

interface Series {
  seconds: number[];
  writes: (number | null)[];
  reads: (number | null)[];
  latency: (number | null)[];
}
