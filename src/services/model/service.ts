/**
 * A service: a contract, the database that the service owns, its handlers and its subscriptions.
 *
 * Each handler runs in one transaction on that database. A change that spans two services uses an
 * event.
 *
 * Invariant, in addition to that of `handler.ts`:
 *   one-handler-per-operation: Each command and query of the contract has exactly one handler.
 */
import { HoldfastError } from '../../core/base/errors/error.ts'
import {
  type AuthenticationOptions,
  type AuthorizeOption,
  type PublicName,
  resolveAuth,
  type ServiceAuth,
} from './authorization.ts'
import type { Contract } from '../../calls/model/contract.ts'
import { checkDependencies, type Dependency } from '../../core/model/dependency.ts'
import type { Callable, Edge } from '../../calls/model/edge.ts'
import type { DatabaseDeclaration } from '../../core/model/executor.ts'
import {
  type Follower,
  withFollowerSubscriptions,
} from '../../extensions/event-sourcing/declarations/follower.ts'
import { assertCompensationsOutlast } from './compensation-retention.ts'
import { deepFreeze } from '../../core/model/freeze.ts'
import { type Handler, type HandlerDefinition, toHandler } from '../../core/model/handler.ts'
import type { HandlersOf } from './operation-handler.ts'
import { assertJobsBelong, type Job } from '../../core/model/jobs/job.ts'
import { assertLeadersFit, type Leader } from '../../extensions/leaders/declarations/leader.ts'
import { findRouteProblems } from '../../calls/model/http-route.ts'
import { type Objective, type OperationObjectives, resolveObjectives } from './objective.ts'
import { assertKnownOptions, assertOneOf, invalidDeclaration } from '../../core/model/options.ts'
import type { CheckedHandlers, OptionNames, WithProblem } from './handler-check.ts'
import {
  checkProjections,
  type Projection,
} from '../../extensions/event-sourcing/declarations/projection.ts'
import type { Reconciliation } from '../../extensions/reconciliation/declarations/reconciliation.ts'
import { toLeader } from '../../extensions/reconciliation/declarations/reconciliation-leader.ts'
import { assertRecordsAvoidProjections } from '../../extensions/reconciliation/declarations/record-queries.ts'
import { assertClientsAreListed, listClients } from '../../core/model/own-client.ts'
import { routeShape } from '../../calls/model/route.ts'
import type { Workflow } from '../../core/model/workflows/workflow.ts'
import {
  assertWorkflowsBelong,
  withWorkflowSubscriptions,
} from '../../core/model/workflows/workflow-list.ts'
import { scheduleJobOf } from '../../core/model/schedules/schedule-job.ts'
import { assertSchedulesFit, type Schedule } from '../../core/model/schedules/schedule.ts'
import {
  assertShardKeys,
  type ShardKeyTable,
} from '../../extensions/sharding/declarations/shard-keys.ts'
import { assertShardable } from '../../extensions/sharding/declarations/shard-limits.ts'
import type { MaybeSharded, SubscriptionNeedsShardBy } from '../../core/model/shard-key.ts'
import type { ShardKeys } from '../../extensions/sharding/declarations/sharding.ts'
import { findCallerLocation } from '../../core/model/source-location.ts'
import { checkStreams, type Stream } from '../../extensions/event-sourcing/declarations/stream.ts'
import { findStreamingProblems } from '../../calls/model/streamed-routes.ts'
import type { Subscription } from '../../core/model/subscription.ts'

/** The handlers, subscriptions and settings of a service. */
export interface ServiceOptions<
  C extends Contract,
  Tx,
  Handlers = HandlersOf<C, Tx>,
