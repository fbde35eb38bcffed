/**
 * The limits that a worker records with its heartbeat, for operators who have only the database. No claim reads them.
 */
import type { Database } from '../db/database.ts'
import { placementOf, type Runtime } from '../runtime/runtime.ts'
import { breakerThresholds, type Limits, limitsOf } from '../queue/limits.ts'
import type { Job } from '../model/jobs/job.ts'
import { toQueue } from './queue-definition.ts'

/** The limits of one name on one database. A missing one is unlimited. */
export interface StoredLimits extends Partial<Omit<Limits, 'name'>> {
  readonly slots: number
  /** The period of the rates. */
  readonly perMs?: number | undefined
  /** The targets of the overrides that the name obeys. */
  readonly targets: readonly string[]
}

/** Returns the `StoredLimits` of each name, as JSON. */
export function encodeLimits(context: Runtime, jobs: readonly Job[]): string {
  const entries = jobs.map((job): [string, StoredLimits] => {
    const queue = toQueue(context, job)
    const { name, ...limits } = limitsOf(queue, placementOf(context).databases)
    return [name, { ...limits, perMs: job.rate?.perMs, targets: queue.overrideTargets }]
  })
  return JSON.stringify(Object.fromEntries(entries), (_key, value: unknown) =>
    value === Infinity ? undefined : value,
  )
}

/** Selects the threshold of each name's circuit breaker, as the worker that has reported last declares it. */
const SELECT_THRESHOLDS = `
  select distinct on (key) key as name, (value->>'failuresPerKey')::int as failures
  from (select limits, seen_at from hf.job_worker order by seen_at desc limit 100) as worker, jsonb_each(limits)
  order by key, seen_at desc`

/** Like `breakerThresholds`, but it includes the breakers that only the workers know. */
export async function readThresholds(database: Database, jobs: readonly Job[]): Promise<string> {
  const { rows } = await database.query<{ name: string; failures: number | null }>(
    SELECT_THRESHOLDS,
  )
  const stored = rows.flatMap(({ name, failures }) => (failures === null ? [] : [[name, failures]]))
  return JSON.stringify({ ...Object.fromEntries(stored), ...JSON.parse(breakerThresholds(jobs)) })
}
