/**
 * Attaches leaders to the core.
 */
import type { Feature } from '../../services/host/service-extension.ts'
import { IS_USED } from '../../serve/usage.ts'
import { LEADER_OPERATIONS } from './admin-operations.ts'
import { createLeaderWorker } from './leader-worker.ts'
import { LEADER_MIGRATIONS } from './tables.ts'

/** Declared leaders. Those that stand for a reconciliation are run by that feature. */
export const leadersFeature: Feature = {
  name: 'leaders',
  isUsedBy: IS_USED.leaders,
  migrations: LEADER_MIGRATIONS,
  shardTables: ['leader', 'token_epoch'],
  operations: LEADER_OPERATIONS,
  // The next election then begins a new epoch (`token-epoch.ts`).
  afterRestoreSql: `update hf.token_epoch set identity = ''`,
  attach: ({ service }) => ({
    createServiceWorker(context, calls) {
      const leaders = service.leaders.filter((each) => each.reconciliation === undefined)
      return createLeaderWorker(context, calls, leaders)
    },
  }),
}
