/**
 * Converts snapshots of services to gauges.
 *
 * Invariant G1: a value that could not be measured is left out. Reporting 0 would look healthy.
 */
import type { System } from '../../services/model/system.ts'
import type { GaugeKey, Labels } from './definitions.ts'
import { declaredLeases, leaseLabel } from './series.ts'
import type { DatabaseSnapshot, ServiceSnapshot } from './snapshot.ts'

/** The current value of one series of a gauge. */
export interface GaugeValue {
  readonly metric: GaugeKey
  readonly labels: Labels
  readonly value: number
}

type Report = (metric: GaugeKey, value: number, labels?: Labels) => void

/** Reports the gauges of a feature. */
export type GaugeReader = (snapshot: ServiceSnapshot, report: Report) => void

/** Returns the gauges of the services in `snapshots`. */
export function readGauges(
  system: System,
  snapshots: readonly ServiceSnapshot[],
  features: readonly { readonly gauges?: GaugeReader }[],
): readonly GaugeValue[] {
  const values: GaugeValue[] = []
  for (const snapshot of snapshots) {
    const shared = { system: system.name, service: snapshot.service }
    const report: Report = (metric, value, labels) =>
      void values.push({ metric, value, labels: { ...shared, ...labels } })
    reportInstance(system, snapshot, report)
    if (snapshot.database !== undefined) reportDatabase(snapshot.database, report)
    for (const { gauges } of features) gauges?.(snapshot, report)
  }
  return values
}

function reportInstance(system: System, snapshot: ServiceSnapshot, report: Report): void {
  const { pool, heldLeases } = snapshot
  report('ready', Number(snapshot.phase === 'ready'))
  report('inFlight', snapshot.inFlight)
  report('overrides', snapshot.overrides?.length ?? 0)
  report('databaseUp', Number(snapshot.database !== undefined))
  for (const { edge, closed, open, halfOpen } of snapshot.breakers) {
    report('breakers', closed, { edge, state: 'closed' })
    report('breakers', open, { edge, state: 'open' })
    report('breakers', halfOpen, { edge, state: 'half-open' })
  }
  if (pool !== undefined) {
    report('poolUsed', pool.used)
    report('poolMax', pool.max)
    report('poolWaiting', pool.waiting)
  }
  const service = system.services.find(({ name }) => name === snapshot.service)
  for (const lease of service === undefined ? [] : declaredLeases(system, service))
    report('leasesHeld', heldLeases.filter((held) => leaseLabel(held) === lease).length, { lease })
}

function reportDatabase({ outbox, orphaned = [] }: DatabaseSnapshot, report: Report): void {
  for (const { name, count } of orphaned) report('orphanedWork', count, { queue: name })
  for (const { edge, event, pending, lagMs, deadLetters, overdue } of outbox) {
    report('pending', pending, { edge, event })
    report('outboxLag', lagMs / 1_000, { edge, event })
    report('deadLetters', deadLetters, { edge, event })
    if (overdue !== undefined) report('overdue', overdue.events, { objective: overdue.objective })
  }
}
