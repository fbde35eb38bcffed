/**
 * Runs the runtime's console on the admin ports of a fleet, and adds the routes that need what the instances report.
 */
import { type AnyHandler, CONSOLE_ROUTES, applicationOf, type Viewer } from 'holdfast/internal'
import { CHANGE_ROUTES } from './change-routes.ts'
import type { ConsoleContext } from './context.ts'
import { READ_ROUTES } from './read-routes.ts'
import type { FleetContext, Handler } from './route.ts'
import { findEventRootCause } from './store/logs.ts'
import { HOUR_MS } from './store/tallies.ts'
import { findWorkflowTraceIds } from './store/traces.ts'
import { buildTimeline, copyAudit } from './timeline.ts'

type RouteTable = Record<string, AnyHandler<FleetContext>>

/** Returns all routes, and the function that creates their context. */
export function createFleetBackend(context: ConsoleContext): {
  routes: RouteTable
  openContext: (user: Viewer) => FleetContext
} {
  const {
    fleet,
    storage,
    world: { clock },
  } = context
  const application = applicationOf(context.system)
  return {
    // Traces and logs can quote anything, so these routes have no form without payloads.
    routes: {
      ...CONSOLE_ROUTES,
      ...requiring('readPayloads', READ_ROUTES),
      ...requiring('change', CHANGE_ROUTES),
    },
    openContext: (user) => ({
      ...context,
      user,
      application,
      hasDeclarations: true,
      clock,
      read: (service, operation, parameters) => fleet.read(service, operation, parameters),
      async change(service, operation, parameters) {
        const result = await fleet.change(service, operation, { ...parameters, actor: user.name })
        // The change has committed with its audit entry, so a failure to copy that entry is not an error.
        await copyAudit(context, clock.wallMs() - HOUR_MS).catch(() => undefined)
        return result
      },
      observed: {
        snapshots: () => fleet.snapshots(),
        findWorkflowTraceIds: (service, name, id) =>
          findWorkflowTraceIds(storage, service, name, id),
        findEventRootCause: (event) => findEventRootCause(storage, event),
        listOwnChanges: (sinceMs) =>
          buildTimeline(context, sinceMs, clock.wallMs() + 1).filter(
            ({ kind, service }) => kind === 'operator' && service === null,
          ),
      },
    }),
  }
}

function requiring(
  permission: AnyHandler['permission'],
  handlers: Record<string, Handler<unknown>>,
): RouteTable {
  return Object.fromEntries(
    Object.entries(handlers).map(([name, handler]) => [name, { ...handler, permission }]),
  )
}
