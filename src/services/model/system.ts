/**
 * A system is a set of services that work together, plus the external services that they call.
 *
 * Every edge is derived from it: call edges from `uses`, and event edges from subscriptions. It is
 * validated when it is declared, so that a missing dependency is reported at startup and not on the
 * first request.
 */
import { HoldfastError } from '../../core/base/errors/error.ts'
import type { ClientDeclaration } from './client.ts'
import type { Contract } from '../../calls/model/contract.ts'
import { edgeOperations } from '../../calls/model/edge.ts'
import { schemaNameOf } from '../../core/model/executor.ts'
import { findExternalRouteProblems } from '../../calls/model/external-route.ts'
import { type ForeignService, isForeign } from './foreign-service.ts'
import { deepFreeze } from '../../core/model/freeze.ts'
import { type HttpApi, type HttpApiOptions, resolveHttpApi } from './http-api.ts'
import { SERVER_ROUTE_OPTIONS } from '../../calls/model/http-route.ts'
import { DEADLINE_MS_MAX } from '../../core/model/limits.ts'
import { assertKnownOptions, invalidDeclaration } from '../../core/model/options.ts'
import { findCachedReadModels } from './read-models.ts'
import { findRawRouteOverlaps } from '../../calls/model/route.ts'
import type { Service } from './service.ts'
import type { Subscription } from '../../core/model/subscription.ts'
import { findTopicProblems, listPublications } from '../../extensions/kafka/declarations/topic.ts'
import { buildEventEdges, type EventEdge } from '../../core/model/event-edge.ts'
import { assertCalleesStateScopes } from './key-scope.ts'

/** A service that Holdfast does not run. In production, `HOLDFAST_URL_<NAME>` gives its address. */
export interface ExternalService {
  readonly name: string
  readonly contract: Contract
  /** The module that exports its stub. Production never loads it. */
  readonly stub: URL | undefined
}

/**
 * Declares an external service, such as a third-party API, from its contract. `options.stub` names
 * the module that exports the `stub` that replaces it in development, tests and simulations. If services subscribe to the contract's events, the
 * external service may deliver them, under the contract's name.
 */
export function external(
  contract: Contract,
  options: { readonly stub?: URL } = {},
): ExternalService {
  const { name } = contract['~contract']
  assertKnownOptions(`external service '${name}'`, options, ['stub'])
  for (const operation of Object.values(contract['~contract'].operations)) {
    const http = operation.kind === 'event' ? undefined : operation.http
    const option = SERVER_ROUTE_OPTIONS.find((each) => http?.[each] !== undefined)
    const [routeProblem] = http === undefined ? [] : findExternalRouteProblems(http)
    if (routeProblem !== undefined)
      throw invalidDeclaration(`external service '${name}'`, `${operation.name}: ${routeProblem}`)
    if (option === undefined) continue
    const problem = `${operation.name} has http.${option}, which external services do not support`
    throw invalidDeclaration(`external service '${name}'`, problem)
  }
  return { name, contract, stub: options.stub }
}

/** A declared system. */
export interface System {
  readonly name: string
  readonly services: readonly Service[]
  readonly external: readonly ExternalService[]
  readonly clients: readonly ClientDeclaration[]
  readonly eventEdges: readonly EventEdge[]
  readonly http: HttpApi
}

/**
 * Declares a system from its services, the external services that they call, and the clients that
 * call them. Services deny internal requests from any other program.
 *
 * @throws HF_DECLARATION_INVALID if two services or clients have the same name, an edge or
 *   subscription refers to a service that is not in the system, a service subscribes to an event
 *   twice, an edge caches a read-your-writes query that waits for events,
 *   or an edge to one of the system's services has a deadline above 60 seconds. The message lists every problem.
 */
