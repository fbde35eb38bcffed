/**
 * Builds the graph of a system from the same declarations that run: its services, call edges, event
 * edges, and the calls and events that each handler may cause.
 *
 * The graph contains every declared edge and no others.
 *
 * A declaration lists the edges of a service, but not which handler uses which edge. The graph
 * therefore overestimates: a handler that can make calls is assumed to call each operation that its
 * service uses once, and a handler that can emit is assumed to emit every event. The `causes`
 * option replaces this estimate for individual handlers. An operation that a leader or a
 * follower declares is assumed to be in `uses` for that reason, and is left out of the estimate. So is
 * each command with an idempotency key in a service that has workflows.
 *
 * Invariants:
 *   calls-need-a-prepare-phase: A handler without a prepare phase makes no calls, because it has no access to `call`.
 *   queries-emit-no-events: A query or a follower emits no events, because it has no access to `emit`.
 *   graph-assumes-every-possible-call: Without `causes`, the graph contains every other possible call and event, and
 *     counts each call once.
 */
import {
  type ForeignService,
  HoldfastError,
  type Contract,
  type Edge,
  type EdgeOperation,
  edgeOperations,
  isForeign,
  isThirdParty,
  listPermissions,
  listPublications,
  type Permission,
  type ResolvedPolicy,
  type Service,
  type Subscription,
  type System,
} from 'holdfast/internal'
import {
  type BackgroundCaller,
  type BackgroundWork,
  buildBackgroundWork,
  findBackgroundCallers,
  findWaitingWorkflows,
  isAssumedCaller,
} from './background.ts'
import { keyName } from './render/key-name.ts'
import { type EdgePolicySummary, summarizePolicy } from './edge-policy.ts'

/** One operation of one declared edge. */
export interface CallEdge {
  /** For example, `orders>payments.authorize`. */
  readonly name: string
  readonly source: string
  readonly target: string
  readonly operation: string
  readonly kind: 'command' | 'query'
  /**
   * True if a retry is safe, which is the case for a query and for a command with an idempotency
   * key.
   */
  readonly isIdempotent: boolean
  /** True if the operation undoes another one. */
  readonly isCompensation: boolean
  readonly policy: EdgePolicySummary
  /** The same policy object that the edge enforces at run time. */
  readonly resolved: ResolvedPolicy
  /** The jobs, workflows, schedules, leaders and followers that use the edge. */
  readonly backgroundCallers: readonly BackgroundCaller[]
}

/** The edge from an event to one of its subscribers. */
export interface EventEdge {
  /** For example, `orders>inventory.placed`. */
  readonly name: string
  readonly source: string
  readonly target: string
  readonly event: string
  /**
   * The name of the ordering key, such as `orderId`, or 'key' if the name cannot be determined. It
   * is `undefined` for an unordered event.
   */
  readonly orderedBy: string | undefined
  /** Set if the event bypasses the message broker, because the target is a foreign service or has chosen HTTP. */
  readonly isPushed?: true
  /** The names of the target's workflows that wait for the event. */
  readonly awaitedBy: readonly string[]
  /** Present if the event is read from, or published on, a topic that other programs use. */
  readonly topic?: { readonly name: string; readonly isPublished: boolean }
}

/** A call that a handler may make, and how many times per execution. */
export interface HandlerCall {
  readonly edge: CallEdge
  readonly times: number
}

/** The handler of one operation or subscription. */
export interface HandlerNode {
  /** For example, `orders.place` or `inventory<orders.placed`. */
  readonly name: string
  readonly service: string
  readonly kind: 'command' | 'query' | 'subscription'
  /**
   * The public route, such as `POST /orders`, or `undefined` if the handler has only its default
   * route.
   */
  readonly route: string | undefined
  /** A description of the idempotency key, such as `orderId`, or `undefined` if there is none. */
  readonly key: string | undefined
  readonly calls: readonly HandlerCall[]
  /** The events that the handler may emit, such as `orders.placed`. */
  readonly emits: readonly string[]
  /** The event that the handler consumes, if it is a subscription. */
  readonly subscribesTo: string | undefined
}

