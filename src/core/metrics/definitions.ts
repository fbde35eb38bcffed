/**
 * The definition of every metric, and the one function that derives its Prometheus name. The
 * endpoint, the alert rules, the dashboards and the reference in `docs/reference/metrics.md` all follow it.
 *
 * A metric has the name that the OpenTelemetry semantic conventions give it, where there is one, and then has the
 * attributes that they require. The names are those of version 1.44.
 */

/** Describes one metric. Every series also has the labels `system` and `service`. */
export interface MetricDefinition {
  readonly name: string
  readonly kind: 'counter' | 'histogram' | 'gauge'
  /** `s` for seconds, or what is counted, in braces. */
  readonly unit: string
  readonly help: string
}

/** The attribute name of each label. */
export const LABELS = {
  system: 'holdfast.system',
  service: 'holdfast.service',
  rpcSystem: 'rpc.system.name',
  method: 'rpc.method',
  edge: 'holdfast.edge',
  event: 'messaging.destination.name',
  messagingSystem: 'messaging.system',
  messagingOperation: 'messaging.operation.name',
  pool: 'db.client.connection.pool.name',
  outcome: 'holdfast.outcome',
  reason: 'holdfast.reason',
  state: 'holdfast.state',
  change: 'holdfast.change',
  shard: 'holdfast.shard.name',
  job: 'holdfast.job',
  queue: 'holdfast.queue',
  workflow: 'holdfast.workflow',
  stream: 'holdfast.stream',
  topic: 'holdfast.topic',
  follower: 'holdfast.follower',
  lease: 'holdfast.lease',
  projection: 'holdfast.projection',
  objective: 'holdfast.objective',
  reconciliation: 'holdfast.reconciliation',
  replica: 'holdfast.replica',
  route: 'holdfast.route',
} as const

/** The short name of a label. */
export type Label = keyof typeof LABELS

/** The label values of one series. */
export type Labels = { readonly [L in Label]?: string }

/** The upper bounds of every histogram's buckets, in seconds. */
export const BUCKETS_SECONDS: readonly number[] = [
  0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 120, 600,
]

type Row = readonly [name: string, unit: string, help: string]

const COUNTERS = {
  requests: ['holdfast.requests', '{request}', 'Requests that the service responded to'],
  calls: ['holdfast.calls', '{call}', 'Outgoing calls, each counted once for all its attempts'],
  retries: ['holdfast.call.retries', '{attempt}', 'Attempts after the first, including hedges'],
  rejections: ['holdfast.call.rejections', '{call}', 'Calls that a policy of their edge ended'],
  degraded: ['holdfast.call.degraded', '{call}', 'Calls with a fallback or stale response'],
  transitions: ['holdfast.breaker.transitions', '{change}', 'Circuit breaker state changes'],
  emitted: ['holdfast.events.emitted', '{event}', 'Events committed to the outbox'],
  deliveries: ['holdfast.event.deliveries', '{attempt}', 'Attempts to deliver an event'],
  consumed: ['holdfast.events.consumed', '{event}', 'Events that a subscription committed'],
  jobChanges: ['holdfast.job.changes', '{change}', 'Committed changes of jobs'],
  workflowChanges: ['holdfast.workflow.changes', '{change}', 'Committed changes of workflow runs'],
  leaseChanges: ['holdfast.lease.changes', '{change}', 'Leases acquired, lost and released'],
  reads: ['holdfast.reads', '{query}', 'Queries that a replica may serve, by where they ran'],
  denials: ['holdfast.access.denials', '{report}', 'Reports of requests that no edge allows'],
  errors: ['holdfast.errors', '{error}', "Errors that were reported to the service's log"],
  objectiveEvents: ['holdfast.objective.events', '{event}', 'Good and bad events of an objective'],
} as const

const HISTOGRAMS = {
  requestDuration: ['rpc.server.call.duration', 's', 'Time to respond to a request'],
  callDuration: ['rpc.client.call.duration', 's', 'Duration of a call, including retries'],
  consumeDuration: ['messaging.process.duration', 's', 'Time to handle and commit an event'],
  jobWait: ['holdfast.job.wait', 's', 'Time from when a job was ready until its attempt started'],
  jobDuration: ['holdfast.job.duration', 's', 'Duration of an attempt of a job'],
  deliveryLag: ['holdfast.event.lag', 's', 'Time from when an event was due until its delivery'],
} as const

