/**
 * How often a caller asked, counted for all instances of a service: one row for each, moved by one statement.
 *
 * Intuition: the row says when the caller's bucket is full again. A request puts that moment off by the time
 * that one request is worth; if it would then be further away than the burst is worth, the request is too much
 * and the row stays as it is. Who comes at the same moment waits at the row, for as long as it takes to write it.
 *
 * Invariants:
 *   R1. In any window a caller has at most burst + perSecond · window, whatever the number of instances.
 *   R2. Time is the database's: the clocks of the instances do not matter.
 *   R3. A refused request moves nothing.
 *
 * The table is not logged: a crash of the server forgives what was counted, and nobody waits for a disk.
 *
 * Source: the generic cell rate algorithm, as in `policy/rate-limit.ts`. Rejected: a counter for each second,
 * which lets twice the rate through around its turn.
 */
import type { Database } from './database.ts'

/** Who asks, and how often he may. */
export interface QuotaQuestion {
  readonly caller: string
  readonly perSecond: number
  readonly burst: number
}

const TAKE = `
  with taken as (
    insert into hf.quota as kept (caller, full_at) values ($1, now() + $2 * interval '1 second')
    on conflict (caller) do update
      set full_at = greatest(kept.full_at, now()) + $2 * interval '1 second'
      where kept.full_at <= now() + $3 * interval '1 second'
    returning true)
  select exists (select from taken) as "isTaken",
    (select extract(epoch from full_at - now())::float8 from hf.quota where caller = $1) as "fullInS"`

/** Asks for one request: 0 if it is granted, else the ms until one would be. */
export async function takeQuota(
  database: Database,
  { caller, perSecond, burst }: QuotaQuestion,
  timeoutMs: number,
): Promise<number> {
  const eachS = 1 / perSecond
  const roomS = (burst - 1) * eachS
  const params = [caller, eachS, roomS]
  const { rows } = await database.query<{ isTaken: boolean; fullInS: number | null }>(
    TAKE,
    params,
    { timeoutMs },
  )
  const [row] = rows
  if (row === undefined || row.isTaken) return 0
  // The row may have been written after this statement began, so that it does not see it.
  return Math.max(1, 1_000 * ((row.fullInS ?? roomS + eachS) - roomS))
}

/** Forgets callers whose bucket is full: they are as good as new. */
export async function forgetQuotas(database: Database): Promise<void> {
  await database.query('delete from hf.quota where full_at < now()')
}