> extends AuthenticationOptions<C> {
  /** The edges that this service uses to call other services. A call on any other edge fails. */
  readonly uses?: readonly Edge[]
  /**
   * The `dependency` and `configuration` values that handlers obtain with `use`. They are created
   * in this order when the service starts.
   */
  readonly dependencies?: readonly Dependency[]
  /**
   * The rate limit for each internal caller, each principal and each anonymous client address.
   *
   * @defaultValue no rate limit
   */
  readonly quota?: Quota
  /** The handlers that run at fixed times, declared with `schedule`. */
  readonly schedules?: readonly Schedule<C, Tx>[]
  /**
   * The team that owns the service. The map groups services by team when there are too many to
   * show.
   */
  readonly team?: string
  /** One handler for each command and query of the contract. */
  readonly handlers: Handlers
  /** The events that this service consumes, declared with `subscribe` or `subscribeBatch`. */
  readonly subscriptions?: readonly Subscription<C, Tx>[]
  /** The workflows that this service runs. It subscribes to the events that they wait for. */
  readonly workflows?: readonly Workflow[]
  /** The background functions of this service, declared with `job`. */
  readonly jobs?: readonly Job[]
  /** The event-sourced streams that this service stores, declared with `stream`. */
  readonly streams?: readonly Stream[]
  /** The tables that are computed from `streams`, declared with `projection`. */
  readonly projections?: readonly Projection<Tx>[]
  /** The read models of other services' streams, declared with `follow`. */
  readonly followers?: readonly Follower<Tx>[]
  /** The work that only one instance does at a time, declared with `leader`. */
  readonly leaders?: readonly Leader<C, Tx>[]
  /** The comparisons between owners that this service runs, declared with `reconcile`. */
  readonly reconciliations?: readonly Reconciliation[]
  /**
   * The service level objectives of commands and queries (`docs/services/slos.md`).
   *
   * @example
   * service(orders, database, {
   *   handlers,
   *   objectives: { place: { availability: 0.999, latency: { within: '300ms', target: 0.99 } } },
   * })
   */
  readonly objectives?: { readonly [K in keyof Callable<NoInfer<C>>]?: OperationObjectives }
}

/** A missing `authorize` is reported at `handlers`, because the compiler would first print all other options. */
type HandlersOption<C extends Contract, Tx, Handlers, Given> = [
  Exclude<'authorize', Given>,
  PublicName<C>,
] extends [never, unknown] | [unknown, never]
  ? CheckedHandlers<HandlersOf<C, Tx>, Handlers>
  : WithProblem<HandlersOf<C, Tx>, 'the service needs `authorize` for its public routes'>

/** Requires shard keys if the database is sharded. */
export type ShardByOption<C extends Contract, IsSharded> = [IsSharded] extends [true]
  ? {
      /** Chooses the bucket that each command and query runs on (docs/services/sharding.md). */
      readonly shardBy: ShardKeys<C>
      readonly subscriptions?: readonly SubscriptionNeedsShardBy[]
    }
  : unknown

/** A rate limit that applies to each caller of a service separately. */
export interface Quota {
  /** The sustained rate, in requests per second. */
  readonly perSecond: number
  /** The maximum number of requests in a burst. @defaultValue twice `perSecond` */
  readonly burst?: number
  /**
   * Whether each instance counts requests separately (`'instance'`) or all instances share one
   * count (`'global'`). A global count is stored in the service's database and costs one statement
   * per request.
   *
   * @defaultValue 'instance'
   */
  readonly scope?: 'instance' | 'global'
}

/** A declared service. The host, the map and the simulator all work from this value. */
export interface Service extends ServiceAuth {
  readonly name: string
  readonly contract: Contract
  readonly db: DatabaseDeclaration
  readonly uses: readonly Edge[]
  readonly dependencies: readonly Dependency[]
  readonly quota?: Required<Quota>
  /** The paths of the values that were declared explicitly, such as `'quota.burst'`. */
  readonly declared: readonly string[]
  /** The file and line of the declaration, if the stack trace provides them. */
  readonly location: string | undefined
  readonly schedules: readonly Schedule[]
  readonly team?: string
  readonly handlers: Readonly<Record<string, Handler<never, never, unknown>>>
  readonly subscriptions: readonly Subscription[]
  readonly workflows: readonly Workflow[]
  /** The declared jobs, and those of the workflows and of the schedules. */
  readonly jobs: readonly Job[]
  readonly streams: readonly Stream[]
  readonly projections: readonly Projection[]
  readonly followers: readonly Follower[]
  readonly leaders: readonly Leader[]
  /** The objectives of the service's operations and subscriptions. */
  readonly objectives: readonly Objective[]
  /** Present if the database is sharded. */
  readonly shardBy?: ShardKeyTable
}

