/**
 * Dead letters: messages that the relay gave up, with their reason, and their way back.
 *
 * They stay in the outbox, at their place in the order, and hold up the later messages of their key:
 * skipping one would let its successors act on a state that never was. Where that does no harm, the
 * subscriber says so (`dead: 'skip'`), or an operator, with a reason.
 *
 * Invariants:
 *   K1. A redrive changes no `seq`: what is redriven is delivered before whatever its key emitted after it.
 *   K2. What waited for a decision for longer than its consumer remembers can still be delivered, if it is
 *       certain that it had no effect: its own last failure says so, or whoever decides (`Renewal`).
 *   K3. What an operator does is written down in the same statement, with who did it and what it was
 *       done to; the payload of what was skipped is kept there.
 *   K4. A decision about many is carried out in portions, in their order. If one fails, those before it stand,
 *       and the same decision again carries out the rest.
 */
import type { Database } from '../../db/index.ts'
import { isNoneOf } from '../../outbox/index.ts'

/** Which dead letters are meant. Without a field: all. */
export interface DeadFilter {
  /** `orders>inventory`. */
  readonly edge?: string
  readonly key?: string
  readonly id?: string
  /** What they failed with: `HF_HANDLER_FAILED`. */
  readonly code?: string
}

/** A message that was given up. */
export interface DeadLetter {
  readonly edge: string
  /** `orders.placed`. */
  readonly event: string
  readonly key: string
  readonly id: string
  readonly attempts: number
  /** A code and a detail, without secrets. */
  readonly error: string
  /** Time since it was emitted, due or redriven, whichever came last, in ms, by the database's clock. */
  readonly ageMs: number
}

/** Dead letters that one listing gives at most. */
const LISTED_MAX = 1_000

const FILTERED = `error is not null and ($1::text is null or edge = $1) and ($2::text is null or key = $2)
  and ($3::text is null or id = $3) and ($4::text is null or split_part(error, ':', 1) = $4)`

const DEAD = `due_at = 'infinity' and ${FILTERED}`

// Before that, it may be one lost answer. How often it was tried says little: a sick consumer is asked seldom.
const FAILING = `due_at < 'infinity' and at < clock_timestamp() - interval '1 minute' and ${FILTERED}`

/** The dead letters of a service, oldest first, at most 1,000. */
export async function listDead(
  database: Database,
  filter: DeadFilter = {},
): Promise<readonly DeadLetter[]> {
  const { rows } = await database.query<DeadLetter>(
    `select edge, head ->> 'event' as event, key, id, attempts, error,
       (extract(epoch from clock_timestamp() - at) * 1000)::float8 as "ageMs"
     from hf.outbox where ${DEAD} order by seq limit ${LISTED_MAX}`,
    paramsOf(filter),
  )
  return rows
}

/** Events of one kind that failed with the same words, but for the numbers in them. */
export interface FailureCause {
  readonly edge: string
  readonly event: string
  /** The words, with `…` for each number, id and trace. */
  readonly cause: string
  readonly letters: number
  /** How many keys they have; 0 if none has one. */
  readonly keys: number
  /** Age of the oldest, in ms, and its id. */
  readonly oldestMs: number
  readonly oldestId: string
}

/** Causes that one listing gives at most. */
const CAUSES_MAX = 100

/** Why letters of a service are dead: the cause of most of them first, at most 100. */
export async function deadCauses(
  database: Database,
  filter: DeadFilter = {},
): Promise<readonly FailureCause[]> {
  return causesOf(database, DEAD, filter)
}

/**
 * Why events fail that are not given up, a minute after they were emitted: their consumer is unwell, or
 * fails whatever it is given. As `deadCauses`.
 */
export async function failingCauses(
  database: Database,
  filter: DeadFilter = {},
): Promise<readonly FailureCause[]> {
  return causesOf(database, FAILING, filter)
}

// What differs from letter to letter though the cause is the same.
const CAUSE = String.raw`regexp_replace(error,
  '[0-9a-f]{16,}|[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|\m[0-9]+\M', '…', 'g')`

