/**
 * What a route works with: the user, the services, and a way to run their operator actions.
 */
import type { Clock } from '../core/base/world/world.ts'
import type { WorkResults } from '../core/worker/operations.ts'
import type { WorkerSnapshot } from '../core/metrics/snapshot.ts'
import type { AuditRow } from './api/audit.ts'
import type { Gathered } from './api/conventions.ts'
import { RequestError } from './request-error.ts'
import type { Application } from '../core/runtime/work.ts'

/** A user of the console. Only the value `true` grants a permission. */
export interface ConsoleUser {
  /** The name under which changes are audited, such as an email address. The first 100 characters are stored. */
  readonly name: string
  /** Shows names, IDs, tenants, error codes, times and counts. The other permissions need this one too. */
  readonly canView: boolean
  /** Shows and searches inputs, results, keys, progress, event data, error texts and stacks. @defaultValue false */
  readonly canReadPayloads?: boolean | undefined
  /** Allows retrying, canceling and pausing work, and every other change. @defaultValue false */
  readonly canChange?: boolean | undefined
}

/** A user who may view the console. */
export interface Viewer {
  readonly name: string
  readonly canReadPayloads: boolean
  readonly canChange: boolean
}

/** Runs an operator action on a service. @throws RequestError */
export type RunAction<Results = WorkResults> = <Name extends keyof Results>(
  service: string,
  operation: Name,
  parameters?: object,
) => Promise<Results[Name]>

/** The context of one request. */
export interface RouteContext {
  readonly user: Viewer
  /** It has no workers before the tables exist. */
  readonly application: Application
  /** False if it has only the names that the database stores. `stored-work.ts` then lists the operations that can run. */
  readonly hasDeclarations: boolean
  readonly clock: Clock
  readonly read: RunAction
  /** Runs an action that makes a change, and audits it under the user's name. */
  readonly change: RunAction
  /** Present in a console that is attached to admin ports. */
  readonly observed?: Observations
}

/** What a console knows from the instances, beyond what their databases hold. */
export interface Observations {
  snapshots(): Promise<readonly WorkerSnapshot[]>
  findWorkflowTraceIds(service: string, name: string, id: string): string[]
  /** Returns what a subscriber logged about an event. */
  findEventRootCause(event: { traceId: string; subscription: string; id: string }): string | null
  /** Returns the audit entries of the changes that concern no service, such as injected faults. */
  listOwnChanges(sinceMs: number): AuditRow[]
}

/** Runs `read` for several services, and reports those for which it fails. */
export async function gather<Item>(
  services: readonly { readonly name: string }[],
  read: (service: string) => Promise<readonly Item[]>,
): Promise<Gathered & { readonly items: Item[] }> {
  const unavailable: Gathered['unavailable'] = []
  const found = await Promise.all(
    services.map(async ({ name }) =>
      read(name).catch((error: unknown) => {
        if (!(error instanceof RequestError)) throw error
        unavailable.push({ service: name, error: error.message })
        return []
      }),
    ),
  )
  return { items: found.flat(), unavailable }
}