/**
 * Declares a service that implements `contract` and owns the database `db`.
 *
 * The database is a separate argument because its type must be known before the handlers are
 * type-checked. If it were an option, the type of `tx` could not be inferred through `withPrepare`
 * and `subscribe` (ADR 0014).
 *
 * @throws HF_DECLARATION_INVALID if a handler is missing or matches no command or query (one-handler-per-operation), or
 * if
 *   two routes differ only in the names of their parameters, or if a public route has no rule in `authorize`,
 *   or if `tenancy` does not cover a webhook, an `'anyone'` route, a schedule or a leader.
 */
export function service<
  C extends Contract,
  Tx,
  Handlers,
  IsSharded extends boolean = false,
  Given extends string = string,
>(
  contract: C,
  db: MaybeSharded<Tx, IsSharded>,
  options: ServiceOptions<NoInfer<C>, NoInfer<Tx>, HandlersOption<C, Tx, Handlers, Given>> &
    OptionNames<Given> &
    AuthorizeOption<NoInfer<C>, NoInfer<Tx>> &
    ShardByOption<NoInfer<C>, NoInfer<IsSharded>>,
): Service {
  const where = `service '${contract['~contract'].name}'`
  assertKnownOptions(where, options, OPTIONS)
  // An invalid level would make BEGIN fail, and the statement pipelined after it would autocommit.
  assertOneOf(where, 'isolation', db.isolation ?? 'read committed', ISOLATION_LEVELS)
  assertOneOf(where, 'durability', db.durability ?? 'server', ['server', 'quorum'])
  assertOneOf(where, 'migratedBy', db.migratedBy ?? 'holdfast', ['holdfast', 'external'])
  if (db.schemaName !== undefined && !SCHEMA_NAME.test(db.schemaName))
    throw invalidDeclaration(where, `schemaName must match ${SCHEMA_NAME.source}`)
  // No value has any of the other types that `CheckedHandlers` can be.
  const definitions = options.handlers as Readonly<
    Record<string, HandlerDefinition<never, never, unknown>>
  >
  assertImplementsContract(contract, definitions)
  assertRecordsAvoidProjections(where, definitions, options.projections ?? [])
  const { workflows = [], jobs = [], schedules = [] } = options
  assertJobsBelong(where, contract['~contract'].name, jobs)
  assertWorkflowsBelong(where, contract['~contract'].name, workflows)
  const leaders = [...(options.leaders ?? []), ...(options.reconciliations ?? []).map(toLeader)]
  assertLeadersFit(where, leaders, options.uses ?? [])
  const subscriptions = withFollowerSubscriptions(where, options)
  // `assertShardKeys` checks the table.
  const { shardBy } = options as { readonly shardBy?: ShardKeyTable }
  const declared: Service = {
    name: contract['~contract'].name,
    contract,
    db,
    uses: options.uses ?? [],
    dependencies: checkDependencies(where, options.dependencies),
    ...resolveAuth(contract, { ...options, subscriptions }),
    ...(options.quota === undefined ? {} : { quota: resolveQuota(where, options.quota) }),
    declared: Object.keys(options.quota ?? {}).map((name) => `quota.${name}`),
    location: findCallerLocation(),
    schedules,
    ...(options.team === undefined ? {} : { team: options.team }),
    handlers: Object.fromEntries(
      Object.entries(definitions).map(([name, each]) => [name, toHandler(each)]),
    ),
    subscriptions: withWorkflowSubscriptions(subscriptions, workflows),
    workflows,
    jobs: [
      ...jobs,
      ...workflows.map(({ job }) => job),
      ...schedules.map((each) => scheduleJobOf(contract['~contract'].name, each)),
    ],
    streams: checkStreams(contract, options.streams ?? []),
    projections: checkProjections(where, options.projections ?? [], options.streams ?? []),
    leaders,
    followers: options.followers ?? [],
    objectives: resolveObjectives(contract, options.objectives ?? {}, options.subscriptions ?? []),
    ...(shardBy === undefined ? {} : { shardBy }),
  }
  assertCommandsHaveTransactions(where, declared)
  assertCompensationsOutlast(where, declared)
  assertSchedulesFit(where, schedules, declared)
  assertClientsFit(where, declared)
  assertShardable(where, declared)
  assertShardKeys(where, declared)
  return deepFreeze(declared)
}