/** A service in the system, or an external service that the system calls. */
export interface ServiceNode {
  readonly name: string
  readonly isExternal: boolean
  /** Present for a foreign service, which also counts as external. */
  readonly language?: string | undefined
  /** The team that owns the service, if one is declared. */
  readonly team: string | undefined
  /** Present if the service is sharded. */
  readonly sharding?: NonNullable<Service['db']['sharding']>
  /** The name of the service's database. It is `undefined` for an external service. */
  readonly store: string | undefined
}

/** A database and the services that declare it. More than one owner is reported as an error. */
export interface Store {
  readonly name: string
  readonly owners: readonly string[]
}

/** A caller whose retries and deadlines Holdfast does not control. */
export interface ClientNode {
  readonly name: string
  /** Present for a foreign service, which is also among the graph's services. */
  readonly language?: string
  readonly calls: readonly { readonly target: string; readonly operation: string }[]
}

/** The nodes and edges of a declared system. */
export interface Graph extends BackgroundWork {
  readonly system: string
  readonly services: readonly ServiceNode[]
  readonly stores: readonly Store[]
  readonly calls: readonly CallEdge[]
  readonly events: readonly EventEdge[]
  readonly handlers: readonly HandlerNode[]
  readonly clients: readonly ClientNode[]
  /** The calls and event deliveries that the services accept. */
  readonly permissions: readonly Permission[]
}

/** The calls and events that one handler actually causes, as specified by the user. */
export interface Cause {
  /**
   * How many times the handler calls each edge per execution. It does not call edges that are not
   * listed.
   */
  readonly calls?: Readonly<Record<string, number>>
  /** The names of the events in its own contract that the handler emits. */
  readonly emits?: readonly string[]
}

/** The calls and events of handlers, by handler name. */
export type Causes = Readonly<Record<string, Cause>>

/**
 * Builds the graph of a system.
 *
 * @throws HF_DECLARATION_INVALID (effect none) if an edge refers to an operation that its target
 *   does not declare, or if `causes` names a handler, edge or event that does not exist.
 */
export function buildGraph(system: System, causes: Causes = {}): Graph {
  const contracts = contractsOf(system)
  const calls = system.services.flatMap((each) => buildCallEdges(each, contracts, system))
  const foreign = system.external.filter(isForeign)
  const events = [...system.services, ...foreign].flatMap((each) => [
    ...buildEventEdges(each, contracts),
    ...buildPublishedEdges(each),
  ])
  const outgoing = Map.groupBy(calls, ({ source }) => source)
  const handlers = [
    ...system.services.flatMap((each) =>
      buildHandlers(
        { ...each, subscriptions: listReceived(each, contracts) },
        outgoing.get(each.name) ?? [],
      ),
    ),
    ...system.external.flatMap(({ name, contract }) => buildExternalHandlers(name, contract)),
    ...foreign.flatMap(buildForeignSubscriptions),
  ]
  const stores = buildStores(system)
  return {
    system: system.name,
    services: buildServices(system, stores),
    stores,
    calls,
    events,
    handlers: applyCauses(handlers, calls, causes),
    clients: [
      ...system.clients.map((each) => buildClient(each, contracts)),
      ...foreign
        .filter(({ uses }) => uses.length > 0)
        .map((each) => ({ ...buildClient(each, contracts), language: each.language })),
    ],
    permissions: listPermissions(system),
    ...buildBackgroundWork(system.services),
  }
}

function buildClient(
  { name, uses }: Pick<Service, 'name' | 'uses'>,
  contracts: ReadonlyMap<string, Contract>,
): ClientNode {
  const calls = uses.flatMap(edgeOperations).map(({ target, operation }) => {
    const edgeName = `${name}>${target}.${operation.name}`
    assertDeclared(edgeName, operation.kind, contracts.get(target), operation.name)
    return [edgeName, { target, operation: operation.name }] as const
  })
  return { name, calls: [...new Map(calls).values()] }
}