async function causesOf(
  database: Database,
  condition: string,
  filter: DeadFilter,
): Promise<readonly FailureCause[]> {
  const { rows } = await database.query<FailureCause>(
    `select edge, head ->> 'event' as event, ${CAUSE} as cause,
       count(*)::int as letters, count(distinct nullif(key, ''))::int as keys,
       (extract(epoch from clock_timestamp() - min(at)) * 1000)::float8 as "oldestMs",
       (array_agg(id order by seq))[1] as "oldestId"
     from hf.outbox where ${condition}
     group by 1, 2, 3 order by letters desc, min(seq) limit ${CAUSES_MAX}`,
    paramsOf(filter),
  )
  return rows
}

/** A dead letter with everything that is known of it. */
export interface DeadLetterWhole extends DeadLetter {
  readonly payload: unknown
  readonly emittedAt: string
  readonly traceparent: string
  /** Later messages of its key that wait for it. */
  readonly holdsUp: number
}

/** The dead letters with this id: one for each subscriber whose copy is dead. */
export async function showDead(
  database: Database,
  id: string,
  edge?: string,
): Promise<readonly DeadLetterWhole[]> {
  const { rows } = await database.query<DeadLetterWhole>(
    `select edge, head ->> 'event' as event, key, id, attempts, error,
       (extract(epoch from clock_timestamp() - at) * 1000)::float8 as "ageMs",
       body as payload, head ->> 'time' as "emittedAt", head ->> 'traceparent' as traceparent,
       (select count(*)::int from hf.outbox later where dead.key <> '' and later.edge = dead.edge
          and later.part = dead.part and later.key = dead.key and later.seq > dead.seq) as "holdsUp"
     from hf.outbox dead where ${DEAD}`,
    paramsOf(edge === undefined ? { id } : { id, edge }),
  )
  return rows
}

/** Who decided about a dead letter, and why. */
export interface Decision {
  readonly by: string
  readonly reason: string
}

/** A decision that was carried out, as it stands on record. */
export interface Decided extends Decision {
  readonly action: 'redrive' | 'skip'
  readonly edge: string
  readonly event: string
  readonly key: string
  readonly id: string
  /** ISO 8601, by the database's clock. */
  readonly at: string
}

/** Decisions that one listing gives at most. */
const DECISIONS_MAX = 1_000

/** What was decided about dead letters of a service, the latest first, at most 1,000. */
export async function deadDecisions(database: Database): Promise<readonly Decided[]> {
  // In every collation these scopes lie between the two words, which the index finds; a pattern it does not.
  const { rows } = await database.query<Decided>(
    `select substr(scope, 6) as edge, split_part(id, '/', 1) as id, to_json(at) #>> '{}' as at,
       kept ->> 'action' as action, kept ->> 'by' as by, kept ->> 'reason' as reason,
       kept ->> 'key' as key, kept ->> 'event' as event
     from (select scope, id, at, reply::jsonb as kept from hf.inbox
       where scope > 'dead' and scope < 'e' and scope like 'dead:%'
       order by at desc limit ${DECISIONS_MAX}) as decided`,
  )
  return rows
}

/** What lets events go that are older than their consumer remembers (`retention.ts`). */
export interface Renewal {
  /**
   * Events whose dead letters hold up their key, as `orders>inventory orders.placed`: what waits behind
   * one was never sent without it, and so had no effect either.
   */
  readonly halting: readonly string[]
  /** Whoever decides has made sure that none of them had its effect. */
  readonly isSure?: boolean
}

/** Gives dead letters a new life, with all their attempts, and counts them. */
export async function redrive(
  database: Database,
  filter: DeadFilter = {},
  decision: Decision = { by: 'unknown', reason: '' },
  renewal: Renewal = { halting: [] },
): Promise<number> {
  return decided(database, filter, { action: 'redrive', ...decision }, renewal)
}

