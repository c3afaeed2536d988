// The responses of the HTTP API (docs/http-api.md), with the fields that the console uses.

export interface Unreachable {
  broker: number;
  reason: string;
}

export interface Session {
  user: string | null;
  signed_in: boolean;
  can_sign_in: boolean;
  authorizer: boolean;
  may: string[];
  broker: number | null;
  cluster: string | null;
  version: string | null;
}

export interface TopicBase {
  topic: string;
  replication: number;
  under_replicated: number;
  without_leader: number;
  internal: boolean;
  records: number | null;
  appended: number | null;
  bytes: number | null;
  may: string[];
}

export interface TopicSummary extends TopicBase {
  partitions: number;
}

export interface Topic extends TopicBase {
  partitions: Partition[];
  configs: Config[] | null;
  unreachable: Unreachable[];
}

export interface Partition {
  partition: number;
  leader: number | null;
  replicas: number[];
  isr: number[];
  begin: number | null;
  local_begin: number | null;
  end: number | null;
  bytes: number | null;
}

export interface Config {
  name: string;
  value: string | null;
  source: string;
  read_only: boolean;
  sensitive: boolean;
  description: string | null;
}

export interface Deletion {
  cause: 'age' | 'size' | 'compaction' | 'archive';
  limit: number | null;
  records: number | null;
}

export interface Header {
  key: string;
  value?: string | null;
  value_base64?: string;
}

export interface KafkaRecord {
  topic: string;
  partition: number;
  offset: number;
  timestamp: number | null;
  key?: string | null;
  key_base64?: string;
  value?: string | null;
  value_base64?: string;
  headers: Header[];
  key_bytes?: number | null;
  value_bytes?: number | null;
  archived?: boolean;
  format?: string | null;
  schema?: number | string | null;
  decoded?: string | null;
  decoded_key?: string | null;
  problem?: string | null;
  truncated?: boolean;
}

export interface PlanEvent {
  event: 'plan';
  total: number;
  archived: number;
  archive_requests: number;
  cursor: string;
}

export interface ProgressEvent {
  event: 'progress' | 'end';
  searched: number;
  deleted: number;
  undecoded: number;
  total: number;
  cursor: string | null;
  reason?: 'finished' | 'limit' | 'bytes' | 'incomplete';
}

export interface Transaction {
  topic: string;
  partition: number;
  first_offset: number;
  end: number;
  producer_id: number | null;
  transactional_id: string | null;
  seconds: number | null;
  timeout_seconds: number | null;
}

export interface HeldEvent {
  event: 'held';
  offsets: number;
  transactions: Transaction[];
}

export interface ProblemEvent {
  event: 'problem';
  partition: number;
  broker: number | null;
  error: string;
}

export interface GroupBase {
  group: string;
  type: 'classic' | 'consumer' | 'share' | 'streams';
  state: string;
  kind: string;
  assignor: string | null;
  topics: string[];
  lag: number | null;
  lag_at_least: number | null;
  lag_seconds: number | null;
  lag_seconds_at_least: number | null;
  may: string[];
}

export interface GroupSummary extends GroupBase {
  members: number;
}

export interface Group extends GroupBase {
  members: Member[];
  partitions: GroupPartition[];
  transactions: Transaction[];
  unreachable: Unreachable[];
}

export interface Member {
  member: string;
  client_id: string;
  host: string;
}

export interface GroupPartition {
  topic: string;
  partition: number;
  committed: number | null;
  begin?: number | null;
  end: number | null;
  lag: number | null;
  lag_seconds?: number | null;
  waits_for_transaction: boolean;
  member: string | null;
}

export interface Reset {
  topic: string;
  partition: number;
  committed: number | null;
  new: number;
  end: number;
}

export interface Reason {
  code: string;
  text: string;
}

export interface Moves {
  replicas_left: number;
  bytes_left: number;
  seconds_left: number | null;
  waiting: { partition: string; reason: string }[];
}

export interface Broker extends Moves {
  broker: number;
  state: string;
  duty?: string;
  duty_reason?: string | null;
  address?: string | null;
  rack?: string | null;
  version?: string | null;
  leads?: number;
  leaders_left?: number;
  replicas?: number;
  total_bytes?: number | null;
  free_bytes?: number | null;
  in_bytes_per_second?: number | null;
  out_bytes_per_second?: number | null;
}

