/**
 * Finds the services whose read-your-writes queries wait for events (docs/services/consistency.md).
 */
import type { ClientDeclaration } from './client.ts'
import { type EdgeOperation, edgeOperations } from '../../calls/model/edge.ts'
import { hasReadYourWrites } from '../../calls/model/freshness.ts'
import type { Service } from './service.ts'

/** True if the service has a read-your-writes query, and tables that events may feed. */
export function awaitsEvents({ contract, subscriptions }: Service): boolean {
  return subscriptions.length > 0 && hasReadYourWrites(contract)
}

/** Returns the services that wait for events, and those that may pass their responses on. */
export function findEventDependents(services: readonly Service[]): ReadonlySet<string> {
  const found = new Set(services.filter(awaitsEvents).map(({ name }) => name))
  // The loop also visits the names that it adds.
  for (const callee of found) {
    for (const each of services)
      if (listSessionReads(each).some(({ target }) => target === callee)) found.add(each.name)
  }
  return found
}

/** A caller forgets an event once it is applied, so a cache cannot tell which entries lack it. */
export function findCachedReadModels(
  services: readonly Service[],
  clients: readonly ClientDeclaration[],
): readonly string[] {
  const dependents = findEventDependents(services)
  return [...services, ...clients].flatMap((caller) =>
    listSessionReads(caller)
      .filter(({ target, policy }) => policy.cache !== undefined && dependents.has(target))
      .map(
        ({ target, operation }) =>
          `'${caller.name}' caches '${target}.${operation.name}', which must wait for its caller's events. Remove the cache, or declare the query as 'eventual'`,
      ),
  )
}

function listSessionReads({ uses }: Service | ClientDeclaration): readonly EdgeOperation[] {
  return uses
    .flatMap(edgeOperations)
    .filter(
      ({ operation }) => operation.kind === 'query' && operation.freshness === 'read-your-writes',
    )
}
