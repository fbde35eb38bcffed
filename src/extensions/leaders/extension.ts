/**
 * Attaches leaders to a service.
 */
import type { ServiceExtension } from '../../services/host/service-extension.ts'
import { LEADER_OPERATIONS } from './admin-operations.ts'
import { createLeaderWorker } from './leader-worker.ts'
import { LEADER_MIGRATIONS } from './tables.ts'

/** Declared leaders. Those that stand for a reconciliation are run by that extension. */
export const leadersExtension: ServiceExtension = {
  name: 'leaders',
  isUsedBy: ({ service }) => service.leaders.length > 0,
  migrations: LEADER_MIGRATIONS,
  shardTables: ['leader', 'token_epoch'],
  operations: LEADER_OPERATIONS,
  // The next election then begins a new epoch (`token-epoch.ts`).
  afterRestoreSql: `update hf.token_epoch set identity = ''`,
  attach: ({ service }) => ({
    createServiceLoop(context, calls) {
      const leaders = service.leaders.filter((each) => each.reconciliation === undefined)
      return createLeaderWorker(context, calls, leaders)
    },
  }),
}
