/**
 * The hand-written text of `schema.sql`, which also decides the order of its tables and functions.
 *
 * An empty line separates paragraphs. Other line breaks do not matter.
 */

/** Tables that work together. */
interface Subject {
  readonly title: string
  /** The tables follow in the order in which it names them, unless an earlier subject has. */
  readonly text: string
}

/** Functions that work together. */
interface FunctionGroup {
  readonly title: string
  readonly text: string
  /** A function belongs to the first group that matches its name. */
  readonly names: RegExp
}

/** The first lines of the file. */
export const INTRODUCTION = `
  Holdfast's tables and functions, as a new database with every feature has them. A tour comes first, then the tables
  by subject, and then the functions.

  "npm run docs -- schema" generates this file from a migrated database and the text in tools/schema. It is only for
  reading. It is valid SQL, but it lacks the rows that Holdfast needs, so only a migration can create a real database.

  The tables are in the application's own database, so that their rows commit together with the application's. Their
  schema is hf, unless several services or environments share the database. A database has only the tables of the core
  and of the features that it uses.

  Many tables have a column "bucket". It says with which part of a sharded service's data the row moves to another
  shard, and is -1 without sharding. An empty "tenant" means that the row belongs to no tenant.`

/** The tour. It must name every table, view and sequence. */
export const SUBJECTS: readonly Subject[] = [
  {
    title: 'Jobs and the work queue',
    text: `
      Start with hf.job. Enqueuing inserts a row, and a worker claims it by setting its owner and the end of its lease.
      The job's writes commit only if that owner is unchanged. docs/design/work-queue.md has a diagram of the statuses.
      A trigger gives each ready job a row in hf.job_turn, and claims read those in
      order, so that tenants and keys take turns. A claim also applies the limits: hf.job_start counts recent starts,
      hf.job_rate overrides the rate of single keys, and hf.job_breaker holds back keys that keep failing. If another
      transaction has locked a running job, its worker extends the lease in hf.job_renewal instead. With
      hf.lifeline, other workers notice that its process has ended, and need not wait for the lease.

      hf.job_schedule has the schedules, each of which inserts a job when it is due. hf.job_declaration has the options
      that enqueuing from SQL needs, and hf.job_worker shows which names and versions still have a live worker. A
      transaction that adds work leaves a row in hf.notification, whose trigger wakes the workers at the commit.`,
  },
  {
    title: 'Workflows',
    text: `
      A run of a workflow is a row of hf.job that has a run_id. Its checkpoint is the journal of its steps, from which
      a worker replays the function. A long run moves older entries to hf.workflow_step. An event that is sent to a run
      stays in hf.workflow_event until a wait takes it, and hf.workflow_event_key detects a repeated one. Steps stream
      their output to hf.workflow_output. hf.workflow_start lets a starting process tell new code, which must fit the
      stored runs, from a rollback. Nothing uses hf.workflow_release any more.`,
  },
  {
    title: 'Events',
    text: `
      Emitting an event inserts a row into hf.outbox for each subscriber. An edge is the line from a producer to one
      subscriber. hf.subscription lists the subscribers, and the writer reads them through the view
      hf.active_subscription. The sequence hf.seq orders the events of a key. A relay delivers the rows and deletes
      them. Nothing uses hf.cancelable_event any more, but version 0.4 needs it to exist.

      An event that needs another attempt, or is behind such an event, moves to hf.waiting_event, which also keeps the
      dead letters. That is a second work queue, with the same columns and code as that of jobs. It therefore has
      hf.waiting_event_turn, hf.waiting_event_start, hf.waiting_event_rate and hf.waiting_event_breaker.`,
  },
  {
    title: 'Requests and idempotency',
    text: `
      The transaction of a subscription, a command or an idempotent route also inserts the event's ID or the request's
      key into hf.inbox. A repetition finds that row, and gets the stored response instead of a second effect.
      hf.idempotency_scope stops a release that would compute other IDs for the same keys. hf.quota limits the rate of
      incoming requests. The quotas of jobs and steps are in hf.job_start instead.`,
  },
  {
    title: 'Leases and leaders',
    text: `
      hf.lease gives one process at a time a task, such as a partition of the outbox or the role of a leader. Each
      takeover increases its fencing token, so the previous holder can no longer commit. A leader commits its progress
      to hf.leader, and a service that it calls remembers the highest token in hf.accepted_token. hf.token_epoch keeps
      the tokens increasing after a restore.`,
  },
  {
    title: 'Operators and the console',
    text: `
      hf.override has the pauses and temporary limits that operators have set, and hf.audit records who has changed
      what. The charts come from hf.job_statistic, to which each worker adds its counts. The single row of
      hf.job_sample picks the one worker that measures the backlogs. hf.job_process lists the live workers, and
      hf.job_deploy the releases that the charts mark.`,
  },
  {
    title: 'Migrations and restores',
    text: `
      hf.migration lists the applied migrations of Holdfast and of the service. One that cannot run in a single
      transaction keeps its place in hf.migration_progress. hf.owner stops a second service from using these tables, and
      exists only on a server. hf.restore notices that the database is a copy or a restored backup, whose unfinished
      work may also be running elsewhere.

      On a server, a function named manifest returns a copy of the list of migrations, so that a dump without rows has
      it too. This file leaves it out.`,
  },
  {
    title: 'Event sourcing',
    text: `
      This and the remaining subjects are extensions. A writer locks the row of its stream in hf.stream, and appends to
      hf.stream_event. hf.stream_snapshot caches the state that those events produce. A projection applies events to
      the service's own tables, and commits its checkpoint to hf.projection. An inline one also has a position for each
      stream in hf.projection_position. A stream whose event keeps failing is set aside in hf.projection_parked.

      A follower applies the streams of another service. hf.follower says how much of their history it has read, and
      hf.follower_position what it has applied of each stream.`,
  },
  {
    title: 'Sharding',
    text: `
      A shard key maps to a bucket, and each bucket belongs to one shard. Every transaction on a bucket first checks in
      hf.shard_bucket that this shard owns it. The core creates that table, so that its statements are the same without
      shards. hf.shard_identity says which shard this database is. The first shard also has the list hf.shard and the
      directory hf.shard_route. Moves are planned from the measurements in hf.shard_load and the reservations in
      hf.shard_isolation.

      The first shard records each move of buckets in hf.move, and the source and the target record their own phases in
      hf.move_part. hf.move_marker shows that replication has caught up. The cut-over is the pause in which the owner
      changes. During it, undelivered events are kept from the relays in hf.move_outbox and hf.move_waiting_event, and
      new bindings of idempotency keys wait in hf.move_key_binding. Nothing uses hf.move_cancelable_event any more.`,
  },
  {
    title: 'Other extensions',
    text: `
      A Kafka consumer commits its offsets to hf.kafka_position, and hf.kafka_topic detects a change in the number of
      partitions. hf.reconciliation has the result of comparing two sets of records, and hf.difference the keys on which
      they disagree. hf.pushed_event keeps server-sent events for clients that reconnect. hf.heartbeat shows how far a
      read replica is behind.

      Only a database for Citus has hf.two_phase. There, each other table also has a trigger named two_phase, which
      this file leaves out.`,
  },
]

