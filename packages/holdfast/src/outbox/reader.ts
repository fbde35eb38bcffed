/**
 * The outbox as a queue: what is due in a partition, what was delivered, what must wait.
 *
 * Intuition: a row is in the queue until it is deleted, so nothing can be run past. A cursor over
 * `seq` would skip every row whose transaction drew its number early and committed late.
 *
 * A row with `due_at` null waits for its turn; with a moment, for that moment; with 'infinity', for an
 * operator: it is dead. With '-infinity' it was redriven: its moment has come, and it is found by that and
 * not by its place, which may be below the low-water mark.
 *
 * `error` is set exactly on the rows that failed, or were set aside because others of their kind did, and were
 * not redriven. `at` is when a row was written, or, once it has failed, when it was to be delivered first; a
 * decision about a dead letter sets it anew, also for what waited behind it for over a day.
 *
 * Invariants:
 *   Q1. Rows leave the queue by `remove` only.
 *   Q2. Of a key whose message failed or was redriven, no other message is given until that one was
 *       delivered: not while it waits, not when it is due in the same batch but beyond its limit, and
 *       not when it is dead, unless its subscriber declared that its dead letters are skipped.
 *   Q3. Messages without a key block nobody.
 *   Q4. Only the database's clock decides what is due.
 *   Q5. What came of a message is written to its own row, or to none. A standby that takes over may not know how far
 *       the sequence had got, and gives the `seq` of a message in the air to another one.
 *
 * The keys that are held up are looked up in a hashed set (`isNoneOf`). For an anti-join the planner would sort
 * the whole backlog at each poll, and an array is searched from its front for each row.
 */
import type { Database, Statement } from '../db/index.ts'
import { byIndex } from './planner-settings.ts'
import type { Head } from './writer.ts'

/** One of the queues of an edge, in which order is kept per key. */
export interface Partition {
  readonly edge: string
  readonly part: number
}

/** Some of the queues of an edge. */
export interface Partitions {
  readonly edge: string
  readonly parts: readonly number[]
}

/** A row that is due. */
export interface Queued {
  readonly part: number
  readonly seq: string
  readonly id: string
  readonly key: string
  readonly body: unknown
  readonly head: Head
  /** Size of the body, as JSON. */
  readonly bytes: number
  /** Tries that failed so far. */
  readonly attempts: number
  /** True also of what was set aside without being tried (`event-type-breaker.ts`). */
  readonly hasFailed: boolean
  /** Time since it was written, or was to be delivered first, in ms, when it was read. */
  readonly ageMs: number
}

/** A row that failed. `delayMs` undefined: it is dead, and waits for an operator. */
export interface Failure extends Pick<Queued, 'part' | 'seq' | 'id'> {
  readonly error: string
  /** Counted failures from here on. */
  readonly attempts: number
  readonly delayMs: number | undefined
}

/** Where a partition's reading begins: no row without a date stands below, or will (`low-watermark.ts`). */
export type Marks = (partition: Partition) => string

/** All of it. */
export const fromTheFront: Marks = () => '0'

/** Those of the partitions that may have something to send. Cheap: asked at each poll. */
export async function duePartitions(
  database: Database,
  among: readonly Partition[],
  markOf: Marks = fromTheFront,
): Promise<readonly Partition[]> {
  if (among.length === 0) return []
  const params = [among.map((each) => each.edge), among.map((each) => each.part), among.map(markOf)]
  const [due] = await byIndex(database, [{ text: DUE, params, isPlannedOnce: true }])
  // The statement decides what its rows are.
  return (due?.rows ?? []) as readonly Partition[]
}

/** What to read. */
export interface Reading {
  /** Messages of each partition, at most. */
  readonly limit: number
  /** Events whose dead letters hold up nobody. */
  readonly skips: readonly string[]
  /** Events that are not read again after a failure. @defaultValue none */
  readonly resting?: readonly string[]
  /** What was delivered of the reading before, and is taken out. */
  readonly delivered: readonly Queued[]
  /** @defaultValue from the front */
  readonly markOf?: Marks
}

/** What was read. */
export interface Batch {
  readonly messages: readonly Queued[]
  /** True if nothing else stood there: whoever delivers all of it need not look again. */
  readonly isAll: boolean
}

/**
 * Takes delivered messages out and reads the next ones, in the order of `seq`, in one round trip, because
 * those are most of what a message costs. Where something has a date, it is asked once more.
 */
