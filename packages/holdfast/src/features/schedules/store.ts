/**
 * Reads and writes `hf.schedule`. Every read also returns the database's time.
 */
import type { Database, Statement } from '../../db/index.ts'
import { assert } from '../../base/errors/index.ts'
import type { SqlExecutor } from '../../model/index.ts'
import { formatTimestamp } from '../../base/world/index.ts'
import type { ScheduleState } from './transitions.ts'

/** The state of a schedule, and the database's time when it was read. */
export interface Stored {
  readonly state: ScheduleState
  readonly nowMs: number
}

type Queryable = Pick<Database, 'query'> | SqlExecutor
type Row = ScheduleState & { readonly nowMs: number }

const TRANSITION_TIMEOUT_MS = 5_000

/** Reads all schedules without locking them, in the order in which they are due. */
export async function readSchedules(database: Database): Promise<readonly Stored[]> {
  const { rows } = await database.query<Row>(`${SELECT} order by next_at, name`)
  return rows.map(({ nowMs, ...state }) => ({ state, nowMs }))
}

/**
 * Returns a SQL expression for the time at which one of these schedules next needs a step. That is
 * now if its row is missing, is challenged or has another release's expression.
 */
export function selectNextStep(
  declared: readonly Pick<ScheduleState, 'name' | 'cron' | 'timeZone'>[],
  bind: (value: unknown) => string,
): string {
  const columns = (['name', 'cron', 'timeZone'] as const).map(
    (key) => `${bind(declared.map((each) => each[key]))}::text[]`,
  )
  return `(select min(case when next_at is null or challenged_at is not null then now() when not is_paused then next_at end)
    from unnest(${columns.join(', ')}) as declared(name, cron, time_zone)
      left join hf.schedule using (name, cron, time_zone))`
}

/** Returns the database's time. */
export async function readNowMs(database: Database): Promise<number> {
  const { rows } = await database.query<{ nowMs: number }>(`select ${NOW}`)
  assert(rows[0] !== undefined, 'a select without a table must return one row')
  return rows[0].nowMs
}

/** Stores a new schedule, unless another instance has done so. */
export async function insertSchedule(database: Database, state: ScheduleState): Promise<void> {
  await database.query(INSERT, toParams(state))
}

/**
 * Locks a schedule and stores the state that `change` returns, if any. Returns the old and the new
 * state, or `undefined` if nothing changed or the row is locked, as it is during a run. `audit`
 * commits with the change.
 */
export async function changeSchedule(
  database: Database,
  name: string,
  change: (stored: Stored) => ScheduleState | undefined,
  audit?: Statement,
): Promise<(Stored & { readonly previous: ScheduleState }) | undefined> {
  return database.transaction({ timeoutMs: TRANSITION_TIMEOUT_MS }, async (tx) => {
    const { rows } = await tx.query<Row>(`${SELECT} where name = $1 for update skip locked`, [name])
    if (rows[0] === undefined) return undefined
    const { nowMs, ...previous } = rows[0]
    const state = change({ state: previous, nowMs })
    if (state === undefined) return undefined
    tx.beforeCommit({ text: UPDATE, params: toParams(state) })
    if (audit !== undefined) tx.beforeCommit(audit)
    return { previous, state, nowMs }
  })
}

/** Stores `state` if the attempt still holds its claim (R2), and returns whether it does. */
export async function saveIfClaimed(
  executor: Queryable,
  state: ScheduleState,
  claim: string | null,
): Promise<boolean> {
  const { rowCount } = await executor.query(`${UPDATE} and claim = $14`, [
    ...toParams(state),
    claim,
  ])
  return rowCount === 1
}

function toParams(state: ScheduleState): readonly unknown[] {
  const { name, cron, timeZone, isManual, attempts, claim, lastError } = state
  const times = [state.slotMs, state.nextMs, state.lastSlotMs, state.challengedMs]
  const timestamps = times.map((each) => (each === null ? null : formatTimestamp(each)))
  const rest = [...timestamps, state.crashes, state.backfill && JSON.stringify(state.backfill)]
  return [name, cron, timeZone, isManual, attempts, claim, lastError, ...rest]
}

const toMs = (time: string): string => `floor(extract(epoch from ${time}) * 1000)::float8`

const NOW = `${toMs('clock_timestamp()')} as "nowMs"`

const SELECT = `
  select name, cron, time_zone as "timeZone", is_manual as "isManual", attempts, crashes, claim, is_paused as "isPaused", backfill,
    last_error as "lastError", ${toMs('slot_at')} as "slotMs", ${toMs('next_at')} as "nextMs",
    ${toMs('last_slot_at')} as "lastSlotMs", ${toMs('challenged_at')} as "challengedMs", ${NOW}
  from hf.schedule`

// It omits `is_paused`, so that an attempt does not undo a pause that came after its claim.
const COLUMNS = `cron, time_zone, is_manual, attempts, claim, last_error,
  slot_at, next_at, last_slot_at, challenged_at, crashes, backfill`

const VALUES = `$2, $3, $4, $5, $6, $7,
  $8::text::timestamptz, $9::text::timestamptz, $10::text::timestamptz, $11::text::timestamptz, $12, $13::text::jsonb`

// `on conflict` alone would wait for a run that has updated the row.
const INSERT = `
  insert into hf.schedule (name, ${COLUMNS}) select $1::text, ${VALUES}
  where not exists (select from hf.schedule where name = $1) on conflict do nothing`

const UPDATE = `update hf.schedule set (${COLUMNS}) = (${VALUES}) where name = $1`