/** The functions, apart from those that the definition of a table needs. Those precede their table. */
export const FUNCTION_GROUPS: readonly FunctionGroup[] = [
  {
    title: 'Enqueuing',
    text: `The library calls hf.enqueue_jobs. hf.enqueue is for the application's own SQL.`,
    names: /^(enqueue|notify_|send_notification|assert_not_erased)/,
  },
  {
    title: 'Encryption',
    text: 'A worker with keys adds triggers to the tables that get new values. This file leaves them out.',
    names: /^(refuse_unencrypted|require_encryption|searchable)/,
  },
  {
    title: 'Claiming jobs',
    text: `
      A worker calls hf.job_claim. Begin there, and read upward. A claim serves lines, a line serves accounts, and an account serves
      its keys. hf.job_take_lane then takes the items of each. hf.job_take_ready and hf.job_take_waiting are the same
      code for two indexes, so read only the first. docs/design/work-queue.md defines the terms, and
      src/core/queue/claim.sql lists the invariants.`,
    names: /^(job_|account_room)|(rank|scope|share)_of$/,
  },
  {
    title: 'Running jobs and workflows',
    text: 'These group errors, fence commits, help to purge, wake parents, and move runs into and out of the lines of quotas.',
    names: /_job(_|$)|_run$|_quota_line|^error_pattern/,
  },
  {
    title: 'Events, idempotency and leases',
    text: 'The first two check fencing tokens. They raise an error, so that nothing in their transaction can commit.',
    names: /^(publish_|inbox_|fence$|accept_token)/,
  },
  {
    title: 'Restores and copies',
    text: 'These compare the server with the one that hf.restore has recorded, and look for other schemas of Holdfast.',
    names: /^(database_identity|is_only_schema)|copy_checked/,
  },
  {
    title: 'Sharding',
    text: `
      Without the tables of sharding, hf.is_shard, hf.is_moving, hf.is_ownership_checked and hf.shard_origin return
      constants.`,
    names: /bucket|shard|^(is_moving|is_ownership_checked|fence_row)/,
  },
  {
    title: 'Other extensions',
    text: 'These belong to event sourcing, server-sent events and Citus.',
    names: /stream|projection|^push_events|two_phase|_commits$/,
  },
  {
    title: 'Claiming waiting events',
    text: `
      Only the first few are particular to events. From hf.waiting_event_add_turns on, these are the functions under
      "Claiming jobs" again, generated from the same files with another table name. There is no need to read them.`,
    names: /^waiting_event_/,
  },
]

/** Has the functions that no group matches. */
export const OTHER_FUNCTIONS: FunctionGroup = {
  title: 'Others',
  text: 'These belong to none of the subjects above.',
  names: /./,
}