/** Rejects `db` where a guarantee depends on Holdfast's own connections. */
function assertClientsFit(where: string, declared: Service): void {
  const { db, tenancy, streams } = declared
  const [conflict] =
    Object.entries({
      'is sharded': db.sharding !== undefined,
      "has durability: 'quorum'": db.durability === 'quorum',
      'has `tenancy`': tenancy !== undefined,
      'has `streams`': streams.length > 0,
    }).find(([, isTrue]) => isTrue) ?? []
  const [first] = listClients(declared)
  if (first !== undefined && conflict !== undefined)
    throw invalidDeclaration(
      where,
      `'${first.name}' has the option \`db\`, but the service ${conflict}, so Holdfast must open its transactions. Remove \`db\``,
    )
  assertClientsAreListed(where, declared)
}

function assertCommandsHaveTransactions(where: string, { contract, handlers }: Service): void {
  for (const { kind, name } of Object.values(contract['~contract'].operations)) {
    if (kind === 'command' && handlers[name]?.isPrepareOnly === true)
      throw invalidDeclaration(where, `'${name}' is a command, so use withPrepare, not withCalls`)
  }
}

function resolveQuota(where: string, quota: Quota): Required<Quota> {
  assertKnownOptions(`${where}: quota`, quota, ['perSecond', 'burst', 'scope'])
  const { perSecond, burst = Math.ceil(2 * perSecond), scope = 'instance' } = quota
  assertOneOf(where, 'quota.scope', scope, ['instance', 'global'])
  if (perSecond > 0 && perSecond < Infinity && Number.isInteger(burst) && burst >= 1)
    return { perSecond, burst, scope }
  throw new HoldfastError('HF_DECLARATION_INVALID', {
    detail: `${where}: invalid quota of ${perSecond} per second with a burst of ${burst}. perSecond must be positive and finite, and burst must be a positive integer`,
  })
}

function assertImplementsContract(
  contract: Contract,
  handlers: Readonly<Record<string, object>>,
): void {
  const handlerNames = Object.keys(handlers)
  const { name, operations } = contract['~contract']
  const operationNames = Object.keys(operations).filter(
    (each) => operations[each]?.kind !== 'event',
  )
  const problems = [
    ...operationNames
      .filter((each) => !handlerNames.includes(each))
      .map((each) => `no handler for '${each}'`),
    ...handlerNames
      .filter((each) => !operationNames.includes(each))
      .map((each) => `the handler '${each}' matches no command or query of the contract`),
    ...findConflictingRoutes(contract),
    ...findCompensatedWebhooks(contract),
    ...findStreamingProblems(contract, handlers),
    ...Object.values(operations).flatMap((each) =>
      each.kind === 'event' ? [] : findRouteProblems(each).map((text) => `${each.name}: ${text}`),
    ),
  ]
  if (problems.length === 0) return
  throw new HoldfastError('HF_DECLARATION_INVALID', {
    detail: `service '${name}': ${problems.join('; ')}`,
  })
}

/** A compensation identifies its original by the fingerprint, which a webhook does not have. */
function findCompensatedWebhooks(contract: Contract): readonly string[] {
  const { operations } = contract['~contract']
  return Object.values(operations).flatMap((each) => {
    const name = each.kind === 'command' ? each.compensates : undefined
    const original = name === undefined ? undefined : operations[name]
    const isWebhook = original?.kind === 'command' && original.http?.webhook !== undefined
    return isWebhook ? `'${name}' is a webhook, so it cannot have a compensation` : []
  })
}

/** Finds routes that match the same paths. Only the first of them could ever be reached. */
function findConflictingRoutes(contract: Contract): readonly string[] {
  const routes = Object.values(contract['~contract'].operations).flatMap((operation) =>
    operation.kind === 'event' ? [] : (operation.http?.route ?? []),
  )
  return [...Map.groupBy(routes, routeShape).values()].flatMap(([first, second]) =>
    second === undefined ? [] : [`the routes '${first}' and '${second}' match the same paths`],
  )
}

const SCHEMA_NAME = /^[a-z][a-z0-9_]{0,39}$/

const ISOLATION_LEVELS = ['read committed', 'repeatable read', 'serializable']

const OPTIONS: readonly string[] = [
  'handlers',
  'subscriptions',
  'workflows',
  'jobs',
  'streams',
  'projections',
  'followers',
  'leaders',
  'reconciliations',
  'uses',
  'schedules',
  'dependencies',
  'authenticate',
  'authorize',
  'tenancy',
  'acrossUsers',
  'quota',
  'team',
  'objectives',
  'shardBy',
]