export function system(
  name: string,
  options: {
    readonly services: readonly Service[]
    /** The results of `external` and `foreignService`. @defaultValue none */
    readonly external?: readonly ExternalService[]
    /** The base path, CORS settings and error format of all public routes. @defaultValue none */
    readonly http?: HttpApiOptions
    readonly clients?: readonly ClientDeclaration[]
  },
): System {
  assertKnownOptions(`system '${name}'`, options, ['services', 'external', 'clients', 'http'])
  const { services, external: externalServices = [], clients = [] } = options
  const misplaced = services.find(isForeign)
  if (misplaced !== undefined)
    throw invalidDeclaration(
      `system '${name}'`,
      `list '${misplaced.name}' in \`external\`, because Holdfast does not run it`,
    )
  const foreign = externalServices.filter(isForeign)
  const members = [...services, ...foreign]
  const reachable = new Set([...services, ...externalServices].map((one) => one.name))
  const eventEdges = [
    ...services.flatMap((each) => buildEventEdges(each, reachable)),
    ...services.flatMap(buildTopicEdges),
    ...foreign.flatMap(buildPushedEdges),
  ]
  const problems = [
    ...findDuplicateNames([...services, ...externalServices]),
    ...findSharedSchemas(services),
    ...findRawRouteOverlaps(services.flatMap(listRoutes)),
    ...members.flatMap((each) => findProblems(each, reachable)),
    ...services.flatMap((each) => findSubscriberProblems(each, eventEdges)),
    ...services.flatMap(findTopicProblems),
    ...findClientProblems(clients, reachable),
    ...[...members, ...clients].flatMap((each) => findLongDeadlines(each, members)),
    ...findCachedReadModels(services, clients),
    ...findUnmeasurableObjectives(services, externalServices),
  ]
  if (problems.length > 0) {
    throw new HoldfastError('HF_DECLARATION_INVALID', {
      detail: `system '${name}': ${problems.join('; ')}`,
    })
  }
  assertCalleesStateScopes(`system '${name}'`, services)
  return deepFreeze({
    name,
    services,
    external: externalServices,
    clients,
    eventEdges,
    http: resolveHttpApi(`system '${name}'`, options.http),
  })
}

/** Lists the services that `service` calls, and those to which it pushes events past a broker. */
export function listDirectTargets(
  { eventEdges }: System,
  { name, uses }: Service,
): readonly string[] {
  const pushed = eventEdges.filter(({ source, isPushed }) => isPushed && source === name)
  return [...new Set([...uses.map((edge) => edge['~edge']), ...pushed].map(({ target }) => target))]
}

/** True if a program that is not one of the system's services calls one, or delivers events to it. */
export function hasOutsideCallers({ services, external: others, clients }: System): boolean {
  const events = services.flatMap(({ subscriptions }) => subscriptions.map(({ event }) => event))
  const isCaller = (each: ExternalService): boolean =>
    isForeign(each) || events.some(({ contract, topic }) => contract === each.name && !topic)
  return clients.length > 0 || others.some(isCaller)
}

function findDuplicateNames(all: readonly { readonly name: string }[]): string[] {
  const names = all.map((each) => each.name)
  return names
    .filter((each, index) => names.indexOf(each) !== index)
    .map((each) => `two services are named '${each}'`)
}

function listRoutes({ contract }: Service): string[] {
  return Object.values(contract['~contract'].operations).flatMap((each) =>
    each.kind === 'event' ? [] : (each.http?.route ?? []),
  )
}

function findSharedSchemas(services: readonly Service[]): string[] {
  return [...Map.groupBy(services, schemaNameOf)].flatMap(([schema, [first, second]]) =>
    second === undefined || first?.name === second.name
      ? []
      : `'${first?.name}' and '${second.name}' both have the schema ${schema}. Change one's \`schemaName\``,
  )
}

function findUnmeasurableObjectives(
  services: readonly Service[],
  externalServices: readonly ExternalService[],
): string[] {
  return services
    .flatMap(({ objectives }) => objectives)
    .filter(
      (one) => one.kind === 'lag' && externalServices.some(({ name }) => name === one.producer),
    )
    .map(
      ({ name }) => `the objective '${name}' cannot be measured, because its producer is external`,
    )
}