export async function exchange(
  database: Database,
  { edge, parts }: Partitions,
  { limit, skips, resting = [], delivered, markOf = fromTheFront }: Reading,
): Promise<Batch> {
  const marks = parts.map((part) => markOf({ edge, part }))
  const next = { text: NEXT, params: [edge, parts, marks, limit], isPlannedOnce: true }
  const answers = await byIndex(database, [
    ...(delivered.length === 0 ? [] : [removing(edge, delivered)]),
    next,
  ])
  // The statement decides what its rows are.
  const rows = (answers.at(-1)?.rows ?? []) as readonly (Queued & OutboxState)[]
  const { dated = false, isReplicated = false } = rows[0] ?? {}
  let messages: readonly Queued[] = rows.filter(({ seq }) => seq !== null)
  if (dated) {
    const params = [edge, parts, limit, skips, marks, resting]
    const statement = { text: READ, params, isPlannedOnce: true }
    const [read] = await byIndex(database, [statement], { timeoutMs: READ_MS_MAX })
    // As above.
    messages = (read?.rows ?? []) as readonly Queued[]
  }
  if (isReplicated && messages.length > 0)
    await database.query(AWAIT_STANDBY, [edge, parts, messages.map(({ seq }) => seq)])
  const isAll = !dated && messages.length < limit && bytesOf(messages) < READ_BYTES_MAX
  return { messages, isAll }
}

/** What `NEXT` reports on every row, even if no message is waiting. */
interface OutboxState {
  /** True if a delayed message is due or a message has failed, so that `READ` is needed. */
  readonly dated: boolean
  /** True if the server is configured for synchronous replication. */
  readonly isReplicated: boolean
}

function bytesOf(messages: readonly Queued[]): number {
  return messages.reduce((sum, { bytes }) => sum + bytes, 0)
}

/** Takes delivered messages out. Idempotent, so it needs no fence. */
export async function remove(
  database: Database,
  edge: string,
  delivered: readonly Queued[],
): Promise<void> {
  if (delivered.length === 0) return
  await byIndex(database, [removing(edge, delivered)])
}

function removing(edge: string, delivered: readonly Queued[]): Statement {
  const parts = [...new Set(delivered.map(({ part }) => part))]
  const params = [edge, parts, delivered.map(({ seq }) => seq), delivered.map(({ id }) => id)]
  return { text: REMOVE, params, isPlannedOnce: true }
}

/** Lets failed messages wait, or declares them dead. */
export async function postpone(
  database: Database,
  edge: string,
  failures: readonly Failure[],
): Promise<void> {
  if (failures.length === 0) return
  await database.query(POSTPONE, [
    edge,
    failures.map((each) => each.part),
    failures.map((each) => each.seq),
    failures.map((each) => each.error),
    failures.map((each) => each.delayMs ?? null),
    failures.map((each) => each.attempts),
    failures.map((each) => each.id),
  ])
}

// Two conditions, each with an index of its own; joined by `or` they would have none. And "now" is a value that was
// asked for before: as a function it could be another one for each row, so that all that waits for later would be read.
const NOW = '(select clock_timestamp())'

const DUE = `
  select edge, part from unnest($1::text[], $2::smallint[], $3::bigint[]) as held(edge, part, mark)
  where exists (select 1 from hf.outbox o
      where o.edge = held.edge and o.part = held.part and o.due_at is null and o.seq >= held.mark)
    or exists (select 1 from hf.outbox o
      where o.edge = held.edge and o.part = held.part and o.due_at <= ${NOW})`

// To measure a large one here would take longer than to send it; and it is done for all of which few are then given.
const COLUMNS = `seq, id, key, body, coalesce((head ->> 'bytes')::int, octet_length(body::text)) as bytes, head, attempts, error is not null as "hasFailed",
  (extract(epoch from clock_timestamp() -
    greatest(at, case when error is null then due_at end)) * 1000)::float8 as "ageMs"`

/** The longest reading, in ms: behind many failures stand many keys. */
const READ_MS_MAX = 30_000

/** Bytes of payloads that one reading gives of a partition, and the message that goes beyond. */
const READ_BYTES_MAX = 2_097_152

/** A partition, as SQL, and what is true of a dead letter in it that holds up nobody. */
interface Place {
  readonly edge: string
  readonly part: string
  readonly isSkipped: string
}

/** What holds up its key in one partition, because it failed or was redriven, as SQL. */
export const holdingUp = ({ edge, part, isSkipped }: Place): string => `
  select key, due_at, error, head from hf.outbox
  where edge = ${edge} and part = ${part} and error is not null and key <> ''
    and not (due_at = 'infinity' and ${isSkipped})
  union all
  select key, due_at, error, head from hf.outbox
  where edge = ${edge} and part = ${part} and due_at = '-infinity' and key <> ''`

