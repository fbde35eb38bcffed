/**
 * Derives the allow list of a system from its edges. Servers enforce this list, and the map
 * compares it between revisions.
 */
import { edgeOperations } from '../../calls/model/edge.ts'
import { isForeign } from './foreign-service.ts'
import type { System } from './system.ts'

/** Allows `caller` to call one operation of `service`, or to deliver one event to it. */
export interface Permission {
  readonly kind: 'call' | 'event'
  readonly caller: string
  readonly service: string
  /** An operation of `service`, or an event of `caller`. */
  readonly operation: string
}

/**
 * Lists what the services of a system accept, without duplicates. Calls to third parties are
 * omitted, because they make their own decisions.
 */
export function listPermissions(system: System): readonly Permission[] {
  const { clients, eventEdges } = system
  const services = [...system.services, ...system.external.filter(isForeign)]
  const internal = new Set(services.map(({ name }) => name))
  const calls = [...services, ...clients].flatMap(({ name: caller, uses }) =>
    uses
      .flatMap(edgeOperations)
      .filter(({ target }) => internal.has(target))
      .map(({ target: service, operation }): Permission => {
        return { kind: 'call', caller, service, operation: operation.name }
      }),
  )
  const events = eventEdges
    .filter(({ target }) => internal.has(target))
    .flatMap(({ source: caller, target: service, events: names }) =>
      names.map((operation): Permission => ({ kind: 'event', caller, service, operation })),
    )
  const byName = new Map(
    [...calls, ...events].map((each) => [Object.values(each).join(' '), each] as const),
  )
  return [...byName.values()]
}
