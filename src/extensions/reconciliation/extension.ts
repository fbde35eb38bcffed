/**
 * Attaches reconciliations to a service.
 */
import type { ServiceExtension } from '../../services/host/service-extension.ts'
import { createLeaderWorker } from '../leaders/leader-worker.ts'
import { leadersExtension } from '../leaders/extension.ts'
import { RECONCILIATION_OPERATIONS } from './admin-operations.ts'
import { withReconciliationHandler } from './run.ts'
import { readReconciliations } from './status.ts'
import { RECONCILIATION_MIGRATIONS } from './tables.ts'

/** Reconciliations. Each one runs as a leader. */
export const reconciliationExtension: ServiceExtension = {
  name: 'reconciliation',
  isUsedBy: ({ service }) => service.leaders.some((each) => each.reconciliation !== undefined),
  requires: [leadersExtension],
  migrations: RECONCILIATION_MIGRATIONS,
  shardTables: ['difference', 'reconciliation'],
  gauges({ database }, report) {
    for (const { name: reconciliation, ageMs, ...counts } of database?.reconciliations ?? []) {
      if (ageMs === null) continue
      report('reconciliationAge', ageMs / 1_000, { reconciliation })
      for (const state of ['repaired', 'unrepaired'] as const)
        report('drift', counts[state], { reconciliation, state })
    }
  },
  operations: RECONCILIATION_OPERATIONS,
  attach: ({ service, database }) => ({
    createServiceLoop(context, calls) {
      const leaders = service.leaders
        .filter((each) => each.reconciliation !== undefined)
        .map((each) => withReconciliationHandler(each, context))
      return createLeaderWorker(context, calls, leaders)
    },
    async measure(timeoutMs) {
      const reconciliations = await readReconciliations(service, database, timeoutMs)
      return reconciliations.length === 0 ? {} : { reconciliations }
    },
  }),
}
