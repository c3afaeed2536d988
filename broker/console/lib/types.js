// The responses of the HTTP API (docs/http-api.md), as types. Browsers never load this file.

/**
 * @typedef {{broker: number, reason: string}} Unreachable
 * @typedef {{user: string?, signed_in: boolean, can_sign_in: boolean, authorizer: boolean, may: string[],
 *   broker: number?, cluster: string?, version: string?}} Session
 */

/**
 * @typedef {{topic: string, replication: number, under_replicated: number, without_leader: number,
 *   internal: boolean, records: number?, appended: number?, bytes: number?, may: string[]}} TopicBase
 * @typedef {TopicBase & {partitions: number}} TopicSummary
 * @typedef {TopicBase & {partitions: Partition[], configs: Config[]?, unreachable: Unreachable[]}} Topic
 * @typedef {{partition: number, leader: number?, replicas: number[], isr: number[], begin: number?,
 *   local_begin: number?, end: number?, bytes: number?}} Partition
 * @typedef {{name: string, value: string?, source: string, read_only: boolean, sensitive: boolean}} Config
 */

/**
 * @typedef {{key: string, value?: string?, value_base64?: string}} Header
 * @typedef {{topic: string, partition: number, offset: number, timestamp: number?, key?: string?,
 *   key_base64?: string, value?: string?, value_base64?: string, headers: Header[], key_bytes?: number?,
 *   value_bytes?: number?, archived?: boolean, format?: string?, schema?: number?, decoded?: string?,
 *   problem?: string?, truncated?: boolean}} KafkaRecord
 * @typedef {{event: 'plan', total: number, archived: number, archive_requests: number, cursor: string}} PlanEvent
 * @typedef {{event: 'progress' | 'end', searched: number, total: number, cursor: string?,
 *   reason?: 'finished' | 'limit' | 'bytes' | 'incomplete'}} ProgressEvent
 * @typedef {{event: 'problem', partition: number, broker: number?, error: string}} ProblemEvent
 */

/**
 * @typedef {{group: string, state: string, kind: string, assignor: string?, topics: string[], lag: number?,
 *   lag_seconds: number?, may: string[]}} GroupBase
 * @typedef {GroupBase & {members: number}} GroupSummary
 * @typedef {GroupBase & {members: Member[], partitions: GroupPartition[], unreachable: Unreachable[]}} Group
 * @typedef {{member: string, client_id: string, host: string}} Member
 * @typedef {{topic: string, partition: number, committed: number?, begin?: number?, end: number?, lag: number?,
 *   lag_seconds?: number?, member: string?}} GroupPartition
 * @typedef {{topic: string, partition: number, committed: number?, new: number, end: number}} Reset
 */

/**
 * @typedef {{code: string, text: string}} Reason
 * @typedef {{replicas_left: number, bytes_left: number, seconds_left: number?,
 *   waiting: {partition: string, reason: string}[]}} Moves
 * @typedef {Moves & {broker: number, state: string, duty?: string, duty_reason?: string?, address?: string?,
 *   rack?: string?, version?: string?, leads?: number, leaders_left?: number, replicas?: number,
 *   total_bytes?: number?, free_bytes?: number?, in_bytes_per_second?: number?,
 *   out_bytes_per_second?: number?}} Broker
 * @typedef {{well: boolean, reasons: Reason[], notes: Reason[], controller: number?, balance: string,
 *   votes: {voters: number[], reached: number[]}, balancing: boolean, brokers: Broker[], moves: Moves}} Cluster
 * @typedef {{partition: string, from: number[], to: number[], bytes: number, goal: string}} Move
 * @typedef {Moves & {moves: Move[], hints: string[]}} BalancePlan
 */

/**
 * @typedef {{count: number, p50: number?, p99: number?, 'p99.9': number?}} Percentiles
 * @typedef {{name: string, hour: Percentiles, points: (Percentiles & {time: number})[]}} Series
 * @typedef {{broker: number, now: number, step_seconds: number, series: Series[]}} Latency
 */

/**
 * @typedef {{name: string, user: string, state: string, reason: string?,
 *   request: {topic: string, to: string, from?: string | number, until?: string | number},
 *   progress: {position?: number, end?: number, copied: number}?}} Replay
 * @typedef {{end: number, backlog_bytes: number, waits_ms: number, trouble: string?}} ArchiveTask
 * @typedef {{topic: string, partition: number, start: number, log: ArchiveTask, table: ArchiveTask?,
 *   reading: {trouble: string}?}} ArchivedPartition
 * @typedef {{broker: number, archive: string?, trouble: string?, partitions: ArchivedPartition[],
 *   requests: {dollars_per_month: number}}} Archive
 */

/**
 * @typedef {{user: string, mechanism: string}} Credential
 * @typedef {{principal: string, permission: string, operation: string, resource: string, name: string,
 *   pattern: string, host: string}} Acl
 */

export {};
