/**
 * Finds and parks a job that kills its process, in the way that `sagas/crashes.ts` describes.
 *
 * Invariants:
 *   K1. A crash is not a failed attempt.
 *   K2. A job that has crashed precedes its tenant's others, so a backlog cannot delay the verdict.
 *   K3. A worker starts suspects one at a time, so that only the count of the cause keeps growing.
 *       A job can take days, so the next one starts once it has survived for a while.
 *   K4. A tenant's other jobs with the name wait up to a minute for a likely cause, and all stop while
 *       `PARKED_PER_TENANT_MAX` are parked. So its crashes do not grow with its backlog.
 */

/** The highest priority that a job can be enqueued with. */
export const PRIORITY_MAX = 100

/** After this many crashes in a row, a job waits for an operator. */
export const CRASHES_PARKED = 6

const CRASHES_SUSPECT = 2
const PARKED_PER_TENANT_MAX = 3

/** A tenant's ready jobs start in ascending order of this (K2). */
export const RANK_SQL: string = `(case when crashes > 0 then -${PRIORITY_MAX} - crashes else -priority end)`

/** True for a job that has crashed although it ran as a suspect. */
export const IS_LIKELY_CAUSE_SQL: string = `(crashes > ${CRASHES_SUSPECT} and expires_at is null)`

/** The stored error of a job that crashes have parked. */
export const PARKED_BY_CRASHES: string = `Its process stopped ${CRASHES_PARKED} times in a row while running it, and it needs an operator: its code may exhaust the memory or block the event loop. ${PARKED_PER_TENANT_MAX} such jobs of one tenant stop its other jobs with this name`

/** A tenant whose jobs have to wait (K4). Unless it is stopped, its suspects still run. */
export interface HeldTenant {
  readonly name: string
  readonly tenant: string
  readonly isStopped: boolean
}

/** Selects each `HeldTenant`. */
export const SELECT_HELD_TENANTS: string = `
  select name, tenant, count(*) filter (where status = 'parked') >= ${PARKED_PER_TENANT_MAX} as "isStopped"
  from (select name, tenant, status, started_at, wake_at from hf.job where ${IS_LIKELY_CAUSE_SQL} order by crashes) as job
  where tenant <> '' group by name, tenant
  having count(*) filter (where status = 'parked') >= ${PARKED_PER_TENANT_MAX}
    or bool_or(case status when 'ready' then wake_at when 'running' then started_at end > now() - interval '1 minute')`

/** Returns how long a job of this rank keeps other suspects from starting, or 0 if it is none (K3). */
export function isolationMs(rank: number): number {
  const crashes = -PRIORITY_MAX - rank
  return crashes < CRASHES_SUSPECT ? 0 : 1_000 * 15 ** (crashes - CRASHES_SUSPECT)
}
