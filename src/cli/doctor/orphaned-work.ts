/**
 * The check of `holdfast doctor` for due work that no live worker declares.
 */
import type { Database } from '../../core/db/database.ts'
import { eventOrphans } from '../../core/events/relay/orphans.ts'
import { findOrphanedWork } from '../../core/queue/orphans.ts'
import { hasWorkerTable } from '../../core/jobs/live-workers.ts'
import { JOB_ORPHANS } from '../../core/jobs/orphans.ts'
import type { Service } from '../../services/model/service.ts'
import type { System } from '../../services/model/system.ts'
import { fail, pass, unknown, type Verdict } from './check.ts'
import { readRow } from './read-rows.ts'

const SELECT_TABLES = `
  select to_regclass('hf.outbox') is not null as "hasEvents", to_regclass('hf.job') is not null as "hasJobs"`

/** Fails if work is orphaned, and would still be after a deploy of this release. */
export async function checkOrphanedWork(
  database: Database,
  service: Service,
  system: System,
): Promise<Verdict> {
  const { hasEvents, hasJobs } = await readRow<Record<string, boolean>>(database, SELECT_TABLES)
  if (!hasEvents) return pass('no work is stored')
  if (hasJobs && !(await hasWorkerTable(database)))
    return unknown('the live workers are not recorded yet', 'Run `holdfast migrate`.')
  const sources = [eventOrphans(system), ...(hasJobs ? [JOB_ORPHANS] : [])]
  const orphans = await findOrphanedWork(database, sources)
  if (orphans.length === 0) return pass('no due work is waiting for a missing worker')
  const detail = orphans.map((each) => each.detail).join('; ')
  const remaining = orphans.filter(
    ({ name, version }) => !service.jobs.some((job) => job.name === name && job.version >= version),
  )
  // The doctor runs before a deploy, and must not block the one that brings the missing worker.
  return remaining.length === 0
    ? unknown(detail, 'This release declares that work. Start it, and run the command again.')
    : fail(detail, remaining.map(({ fix }) => fix).join(' '))
}