/**
 * True of a key that is none of those that `keys` selects, as SQL. The server hashes the answer of a subquery while it
 * expects it to be short, and otherwise searches all of it for each row. Of an unnested array it always expects that.
 */
export const isNoneOf = (keys: string): string => `key not in (select unnest(array(${keys})))`

const IS_SKIPPED = `head ->> 'event' = any($4::text[])`

/** Also true of what was set aside: it comes back when its kind does. */
const IS_RESTING = `error is not null and head ->> 'event' = any($6::text[])`

/** What is due in one partition. */
const DUE_IN_PART = `
  with failed as materialized (
    select key, due_at > ${NOW} or ${IS_RESTING} as waits
    from (${holdingUp({ edge: '$1', part: 'held.part', isSkipped: IS_SKIPPED })}) as holding)
  select *, sum(bytes) over (order by seq) - bytes as ahead from (
    (select ${COLUMNS} from hf.outbox
      where edge = $1 and part = held.part and due_at is null and seq >= held.mark
        and ${isNoneOf('select key from failed')}
      order by seq limit $3)
    union all
    (select ${COLUMNS} from hf.outbox
      where edge = $1 and part = held.part and due_at <= ${NOW} and not (${IS_RESTING})
        and ${isNoneOf('select key from failed where waits')}
        and (error is not null or due_at = '-infinity' or ${isNoneOf('select key from failed')})
      order by due_at, seq limit $3)) as either
  order by either.seq limit $3`

const READ = `
  select part, seq::text, id, key, body, bytes, head, attempts, "hasFailed", "ageMs"
  from unnest($2::smallint[], $5::bigint[]) as held(part, mark)
    cross join lateral (${DUE_IN_PART}) as due
  where ahead < ${READ_BYTES_MAX}
  order by due.seq`

// What a date says is not asked where none has come and nothing has failed: the server is done in a tenth of the time.
const NEXT = `
  select dated, current_setting('synchronous_standby_names') <> '' as "isReplicated",
    part, seq::text, id, key, body, bytes, head, attempts, "hasFailed", "ageMs"
  from (select exists (select 1 from hf.outbox
      where edge = $1 and part = any($2::smallint[]) and due_at <= ${NOW})
    or exists (select 1 from hf.outbox
      where edge = $1 and part = any($2::smallint[]) and error is not null) as dated) as state
    left join lateral (
      select part, due.*, sum(bytes) over (partition by part order by due.seq) - bytes as ahead
      from unnest($2::smallint[], $3::bigint[]) as held(part, mark)
        cross join lateral (select ${COLUMNS} from hf.outbox
          where edge = $1 and part = held.part and due_at is null and seq >= held.mark
          order by seq limit $4) as due
      where not dated) as next on ahead < ${READ_BYTES_MAX}
  order by next.seq`

// A row can be visible before a synchronous standby has it (I4 in `execution/inbox.ts`), and a failover would then erase
// the cause of a delivered event. Locking any row makes this commit wait for everything that was written before it.
const AWAIT_STANDBY = `
  select 1 from hf.outbox where edge = $1 and part = any($2::smallint[]) and seq = any($3::bigint[])
  limit 1 for key share`

// The parts are there for the index, and `is true` for the speed: it keeps the ids a hashed set. Without it they would be
// joined, and as an array they would be searched from the front for each row.
const REMOVE = `
  delete from hf.outbox where edge = $1 and part = any($2::smallint[]) and seq = any($3::bigint[])
    and (id in (select unnest($4::text[]))) is true`

const POSTPONE = `
  update hf.outbox set
    attempts = failure.attempts,
    error = failure.error,
    at = greatest(at, case when outbox.error is null then due_at end),
    due_at = case when failure.delay_ms is null then 'infinity'
      else clock_timestamp() + failure.delay_ms * interval '1 millisecond' end
  from unnest($2::smallint[], $3::bigint[], $4::text[], $5::float8[], $6::int[], $7::text[])
    as failure(part, seq, error, delay_ms, attempts, id)
  where outbox.edge = $1 and outbox.part = failure.part and outbox.seq = failure.seq
    and outbox.id = failure.id
    -- Said again without the join, for the index.
    and outbox.part = any($2::smallint[]) and outbox.seq = any($3::bigint[])`
