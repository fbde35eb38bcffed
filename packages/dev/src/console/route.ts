/**
 * The type of a route's handler in `holdfast-dev`.
 */
import type { OperationResults, Parameters, RouteContext, RunAction } from 'holdfast/internal'
import type { FleetRoutes } from './api.ts'
import type { ConsoleContext } from './context.ts'

/** The context of one request. Its actions include those of extensions. */
export interface FleetContext extends ConsoleContext, RouteContext {
  readonly change: RunAction<OperationResults>
}

/** Handles one route. A request with a parameter that is not listed is rejected. */
export interface Handler<Response> {
  readonly parameters: readonly string[]
  readonly run: (context: FleetContext, given: Parameters) => Response | Promise<Response>
}

/** A handler for each route of the API that has the method. */
export type Handlers<Method extends string> = {
  readonly [Name in keyof FleetRoutes & `${Method} ${string}`]: Handler<
    FleetRoutes[Name]['response']
  >
}

/** Returns true if the console was started as read-only, or has only a read-only admin token. */
export function isReadOnly(context: ConsoleContext): boolean {
  return context.isReadOnly || context.fleet.instances.some(({ canWrite }) => !canWrite)
}