export interface Cluster {
  well: boolean;
  reasons: Reason[];
  notes: Reason[];
  controller: number | null;
  balance: string;
  votes: { voters: number[]; reached: number[] };
  balancing: boolean;
  brokers: Broker[];
  moves: Moves;
}

export interface Move {
  partition: string;
  from: number[];
  to: number[];
  bytes: number;
  goal: string;
}

export interface BalancePlan extends Moves {
  moves: Move[];
  hints: string[];
}

export interface Percentiles {
  count: number;
  p50: number | null;
  p99: number | null;
  'p99.9': number | null;
}

export interface Series {
  name: string;
  hour: Percentiles;
  points: (Percentiles & { time: number })[];
}

export interface Latency {
  broker: number;
  now: number;
  step_seconds: number;
  series: Series[];
}

export interface Replay {
  name: string;
  user: string;
  state: string;
  reason: string | null;
  request: { topic: string; to: string; from?: string | number; until?: string | number };
  progress: { position?: number; end?: number; copied: number; is_lower_bound?: boolean } | null;
}

export interface Subscription {
  name: string;
  state: string;
  reason: string | null;
  paused_by: string | null;
  options: { topic: string; to: string; dead_letters: string | null };
  progress: { delivered: number; dead: number; oldest_ms: number };
  delay_p99_ms: number | null;
}

export interface Mirror {
  name: string;
  source: string[];
  problems: string[];
  uncopied: string[];
  topics: MirrorTopic[];
  groups: MirrorGroup[];
}

export interface MirrorTopic {
  name: string;
  state: string;
  reason: string | null;
  lag_records: number | null;
  lag_seconds: number | null;
  forwarded_records: number;
  foreign_records: number;
  late_records: number | null;
  groups_at_source: string[];
  obstacles: string[];
}

export interface MirrorGroup {
  name: string;
  state: string;
  reason: string | null;
  topics: string[];
}

export interface CheckResult {
  point: string;
  verdict: string;
  reason: string;
  fix: string | null;
}

export interface ClusterCheck {
  passed: boolean;
  results: CheckResult[];
  unreachable: Unreachable[];
}

export interface CostItem {
  traffic: string;
  bytes_per_second: { same: number; other: number; unknown: number };
  measured_dollars: number;
  estimated_dollars: number;
}

export interface ZoneCost {
  price: number;
  seconds_min: number;
  seconds_max: number;
  dollars: number | null;
  estimated_dollars: number;
  items: CostItem[];
  advice: { title: string; saved_dollars: number; topics: string[]; action: string; commands: string[]; caveat: string }[];
  notes: string[];
}

export interface DevicePort {
  broker: number;
  urls: string[];
  connections: number;
  records: number;
  refusals: Record<string, number>;
}

export interface ArchiveTask {
  end: number;
  backlog_bytes: number;
  waits_ms: number;
  trouble: string | null;
}

export interface TableCounts {
  rows: number;
  errors: number;
  is_complete: boolean;
  last_error: { offset: number; timestamp: number; code: string; message: string } | null;
}

export interface TableTask extends ArchiveTask {
  counts?: TableCounts | null;
  rest_fields?: { field: string; values: number }[];
  current?: { warnings: string[] };
}

export interface ArchivedPartition {
  topic: string;
  partition: number;
  start: number;
  log: ArchiveTask;
  table: TableTask | null;
  reading: { trouble: string } | null;
}

export interface Archive {
  broker: number;
  archive: string | null;
  trouble: string | null;
  partitions: ArchivedPartition[];
  requests: { dollars_per_month: number };
}

export interface Credential {
  user: string;
  mechanism: string;
}

export interface Acl {
  principal: string;
  permission: string;
  operation: string;
  resource: string;
  name: string;
  pattern: string;
  host: string;
}

export interface SchemaReference {
  name: string;
  subject: string;
  version: number;
}

export interface SchemaVersion {
  subject: string;
  version: number;
  id: number;
  /** Absent for Avro. */
  schemaType?: string;
  schema: string;
  references?: SchemaReference[];
  metadata?: { properties?: Record<string, string> };
  ruleSet?: object;
}

export interface SubjectConfig {
  compatibilityLevel: string;
  /** A property of the metadata. Only versions that agree in it are compared. */
  compatibilityGroup?: string;
}

export interface SchemaVerdict {
  is_compatible: boolean;
  messages?: string[];
  warnings?: string[];
}