/**
 * Merges call edges that have the same name into the most permissive one. The result has the
 * longest deadline and the most attempts, and has a fallback only if all of the edges do.
 *
 * A service can have two edges to the same target, such as one for interactive requests and one for
 * batch jobs. Their operations have the same names, and neither telemetry nor `causes` identifies
 * which edge a call used. `resolved` comes from the edge with the longest deadline.
 */
export function mergeEdgesByName(calls: readonly CallEdge[]): ReadonlyMap<string, CallEdge> {
  const merged = new Map<string, CallEdge>()
  for (const edge of calls) {
    const known = merged.get(edge.name)
    merged.set(edge.name, known === undefined ? edge : mergeEdges(known, edge))
  }
  return merged
}

/** True for a command that a workflow of the source can send, which needs an idempotency key. */
export function isWorkflowCommand({ kind, isIdempotent, backgroundCallers }: CallEdge): boolean {
  return (
    kind === 'command' && isIdempotent && backgroundCallers.some((each) => each.kind === 'workflow')
  )
}

function mergeEdges(one: CallEdge, other: CallEdge): CallEdge {
  const slower = other.policy.deadlineMs > one.policy.deadlineMs ? other : one
  const attemptsMax = Math.max(one.policy.attemptsMax, other.policy.attemptsMax)
  const hasFallback = one.policy.hasFallback && other.policy.hasFallback
  const backgroundCallers = [...one.backgroundCallers, ...other.backgroundCallers]
  return { ...slower, backgroundCallers, policy: { ...slower.policy, attemptsMax, hasFallback } }
}

function contractsOf({ services, external }: System): ReadonlyMap<string, Contract> {
  return new Map([...services, ...external].map(({ name, contract }) => [name, contract]))
}

function operationsOf(contract: Contract): Contract['~contract']['operations'] {
  return contract['~contract'].operations
}

function buildCallEdges(
  service: Service,
  contracts: ReadonlyMap<string, Contract>,
  { external }: System,
): CallEdge[] {
  return service.uses.flatMap((edge) =>
    Object.values(referencesOf(edge)).map((reference) => {
      const { target, operation, policy } = reference
      const name = `${service.name}>${target}.${operation.name}`
      assertDeclared(name, operation.kind, contracts.get(target), operation.name)
      return {
        name,
        source: service.name,
        target,
        operation: operation.name,
        kind: operation.kind,
        isIdempotent: operation.kind === 'query' || operation.keyed,
        isCompensation: operation.kind === 'command' && operation.compensates !== undefined,
        policy: summarizePolicy(policy, isThirdParty({ external }, target)),
        resolved: policy,
        backgroundCallers: findBackgroundCallers(service, reference),
      }
    }),
  )
}

/** Returns the operations of an edge, which are all of its properties except `~edge`. */
function referencesOf(edge: Edge): Readonly<Record<string, EdgeOperation>> {
  const { '~edge': _, ...references } = edge
  return references
}

/** Leaves out the subscriptions that a service has taken over from a worker, because they have no edge to a service. */
function listReceived(
  service: Service,
  contracts: ReadonlyMap<string, Contract>,
): readonly Subscription[] {
  return service.subscriptions.filter(
    ({ event, subscriber }) =>
      subscriber === undefined || (subscriber === service.name && contracts.has(event.contract)),
  )
}

function buildEventEdges(
  service: Service | ForeignService,
  contracts: ReadonlyMap<string, Contract>,
): EventEdge[] {
  const received = isForeign(service) ? service.subscriptions : listReceived(service, contracts)
  return received.map(({ event }) => {
    const name = `${event.contract}>${service.name}.${event.name}`
    assertDeclared(name, 'event', contracts.get(event.contract), event.name)
    return {
      name,
      source: event.contract,
      target: service.name,
      event: event.name,
      orderedBy: event.orderingKey === undefined ? undefined : keyName(event.orderingKey),
      ...((isForeign(service) || choosesHttp(service, event.contract)) && {
        isPushed: true as const,
      }),
      awaitedBy: isForeign(service)
        ? []
        : findWaitingWorkflows(service, `${event.contract}.${event.name}`),
      ...(event.topic && {
        orderedBy: 'key',
        topic: { name: event.topic.name, isPublished: false },
      }),
    }
  })
}

