// The answers of the HTTP interface, as far as the dashboard reads them. Only tsc uses this file.

/** A number that may be unknown. */
type Maybe = number | null | undefined;
type Settings = { [name: string]: unknown };

interface Token { token_id: string; created_us: number; expires_us?: number }
interface User {
  name?: string; namespace: string; roles: string[]; rules: string[]; tokens: Token[];
  bindings?: { name: string; barred?: boolean }[]; acls?: unknown[]; created_us?: number;
}
interface Namespace {
  name: string; streams: number; groups: number; exchanges: number; users?: number;
}

interface Reason {
  kind: string; state: string; node?: number; streams: string[]; stream_count?: number;
  text: string; remedy: string;
}
interface ClusterNode {
  node: number; name?: string; state: string; host?: string; client?: string; version?: string;
  votes?: boolean; leads_catalog?: boolean; drained?: boolean; removing?: boolean; zone?: string;
  machine?: string; nats?: string; kafka?: string; amqp?: string; daemons?: Daemon[];
}
interface PlanWait { kind: string; text: string; streams: string[]; stream_count?: number }
interface Plan { plan: { waits: PlanWait[] } }
interface Cluster {
  health?: { state: string; reasons: Reason[] }; nodes: ClusterNode[]; level?: number;
  leads?: { node: number; streams?: number; alone?: number }[];
}
interface Drained { waiting?: string; needed_by?: string[]; needed_by_count?: number }
interface Histogram { name: string; limits_us: number[]; counts: number[] }
interface Daemon {
  daemon: string; node?: number; state: string; detail?: string; version?: string; epoch?: number;
  uptime_ms?: number; rss_bytes?: number; counters: { name: string; value: number }[];
  histograms: Histogram[];
}
interface Move { namespace: string; stream: string; members: number[]; nodes: number[] }
interface Daemons {
  node?: number; daemons: Daemon[]; streams: number; groups: number; moves: Move[];
  move_count: number;
}
interface Connection {
  user?: string; namespace: string; address: string; protocol: string; client?: string;
  encrypted: boolean; age_ms: number; consumers: number; subscriptions: number;
  outbound_bytes: number; id?: string; person?: string; token_id?: string; identity?: string;
  bytes_in_per_s?: number; bytes_out_per_s?: number;
}
interface Frontd { node: number; daemon: string; count?: number; connections: Connection[] }

interface MirrorSpec { from: string; streams: string; max_lag_ms: number }
interface Remark { kind: string; stream: string; remark: string }
interface Copy {
  mirror: string; state: string; problem: string; lag_ms?: number; source_end?: number;
  fork?: number;
}

interface Binding { exchange: string; native: string; key: string; arguments: string }
interface Amqp {
  name: string; type?: string; flags?: string; arguments?: string; policy?: string;
  ready?: number; held?: number; consumers?: number; bindings?: Binding[];
}

