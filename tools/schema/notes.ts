/**
 * The comments that `schema.sql` has in addition to those in the database, or in their place.
 *
 * A released migration cannot change, so what it has left unexplained is explained here. A new migration should use
 * `comment on` instead, which `psql` shows too.
 */

type Notes = Readonly<Record<string, string>>

const ofTable = (table: string, notes: Notes): [string, string][] =>
  Object.entries(notes).map(([column, note]) => [`${table}.${column}`, note])

const ITEM: Notes = {
  priority: 'Within an account, higher priorities start first',
  error: 'The message of the latest error',
  failures: 'The attempts that count toward retry.maxAttempts',
  retention_ms: 'How long the row stays after the item has finished',
}

const ofQueue = (table: string): [string, string][] => [
  ...ofTable(table, ITEM),
  ...ofTable(`${table}_turn`, {
    rank: 'hf.rank_of the items. The lowest rank of an account is served first',
    version: 'That of the items. Workers that declare an older one pass over the turn',
  }),
  ...ofTable(`${table}_start`, {
    owner: 'The claim that has counted the starts',
    position: 'Numbers the rows of that claim',
    count: 'How many starts the row stands for',
    window_ms: 'The period of the rate, with a margin',
    expires_at: 'When the starts stop counting',
  }),
  ...ofTable(`${table}_rate`, {
    scope: 'The name, the tenant and the key',
    max: 'The most starts in any period of per_ms',
  }),
  ...ofTable(`${table}_breaker`, { scope: 'The name, the tenant and the key' }),
]

const ONLY_ROW: Notes = { is_only_row: 'Limits the table to one row' }

const RUN: Notes = { run: 'The id of the run in hf.job' }

const PROCESS: Notes = {
  release: 'The value of HOLDFAST_RELEASE',
  names: 'The names of the work that it declares',
}

const JOBS = [
  ...ofQueue('job'),
  ...ofTable('job', {
    name: 'The name of the job, or "workflow:" and that of the workflow',
    status:
      'Unfinished: scheduled, ready, running, blocked or parked. Finished: completed, failed or canceled. ' +
      'Not yet a run: unmatched',
    version: 'The version of the input. Workers that declare an older one leave the job alone',
    progress: 'What the function has last reported as its progress',
    is_canceled: 'A running job keeps its status until its attempt has stopped',
    checkpoint: 'What a job has saved for its next attempt, or the journal of a run',
  }),
  ...ofTable('job_renewal', {
    id: 'The id of the job',
    owner: 'The claim that holds its lease',
  }),
  ...ofTable('job_schedule', {
    last_slot_at:
      'The latest slot that was enqueued. A slot is one time at which the schedule is due',
  }),
  ...ofTable('job_declaration', {
    on_duplicate: 'What an enqueue does if its unique key is taken',
    has_principal: 'True if the job can be enqueued on behalf of a user',
    is_sharded: 'If true, hf.enqueue refuses the job',
  }),
  ...ofTable('notification', { sender: 'The transaction that has asked for the notification' }),
]

const WORKFLOWS = [
  ...ofTable('workflow_step', { name: 'The name of the step' }),
  ...ofTable('workflow_event', {
    ...RUN,
    number: "The run's wakes when the event arrived, which orders its events",
    version: 'The version of the payload',
  }),
  ...ofTable('workflow_event_key', {
    ...RUN,
    fingerprint: 'Detects another event with the same key',
    result: 'What the first send has returned',
    ordinal: 'Numbers the keys of the run, so that the oldest can be deleted',
  }),
  ...ofTable('workflow_output', { ...RUN, number: 'The position in the stream' }),
]

const EVENTS = [
  ...ofQueue('waiting_event'),
  ...ofTable('waiting_event', {
    event_id: 'The id that the event had in hf.outbox',
    ordering_key: 'The key that the event had in hf.outbox',
  }),
]