function buildPublishedEdges({ name: source, contract }: Service | ForeignService): EventEdge[] {
  return listPublications(contract).flatMap(({ topic, target, events }) =>
    events.map(({ name, orderingKey }) => ({
      name: `${source}>${target}.${name}`,
      source,
      target,
      event: name,
      orderedBy: orderingKey && keyName(orderingKey),
      awaitedBy: [],
      topic: { name: topic, isPublished: true },
    })),
  )
}

/** All events on an edge bypass the broker if any of its subscriptions does. */
function choosesHttp({ subscriptions }: Service, source: string): boolean {
  return subscriptions.some(
    ({ event, transport }) => event.contract === source && transport === 'http',
  )
}

function assertDeclared(
  edgeName: string,
  kind: string,
  contract: Contract | undefined,
  operation: string,
): void {
  const declared = contract === undefined ? undefined : operationsOf(contract)[operation]
  if (declared?.kind === kind) return
  const detail =
    contract === undefined
      ? 'its target is not in the system'
      : declared === undefined
        ? `the target's contract has no ${kind} '${operation}'`
        : `'${operation}' is a ${declared.kind} in the target's contract, not ${kind === 'event' ? 'an' : 'a'} ${kind}`
  throw new HoldfastError('HF_DECLARATION_INVALID', {
    edge: edgeName,
    detail,
    fix: 'Build both sides from the same contract, and list its service in the system.',
  })
}

function buildHandlers(service: Service, calls: readonly CallEdge[]): HandlerNode[] {
  const uses = calls
    .filter((edge) => edge.backgroundCallers.every(isAssumedCaller) && !isWorkflowCommand(edge))
    .map((edge) => ({ edge, times: 1 }))
  const operations = Object.values(operationsOf(service.contract))
  const events = operations.filter((each) => each.kind === 'event')
  const emits = events.map((each) => `${service.name}.${each.name}`)
  const operationHandlers = operations.flatMap((each): HandlerNode[] => {
    if (each.kind === 'event') return []
    const mayCall = service.handlers[each.name]?.prepare !== undefined
    return [
      {
        name: `${service.name}.${each.name}`,
        service: service.name,
        kind: each.kind,
        route: each.http?.route,
        key: each.kind === 'command' ? describeIdempotencyKey(each.idempotencyKey) : undefined,
        calls: mayCall ? uses : [],
        emits: each.kind === 'command' ? emits : [],
        subscribesTo: undefined,
      },
    ]
  })
  return [
    ...operationHandlers,
    ...service.subscriptions.map((each) => buildSubscriptionHandler(service, each, uses, emits)),
  ]
}

function buildSubscriptionHandler(
  service: Service,
  { event, handler, follower }: Subscription,
  uses: readonly HandlerCall[],
  emits: readonly string[],
): HandlerNode {
  const subscribesTo = `${event.contract}.${event.name}`
  return {
    name: `${service.name}<${subscribesTo}`,
    service: service.name,
    kind: 'subscription',
    route: undefined,
    key: 'event',
    calls: handler.prepare === undefined ? [] : uses,
    emits: follower === undefined ? emits : [],
    subscribesTo,
  }
}

/** The dependencies of an external service are unknown, so its handlers end the path. */
function buildExternalHandlers(service: string, contract: Contract): HandlerNode[] {
  return Object.values(operationsOf(contract)).flatMap((each): HandlerNode[] => {
    if (each.kind === 'event') return []
    const name = `${service}.${each.name}`
    const key = each.kind === 'command' ? describeIdempotencyKey(each.idempotencyKey) : undefined
    const route = each.http?.route
    return [
      { name, service, kind: each.kind, route, key, calls: [], emits: [], subscribesTo: undefined },
    ]
  })
}

