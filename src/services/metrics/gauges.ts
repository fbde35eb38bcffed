/**
 * Converts snapshots of services to gauges, under the same rule as those of a worker (`core/metrics/gauges.ts`).
 */
import type { ServiceSnapshot } from './snapshot.ts'
import {
  collectGauges,
  type GaugeValue,
  type ReportGauge,
  reportWorker,
} from '../../core/metrics/gauges.ts'
import { type Role, runsBackground } from '../context/role.ts'
import type { System } from '../model/system.ts'
import { declaredLeases } from './recorder.ts'

/** Reports the gauges of an extension. */
export type GaugeReader = (snapshot: ServiceSnapshot, report: ReportGauge) => void

/** Returns the gauges of the services in `snapshots`, which run in a process with this role. */
export function readGauges(
  system: System,
  snapshots: readonly ServiceSnapshot[],
  extensions: readonly { readonly gauges?: GaugeReader }[],
  role?: Role,
): readonly GaugeValue[] {
  return snapshots.flatMap((snapshot) =>
    collectGauges({ system: system.name, service: snapshot.service }, (report) => {
      const service = system.services.find(({ name }) => name === snapshot.service)
      reportWorker(snapshot, service === undefined ? [] : declaredLeases(system, service), report)
      report('background', Number(runsBackground(role)))
      report('inFlight', snapshot.inFlight)
      for (const { edge, closed, open, halfOpen } of snapshot.breakers) {
        report('breakers', closed, { edge, state: 'closed' })
        report('breakers', open, { edge, state: 'open' })
        report('breakers', halfOpen, { edge, state: 'half-open' })
      }
      for (const { gauges } of extensions) gauges?.(snapshot, report)
    }),
  )
}
