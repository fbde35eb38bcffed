/**
 * Maps a message to its operation: `payments.charge` for a call, or `inventory<orders.placed` for
 * an event.
 *
 * A fault is identified only by an edge and a sequence number, but users want coverage by
 * operation, such as whether a response to `payments.charge` was ever lost.
 */
import {
  isForeign,
  matchRoute,
  methodsOf,
  type Operation,
  type System,
  type OutgoingRequest,
  EVENTS_PATH,
  jobOperation,
  leaderOperation,
  projectionOperation,
  withBasePath,
  matchExternalRoute,
} from 'holdfast/internal'

/**
 * Lists the commands and queries of all services, including external ones, and all subscriptions.
 */
export function listOperations(system: System): readonly string[] {
  const calls = [...operationsByService(system)].flatMap(([target, operations]) =>
    operations.filter(({ kind }) => kind !== 'event').map(({ name }) => `${target}.${name}`),
  )
  const subscribed = system.services.flatMap(({ name, subscriptions }) =>
    subscriptions.map(({ event }) => `${name}<${event.contract}.${event.name}`),
  )
  return [...calls, ...subscribed]
}

/** Lists everything that has a handler: operations, schedules, leaders, jobs and workflows. */
export function listHandlers(system: System): readonly string[] {
  const led = system.services.flatMap(({ name, leaders }) =>
    leaders.map((each) => leaderOperation(name, each.name)),
  )
  const projected = system.services.flatMap(({ name, projections }) =>
    projections.map((each) => projectionOperation(name, each)),
  )
  return [
    ...listOperations(system),
    ...led,
    ...projected,
    ...system.services.flatMap(({ name, jobs }) => jobs.map((each) => jobOperation(name, each))),
  ]
}

/** Removes the step from a name such as `orders:checkout/reserve`, since only the workflow is declared. */
export function handlerOf(operation: string): string {
  return operation.replace(/^([^:/]+:[^/]+)\/.*/s, '$1')
}

/**
 * Returns the name of the operation that a request to `target` invokes, or `undefined` if none is
 * declared.
 */
export function findOperationName(
  system: System,
  target: string,
  { method, path, body }: Pick<OutgoingRequest, 'method' | 'path' | 'body'>,
): string | undefined {
  if (path === EVENTS_PATH) {
    const [, type] = /"type":"(\w+\.\w+)"/.exec(new TextDecoder().decode(body)) ?? []
    return type === undefined ? undefined : `${target}<${type}`
  }
  const found = findOperationByRoute(system, target, { method, path })
  return found && `${target}.${found.name}`
}

/**
 * Returns the command or query whose route matches the request, or `undefined` if `target` has
 * none.
 */
export function findOperationByRoute(
  system: System,
  target: string,
  { method, path }: Pick<OutgoingRequest, 'method' | 'path'>,
): Operation | undefined {
  const [pathname = ''] = path.split('?', 1)
  const external = system.external.find(({ name }) => name === target)
  if (external !== undefined && !isForeign(external))
    return matchExternalRoute(external.contract, { method, path })?.operation
  const { basePath } = system.http
  return operationsByService(system)
    .get(target)
    ?.find((operation) =>
      routesOf(operation, basePath).some((each) => matchesRequest(each, method, pathname)),
    )
}

function operationsByService({
  services,
  external,
}: System): ReadonlyMap<string, readonly Operation[]> {
  return new Map(
    [...services, ...external].map(({ name, contract }) => [
      name,
      Object.values(contract['~contract'].operations),
    ]),
  )
}

function routesOf(operation: Operation, basePath: string): readonly string[] {
  if (operation.kind === 'event') return []
  const declared =
    operation.http === undefined ? [] : [withBasePath(operation.http.route, basePath)]
  return [...declared, `POST /${operation.contract}/${operation.name}`]
}

function matchesRequest(route: string, method: string, pathname: string): boolean {
  return methodsOf(route, false).includes(method) && matchRoute(route, pathname) !== undefined
}