function findClientProblems(
  clients: readonly ClientDeclaration[],
  reachable: ReadonlySet<string>,
): string[] {
  const names = clients.map(({ name }) => name)
  return [
    ...names
      .filter((name, index) => reachable.has(name) || names.indexOf(name) !== index)
      .map((name) => `the client '${name}' has the same name as a service or another client`),
    ...clients.flatMap((each) => findMissingTargets(each, reachable)),
  ]
}

function findMissingTargets(
  { name, uses }: Pick<Service, 'name' | 'uses'>,
  reachable: ReadonlySet<string>,
): string[] {
  return uses
    .filter((used) => !reachable.has(used['~edge'].target))
    .map((used) => `'${name}' calls '${used['~edge'].target}', which is not in the system`)
}

/** The callee would silently shorten these deadlines. */
function findLongDeadlines(
  { name, uses }: Pick<Service, 'name' | 'uses'>,
  services: readonly (Service | ForeignService)[],
): string[] {
  return uses
    .flatMap(edgeOperations)
    .filter(({ target }) => services.some((each) => each.name === target))
    .filter(({ policy }) => policy.deadlineMs > DEADLINE_MS_MAX)
    .map(
      ({ target, operation, policy }) =>
        `'${name}' calls '${target}.${operation.name}' with a deadline of ${policy.deadlineMs} ms, but a service handles a request for at most ${DEADLINE_MS_MAX} ms. Shorten \`deadline\`, and let longer work report its result with an event`,
    )
}

function findProblems(service: Service | ForeignService, reachable: ReadonlySet<string>): string[] {
  const missingTargets = findMissingTargets(service, reachable)
  const subscriptions: readonly Pick<Subscription, 'event' | 'subscriber'>[] = service.subscriptions
  const events = subscriptions.map(
    ({ event, subscriber = service.name }) =>
      `'${subscriber}' has two handlers for '${event.contract}.${event.name}'`,
  )
  const missingSources = subscriptions
    .filter((one) => one.subscriber === undefined && !reachable.has(one.event.contract))
    .map(
      (one) =>
        `'${service.name}' subscribes to '${one.event.contract}', which is not in the system`,
    )
  const duplicates = events.filter((one, index) => events.indexOf(one) !== index)
  return [...missingTargets, ...missingSources, ...duplicates]
}

/** Finds the subscriptions with a `subscriber` whose events would never arrive. */
function findSubscriberProblems(service: Service, edges: readonly EventEdge[]): string[] {
  return service.subscriptions.flatMap(({ event, subscriber, lag }) => {
    if (subscriber === undefined) return []
    const subject = `the subscriber '${subscriber}' of '${event.contract}.${event.name}'`
    const [edge, second] = edges.filter(({ name }) => name === `${event.contract}>${subscriber}`)
    if (second !== undefined) return `${subject} is in two services`
    if (edge?.local === undefined)
      return subscriber === service.name
        ? []
        : `${subject} must be in a service named '${subscriber}', because its events are stored under that name`
    if (service.db.schemaName !== 'public' || service.db.sharding !== undefined)
      return `${subject} would never receive an event. Add a service for '${event.contract}' to the system, or give '${service.name}' \`schemaName: 'public'\``
    return event.topic === undefined && lag === undefined
      ? []
      : `${subject} cannot have a topic() or \`objectives\`, unless '${event.contract}' is another service of the system`
  })
}

function buildPushedEdges({ name: target, subscriptions }: ForeignService): EventEdge[] {
  return [...Map.groupBy(subscriptions, ({ event }) => event.contract)].map(([source, all]) => ({
    name: `${source}>${target}`,
    source,
    target,
    events: all.map(({ event }) => event.name),
    nonBlockingEvents: [],
    contentMode: 'structured',
    isPushed: true,
  }))
}

function buildTopicEdges({ name: source, contract }: Service): EventEdge[] {
  return listPublications(contract).map(({ topic, target, events }) => ({
    name: `${source}>${target}`,
    source,
    target,
    topic,
    events: events.map(({ name }) => name),
    nonBlockingEvents: [],
    contentMode: 'structured',
  }))
}