const OPERATORS = [
  ...ofTable('override', {
    target: 'What is restricted, such as a job or an operation',
    tenant: 'Empty if it applies to all tenants',
    caller: 'Empty if it applies to all callers',
  }),
  ...ofTable('audit', { kind: 'The kind of thing that was changed. The next column has its name' }),
  ...ofTable('job_statistic', {
    width_ms: 'The length of the interval',
    at: 'Its start',
    counts: 'The value of each counter, by its name',
    durations: 'A histogram like waits, of the time that the work has taken',
  }),
  ...ofTable('job_sample', { id: 'Limits the table to one row' }),
  ...ofTable('job_process', { ...PROCESS, name: 'The host name and the process ID' }),
  ...ofTable('job_deploy', PROCESS),
  ...ofTable('restore', ONLY_ROW),
  ...ofTable('migration_progress', {
    statement:
      'With a claim, the statement that was started outside a transaction and whose result is not recorded. ' +
      'Without one, the row after which a conversion resumes',
  }),
]

const EXTENSIONS = [
  ...ofTable('token_epoch', ONLY_ROW),
  ...ofTable('projection', {
    streams: 'The declarations of the streams that it reads',
    tables: "The service's tables that it writes",
    is_inline: 'True if it is applied in the transaction that appends the events',
    first_seq: 'Where the current pass has begun, from which its progress is computed',
  }),
  ...ofTable('follower', { scan: 'A release with a higher number reads the history again' }),
  ...ofTable('shard_identity', { ...ONLY_ROW, buckets: 'The number of buckets of the service' }),
  ...ofTable('shard_route', { epoch: 'As in hf.shard_bucket' }),
  ...ofTable('shard_load', {
    operations: 'For each element of buckets, the number of its operations',
    busy_ms: 'For each element of buckets, the time that they have taken',
  }),
  ...ofTable('move', {
    method:
      'logical: pauses the buckets only for the cut-over; held: pauses them for the whole copy',
    step: 'prepare, copy, catch-up, verify, cut-over, clean-up or undo',
  }),
  ...ofTable('move_part', {
    phase:
      'new, prepared, sealed, confirmed, handed-over, cleaning, completed, reverting or reverted',
  }),
]

const JOB_INDEXES: Notes = {
  job_ready: 'For claims: the items of each lane, oldest first',
  job_timer: 'For polls: the delays and leases that expire next',
  job_suspect: 'The jobs that have probably crashed their workers',
  job_stuck: 'For the metric of work that keeps retrying without progress',
  job_expiry: 'For the purge of finished jobs',
  job_unique:
    'A unique key has at most two unfinished jobs: one that has started, and one that has not',
  job_history: 'Finds the earlier and later jobs with a unique key, including finished ones',
  job_run: 'Finds a run by its ID',
  job_child:
    'The children of each step of a workflow: open (0), being canceled (1), completed (2) or failed (3)',
  job_created:
    'For searches. Only they have the condition on retention_ms, so no other statement can use it',
  job_error:
    'The work that has failed, is parked or is retrying, unless an operator has dismissed it',
  job_waiting: 'Like job_ready, for the runs that wait for a quota',
}

const OBJECTS: Notes = {
  seq: 'Numbers events. With a cache, each connection would reserve a block, and the order would not be that of commits',
  two_phase: 'Always empty. A write to it makes Citus commit in two phases',
  fence: 'Keeps a lease from being taken over until the commit, and fails if it is already lost',
  accept_token: "Fails if a higher token of another service's leader has been seen",
  publish_subscriptions: 'Rewrites the view hf.active_subscription from hf.subscription',
  assert_not_erased: 'Fails if the job or run has been erased',
  refuse_unencrypted: 'Fails a write that has no key, while the database is encrypted',
  require_encryption: 'Creates or drops the triggers that call hf.refuse_unencrypted',
  searchable: 'Fails a filter that would compare an encrypted input',
  assert_job_held: 'Aborts the transaction of an attempt that no longer has its job',
  end_child_job: 'Wakes the run that waits for a child, when that child ends',
  delete_run: 'Deletes what belongs to a run, apart from its row of hf.job',
  job_take_lane:
    'Takes the items of one lane, from the index of ready jobs or from the line of a quota',
}

/** The comments by the name of a table, an index or a function, or by `table.column`. */
export const NOTES: ReadonlyMap<string, string> = new Map([
  ...JOBS,
  ...WORKFLOWS,
  ...EVENTS,
  ...OPERATORS,
  ...EXTENSIONS,
  ...Object.entries(JOB_INDEXES),
  ...Object.entries(OBJECTS),
])