/** Of an item in a Kafka topic. The sum of all partitions has no `partition`. */
interface Place {
  topic?: string; partitions?: number; partition?: number; unavailable?: number; amqp?: Amqp;
}
interface StreamNumbers {
  state: string | null; records: Maybe; bytes: Maybe; replicas: Maybe; replicas_up: Maybe;
  last_write: string | null;
}
interface StreamItem extends Place, StreamNumbers {
  name: string; stream_id: string; description?: string; next_offset: Maybe; kind: string;
  keeps: string; groups: Maybe; live_keys?: number; copy_of?: string; copy?: Copy;
  has_timers?: boolean; timers_of?: string;
  by_partition?: (StreamNumbers & { partition: number })[];
}
interface DeletedStream {
  name: string; stream_id: string; deleted: string; undelete_until: string; description: string;
  partitions: Maybe; queue?: string;
}
interface Replica { node: number; role: string; state: string | null; entries_behind: Maybe }
interface Stream {
  name: string; stream_id: string; description: string; created: string; first_record: string;
  last_record: string; first_offset: number; next_offset: number; records: number; bytes: number;
  differing?: string;
  version: number; replicas: Replica[]; leaving?: Replica[]; copying: boolean; spec: Settings;
  corrupt: { first: number; last: number; detail: string }[];
  transactions?: { id: string; age_ms: number; first_offset: number }[];
  outbox?: WaitingOutputs[]; outputs_dropped?: number; unmatched_offset?: number;
  copy_lag_ms?: number; copy_problem?: string; timers?: TimersState;
  removed?: number; keys?: number; live_keys?: number; copy?: Copy; amqp?: Amqp;
}
interface WaitingOutputs { target?: string; records: number; bytes: number; reason?: string }
interface Stall {
  cause: string; for_ms: number; text: string; remedy: string; partition?: number; member?: number;
  consumer?: string; address?: string; connection?: string; target?: string;
}
interface GroupNumbers {
  state: string | null; lag: Maybe; lag_ms?: number; in_flight: Maybe; dead: Maybe; stall?: Stall;
}
interface GroupPart extends GroupNumbers {
  partition: number; floor: Maybe; end?: Maybe; member: string;
}
interface GroupItem extends Place, GroupNumbers {
  stream: string; group: string; description?: string; members: Maybe; push_url?: string;
  uncommitted?: number; is_of_kafka?: boolean; by_partition?: GroupPart[];
  original_name?: string; push_error?: string; floor?: number; end?: number; member?: string;
}
interface Member {
  member: number; consumer: string; address: string; in_flight: number; delivered: number;
  acked: number; role?: string; draining?: boolean; kafka_partitions?: string; connection?: string;
}
interface Group {
  floor: number; acked_above_floor: number; lag: number; in_flight: number; redelivery: number;
  delayed: number; dead: number; redelivered_total: number; is_paused: boolean; paused: string;
  next_due: string; dying: number; gap_records: number; ephemeral?: boolean;
  members: Member[]; spec?: Settings; push_state?: string; push_error?: string;
  push_lost?: number; waiting?: number; blocked_keys?: BlockedKey[]; stall?: Stall;
}
interface BlockedKey {
  key: string; offset: number; state: string; failed: number; waiting: number; behind: number;
}
interface PendingRange {
  first: number; last: number; state: string; consumer?: string; attempt?: number;
  failed?: number; age_ms?: number; due_us?: number;
}
interface DeadLetter {
  offset: number; reason?: string; failed?: number; attempts?: number; last_error?: string;
  dlq_offset?: number; dlq_stream?: string; time: string | null; key: string | null;
  payload: string | null;
}
interface Difference { path: string; current: string; wanted: string; class: string }
interface Preview {
  records: number; needs_allow_data_loss: boolean; partitions: number;
  effects: { effect: string }[]; differences?: Difference[];
}
interface StreamEvent {
  type: string; ts_us: number; stream?: string; group?: string; detail?: string; count?: number;
  range?: { first: number; last: number };
}
interface Exchange {
  subscriptions?: number; published: number; delivered: number; dropped: number;
  unmatched: number; queued: number; frontds: number; silent_nodes?: number;
  groups: { name: string; members: number }[];
}

interface Destination {
  destination: string; native: string; kind: string; key: string; arguments: string;
}
/** As in `adminctl es info`. */
interface ExchangeInfo extends Exchange {
  name: string; description: string; amqp?: Amqp; amqp_published?: number; amqp_unroutable?: number;
  last_unroutable?: string; last_unroutable_key?: string; destinations?: Destination[];
  more?: boolean;
}

/** A record of a stream, or a message of a topic. Bytes that are no text are in NAME_base64. */
interface Message {
  offset?: number; ts_us?: number; topic?: string; id?: string; id_base64?: string; key?: string;
  key_base64?: string; payload?: string; payload_base64?: string; is_null?: boolean;
  ttl_ms?: number; priority?: number; partition?: number; amqp?: Record<string, string>;
  headers?: { name?: string; name_base64?: string; value?: string; value_base64?: string }[];
}

interface Timer extends Message {
  stream: string; name?: string; name_base64?: string; due_us?: number; schedule: string;
  next_runs?: { due_us: number }[];
}
interface TimersState {
  waiting?: number; schedules?: number; next_due_us?: number; late_ms: number; held: string;
}

/** `streams` has the name of each partition's stream. */
interface KafkaTopic { name: string; streams: string[] }

/** What the view of a stream or group is about. */
interface Scope {
  names: string[]; // in the page's address
  path: string[]; // the same for requests
  signal: AbortSignal;
  topic?: KafkaTopic; // only one with several partitions
  isWhole: boolean;
  partition?: number;
  streams: string[]; // as requests call each of its partitions
  lock: string; // why they take no changes; empty: they do
  may: Record<string, boolean>; // by the verbs of rules
  item: StreamItem;
  onItem?: (item: StreamItem) => void; // the view sets it, to get each new one
}

/** What a view gets. `signal` is aborted when the user leaves the view. */
interface Route { names: string[]; query: URLSearchParams; signal: AbortSignal }
