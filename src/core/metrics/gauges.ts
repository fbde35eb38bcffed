/**
 * Converts the snapshot of a worker to gauges.
 *
 * Invariant:
 *   unmeasured-values-are-omitted: A value that could not be measured is left out. Reporting 0 would look healthy.
 */
import type { GaugeKey, Labels } from './definitions.ts'
import { leaseLabel } from './series.ts'
import type { WorkerSnapshot, WorkSnapshot } from './snapshot.ts'
import { WORK_STATES } from '../queue/measure.ts'

/** The current value of one series of a gauge. */
export interface GaugeValue {
  readonly metric: GaugeKey
  readonly labels: Labels
  readonly value: number
}

/** Receives the value of one series. */
export type ReportGauge = (metric: GaugeKey, value: number, labels?: Labels) => void

/** Returns what `read` reports, with the labels that all its series share. */
export function collectGauges(
  shared: Labels,
  read: (report: ReportGauge) => void,
): readonly GaugeValue[] {
  const values: GaugeValue[] = []
  read(
    (metric, value, labels) =>
      void values.push({ metric, value, labels: { ...shared, ...labels } }),
  )
  return values
}

/** Reports the gauges of a worker that can hold the given leases. */
export function reportWorker(
  snapshot: WorkerSnapshot,
  leases: readonly string[],
  report: ReportGauge,
): void {
  const { pool, heldLeases, database } = snapshot
  report('ready', Number(snapshot.phase === 'ready'))
  report('overrides', snapshot.overrides?.length ?? 0)
  report('databaseUp', Number(database !== undefined))
  if (pool !== undefined) {
    // The application's own pools can report metrics of the same names.
    const labels = { pool: `holdfast/${snapshot.service}` }
    report('poolUsed', pool.used, labels)
    report('poolMax', pool.max, labels)
    report('poolWaiting', pool.waiting, labels)
  }
  for (const lease of leases)
    report('leasesHeld', heldLeases.filter((held) => leaseLabel(held) === lease).length, { lease })
  if (database === undefined) return
  reportDatabase(database, report)
  for (const { job, ...counts } of database.jobs ?? []) {
    report('queueAge', counts.ageMs / 1_000, { job })
    report('stuckJobs', counts.stuck, { job })
    report('recentFailures', counts.recentFailures, { job })
    report('failingSchedules', counts.failingSchedules, { job })
    for (const state of WORK_STATES) report('jobs', counts[state], { job, state })
  }
}

function reportDatabase({ outbox, orphaned = [] }: WorkSnapshot, report: ReportGauge): void {
  for (const { name, count } of orphaned) report('orphanedWork', count, { queue: name })
  for (const { edge, event, pending, lagMs, deadLetters, overdue } of outbox) {
    report('pending', pending, { edge, event })
    report('outboxLag', lagMs / 1_000, { edge, event })
    report('deadLetters', deadLetters, { edge, event })
    if (overdue !== undefined) report('overdue', overdue.events, { objective: overdue.objective })
  }
}