/** Takes dead letters out of the outbox for good, so that their keys go on without them. */
export async function skip(
  database: Database,
  filter: DeadFilter,
  decision: Decision,
  renewal: Renewal = { halting: [] },
): Promise<number> {
  return decided(database, filter, { action: 'skip', ...decision }, renewal)
}

/** Letters that are decided about in one statement, which takes some 0.1 s for them. */
const PORTION = 1_000

/** The longest statement of a decision, in ms: behind one letter a million events may wait. */
const DECIDE_MS_MAX = 60_000

/** Dead letters of one partition, in their order. */
interface Found {
  readonly edge: string
  readonly part: number
  readonly seqs: readonly string[]
}

/** Decides about what is found now: what dies again meanwhile is not decided about twice. */
async function decided(
  database: Database,
  filter: DeadFilter,
  { action, by, reason }: Decision & Pick<Decided, 'action'>,
  { halting, isSure = false }: Renewal,
): Promise<number> {
  const text = action === 'skip' ? SKIP : REDRIVE
  const options = { timeoutMs: DECIDE_MS_MAX }
  const { rows } = await database.query<Found>(FOUND, paramsOf(filter), options)
  let count = 0
  for (const { edge, part, seqs } of rows) {
    for (let from = 0; from < seqs.length; from += PORTION) {
      const portion = seqs.slice(from, from + PORTION)
      const params = [edge, part, portion, action, by, reason, halting, isSure]
      // oxlint-disable-next-line no-await-in-loop -- in their order, and a relay may work in between.
      count += (await database.query(text, params, options)).rowCount
    }
  }
  return count
}

const FOUND = `
  select edge, part, array_agg(seq::text order by seq) as seqs
  from hf.outbox where ${DEAD} group by edge, part order by edge, part`

// A handler that failed held the claim of its event: so nobody had it before, and now it is undone.
const IS_NEW = `($8 or split_part(error, ':', 1) in ('HF_HANDLER_FAILED', 'HF_DB_STATEMENT_FAILED'))`

const SINCE = `jsonb_build_object('since',
  to_char(clock_timestamp() at time zone 'utc', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"'))`

/** Writes down what was done to the letters of a query, and what is gone for good, by the parameters that say what, who and why. */
export function recording(
  letters: string,
  [action, by, reason]: readonly [string, string, string],
): string {
  return `insert into hf.inbox (scope, id, state, reply)
  select 'dead:' || edge, id || '/' || nextval('hf.seq'), 'dead', jsonb_build_object(
    'action', ${action}::text, 'by', ${by}::text, 'reason', ${reason}::text, 'key', key,
    'event', head ->> 'event', 'payload', case ${action}::text when 'skip' then body end)::text
  from ${letters}`
}

const MEANT = `edge = $1 and part = $2 and seq = any($3::bigint[]) and due_at = 'infinity'`

// Without a join, so that no plan compares each letter with each row. All parts see the rows as they were before; what
// stood before a dead letter of its key was delivered, so all that has no date stands behind it.
const deciding = (change: string): string => `
  with halted as materialized (
    select key, ${IS_NEW} as is_new from hf.outbox
    where ${MEANT} and key <> '' and edge || ' ' || (head ->> 'event') = any($7::text[])),
  renewed as (
    update hf.outbox set at = clock_timestamp(),
      head = case when ${isNoneOf('select key from halted where is_new')} then head else head || ${SINCE} end
    where edge = $1 and part = $2 and due_at is null and not ${isNoneOf('select key from halted')}
      -- What is young goes as it is, and need not be written.
      and at < clock_timestamp() - interval '1 day'),
  changed as (${change} where ${MEANT} returning edge, id, key, head, body)
  ${recording('changed', ['$4', '$5', '$6'])}`

const SKIP = deciding('delete from hf.outbox')

const REDRIVE = deciding(`
  update hf.outbox set due_at = '-infinity', attempts = 0, error = null, at = clock_timestamp(),
    head = case when ${IS_NEW} then head || ${SINCE} else head end`)

function paramsOf({ edge, key, id, code }: DeadFilter): readonly unknown[] {
  return [edge ?? null, key ?? null, id ?? null, code ?? null]
}
