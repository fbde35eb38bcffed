/**
 * Attaches leaders to the core.
 */
import type { Feature } from '../../host/index.ts'
import { createLeaderWorker } from './leader-worker.ts'

/** Declared leaders. Those that stand for a reconciliation are run by that feature. */
export const leadersFeature: Feature = {
  name: 'leaders',
  attach: ({ service }) => ({
    createServiceWorker(context, calls) {
      const leaders = service.leaders.filter((each) => each.reconciliation === undefined)
      return createLeaderWorker(context, calls, leaders)
    },
  }),
}