function buildForeignSubscriptions({ name, subscriptions }: ForeignService): HandlerNode[] {
  return subscriptions.map(({ event }) => {
    const subscribesTo = `${event.contract}.${event.name}`
    return {
      name: `${name}<${subscribesTo}`,
      service: name,
      kind: 'subscription',
      route: undefined,
      key: 'event',
      calls: [],
      emits: [],
      subscribesTo,
    }
  })
}

function describeIdempotencyKey(
  rule: ((input: never) => string) | 'from-caller' | undefined,
): string | undefined {
  if (rule === undefined) return undefined
  return rule === 'from-caller' ? "the caller's key" : keyName(rule)
}

/** Groups services by migrations directory. Services with the same directory share one database. */
function buildStores({ services }: System): Store[] {
  const owners = Map.groupBy(services, ({ name, db }) => String(db.migrations ?? name))
  return [...owners.values()].map((each) => ({
    name: `db(${each.map(({ name }) => name).join('+')})`,
    owners: each.map(({ name }) => name),
  }))
}

function buildServices({ services, external }: System, stores: readonly Store[]): ServiceNode[] {
  const topics = services
    .flatMap(({ contract }) => listPublications(contract))
    .map(({ target }) => target)
  const languages = new Map(external.filter(isForeign).map((each) => [each.name, each.language]))
  const storeOf = new Map(stores.flatMap(({ name, owners }) => owners.map((each) => [each, name])))
  return [
    ...services.map(({ name, team, db: { sharding } }) => {
      return {
        name,
        isExternal: false,
        team,
        store: storeOf.get(name),
        ...(sharding && { sharding }),
      }
    }),
    ...[...external.map(({ name }) => name), ...new Set(topics)].map((name) => ({
      name,
      isExternal: true,
      ...(languages.has(name) && { language: languages.get(name) }),
      team: undefined,
      store: undefined,
    })),
  ]
}

function applyCauses(
  handlers: readonly HandlerNode[],
  calls: readonly CallEdge[],
  causes: Causes,
): readonly HandlerNode[] {
  const known = new Map(handlers.map((each) => [each.name, each]))
  const unknownHandler = Object.keys(causes).find((each) => !known.has(each))
  if (unknownHandler !== undefined)
    throwInvalidCause(unknownHandler, 'the system has no handler with this name')
  const edges = mergeEdgesByName(calls)
  return handlers.map((handler) => {
    const cause = causes[handler.name]
    return cause === undefined ? handler : applyCause(handler, edges, cause)
  })
}

function applyCause(
  handler: HandlerNode,
  edges: ReadonlyMap<string, CallEdge>,
  { calls: callCounts, emits }: Cause,
): HandlerNode {
  const uses = Object.entries(callCounts ?? {}).map(([name, times]): HandlerCall => {
    const edge = edges.get(name)
    if (edge?.source !== handler.service)
      throwInvalidCause(handler.name, `its service has no edge '${name}'`)
    if (!(Number.isInteger(times) && times >= 1)) {
      throwInvalidCause(
        handler.name,
        `the call count for '${name}' must be a positive integer, but is ${times}`,
      )
    }
    return { edge, times }
  })
  const emitted = emits?.map((each) => `${handler.service}.${each}`)
  const unknown = emitted?.find((each) => !handler.emits.includes(each))
  if (unknown !== undefined) throwInvalidCause(handler.name, `it cannot emit '${unknown}'`)
  return {
    ...handler,
    calls: callCounts === undefined ? handler.calls : uses,
    emits: emitted ?? handler.emits,
  }
}

function throwInvalidCause(handler: string, detail: string): never {
  throw new HoldfastError('HF_DECLARATION_INVALID', {
    detail: `invalid causes for '${handler}': ${detail}`,
    fix: 'Use the handler and edge names that the map prints.',
  })
}