const GAUGES = {
  ready: ['holdfast.ready', '{instance}', '1 if the service has started and is not draining'],
  background: ['holdfast.background', '{instance}', '1 if the role includes all background work'],
  inFlight: ['holdfast.requests.active', '{request}', 'Requests that are being handled'],
  breakers: ['holdfast.breakers', '{breaker}', 'Circuit breakers in each state'],
  overrides: ['holdfast.overrides', '{override}', 'Operator overrides in force'],
  poolUsed: ['holdfast.db.connections.used', '{connection}', 'Database connections in use'],
  poolMax: ['db.client.connection.max', '{connection}', 'Size of the connection pool'],
  poolWaiting: ['db.client.connection.pending_requests', '{request}', 'Waits for a connection'],
  leasesHeld: ['holdfast.leases.held', '{lease}', 'Leases that this instance holds'],
  shardRate: ['holdfast.shard.operation_rate', '{operation}', 'Operations per second on a shard'],
  shardConcurrency: ['holdfast.shard.concurrency', '{operation}', 'Mean operations in progress'],
  shardBuckets: ['holdfast.shard.buckets', '{bucket}', 'Buckets that a shard owns'],
  shardMoves: ['holdfast.shard.moves', '{move}', 'Unfinished moves of buckets in each state'],
  databaseUp: ['holdfast.database.up', '{database}', '1 if the database could be measured'],
  replicaUp: ['holdfast.replica.up', '{replica}', '1 if the replica can serve queries'],
  replicaLag: ['holdfast.replica.lag', 's', 'Age of the oldest heartbeat that it lacks'],
  shardUp: ['holdfast.shard.up', '{shard}', '1 if the shard could be measured'],
  pending: ['holdfast.outbox.pending', '{event}', 'Events that are due and undelivered'],
  outboxLag: ['holdfast.outbox.lag', 's', 'How long the oldest pending event has been due'],
  deadLetters: ['holdfast.dead_letters', '{event}', 'Dead letters that await a decision'],
  kafkaLag: ['holdfast.kafka.lag', '{message}', 'Offsets of a topic that are not consumed'],
  kafkaStopped: ['holdfast.kafka.stopped', '{partition}', 'Partitions that await a decision'],
  projectionLag: ['holdfast.projection.lag', 's', 'Age of the oldest event that is not applied'],
  projectionProgress: [
    'holdfast.projection.progress',
    '{fraction}',
    'Part of the history that is applied',
  ],
  projectionFailing: [
    'holdfast.projection.failing',
    '{projection}',
    '1 if it or one of its streams is stopped at an event',
  ],
  jobs: ['holdfast.jobs', '{job}', 'Unfinished and failed jobs in each state'],
  stuckJobs: ['holdfast.jobs.stuck', '{job}', 'Jobs that keep failing or postponing themselves'],
  recentFailures: [
    'holdfast.jobs.failed_recently',
    '{job}',
    'Unrepaired failures of the last hour',
  ],
  failingSchedules: ['holdfast.schedules.failing', '{schedule}', 'Schedules that have an error'],
  queueAge: ['holdfast.job.queue.age', 's', 'Time for which the oldest due job has waited'],
  orphanedWork: ['holdfast.work.orphaned', '{item}', 'Due work that no live worker declares'],
  drift: ['holdfast.reconciliation.drift', '{record}', 'Drift that the latest comparison found'],
  reconciliationAge: ['holdfast.reconciliation.age', 's', 'Time since a comparison completed'],
  streamLength: ['holdfast.stream.longest', '{event}', 'Events in the longest stream of a kind'],
  backfilled: ['holdfast.follower.complete', '{follower}', '1 if the history has been read'],
  overdue: ['holdfast.objective.overdue', '{event}', 'Undelivered events that are already late'],
} as const

/** The short name of a counter. */
export type CounterKey = keyof typeof COUNTERS
/** The short name of a histogram. */
export type HistogramKey = keyof typeof HISTOGRAMS
/** The short name of a gauge. */
export type GaugeKey = keyof typeof GAUGES
/** The short name of any metric. */
export type MetricKey = CounterKey | HistogramKey | GaugeKey

function define<Key extends string>(
  kind: MetricDefinition['kind'],
  rows: Readonly<Record<Key, Row>>,
): Record<Key, MetricDefinition> {
  const entries = Object.entries<Row>(rows).map(([key, [name, unit, help]]) => [
    key,
    { name, kind, unit, help },
  ])
  // The keys are those of `rows`.
  return Object.fromEntries(entries) as Record<Key, MetricDefinition>
}

/** All metrics, by their short names. */
export const METRICS: Readonly<Record<MetricKey, MetricDefinition>> = {
  ...define('counter', COUNTERS),
  ...define('histogram', HISTOGRAMS),
  ...define('gauge', GAUGES),
}

/**
 * Returns the name of a metric in Prometheus. It is the name that the OpenTelemetry Collector gives
 * the metric, so that the same queries work whether it is scraped or sent through OTLP.
 */
export function prometheusName({ name, kind, unit }: MetricDefinition): string {
  const suffix = `${unit === 's' ? '_seconds' : ''}${kind === 'counter' ? '_total' : ''}`
  return `${name.replaceAll('.', '_')}${suffix}`
}

/** Returns the name of a label in Prometheus. */
export function prometheusLabel(label: Label): string {
  return LABELS[label].replaceAll('.', '_')
}

/** Converts labels to OpenTelemetry attributes. */
export function toAttributes(labels: Labels): Readonly<Record<string, string>> {
  // The keys of `Labels` are labels.
  const entries = Object.entries(labels) as [Label, string][]
  return Object.fromEntries(entries.map(([label, value]) => [LABELS[label], value]))
}
