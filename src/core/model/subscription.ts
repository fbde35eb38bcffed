/**
 * A subscription declares how a service handles an event that it consumes.
 */
import type { AttemptEnding, EndingContext } from './attempt-ending.ts'
import type { ContentMode } from './broker-guarantees.ts'
import {
  type Event,
  type EventGroup,
  NAME_PATTERN,
  type NamedOperation,
  type ReceivedPayload,
} from './event.ts'
import type { HandlerExecutor, SqlExecutor } from './executor.ts'
import {
  type BasePrepareContext,
  type Handler,
  type HandlerDefinition,
  toHandler,
  type TransactionContext,
} from './handler.ts'
import { type LagTarget, resolveLag, type SubscriptionObjectives } from './lag-objective.ts'
import { assertCount, assertKnownOptions, assertOneOf, invalidDeclaration } from './options.ts'
import {
  type ClientOption,
  type ClientSource,
  toClientSource,
  type TransactionOf,
} from './own-client.ts'
import type { PrincipalContext, PrincipalOf } from './principal.ts'
import { type RetryPolicy, totalDelayMs } from './retry-policy.ts'
import type {
  EventShardKey,
  ShardKey,
  ShardKeyFunction,
  SubscriptionNeedsShardBy,
} from './shard-key.ts'
import { type QueueOptions, resolveQueueRetry } from './work-queue.ts'
import { assertNoSurplus } from './surplus-arguments.ts'

/** An event as its subscriber receives it. */
export interface ReceivedEvent<E> {
  /** The payload, as parsed by the event's schema. */
  readonly event: ReceivedPayload<E>
  /**
   * The event's ID. It is the same for every delivery attempt and every subscriber, so give a call of an API the key
   * `deriveIdempotencyKey(id, name)`.
   */
  readonly id: string
  /**
   * The hybrid logical clock (HLC) timestamp at which the event was emitted, as a sortable string.
   * If a service emits an event after consuming another, the new event has a greater timestamp,
   * regardless of clock skew. Concurrent events have an arbitrary order that is the same for all
   * subscribers. An event that arrives without a timestamp is given the time of its arrival.
   */
  readonly hlc: string
  /** The option `tenant` of the emit, or the tenant of the work that emitted the event. */
  readonly tenant?: string
}

/** The context of a subscription's prepare phase: the event and `call`, but no transaction. */
export interface EventPrepareContext<E, Tx = unknown>
  extends Pick<ReceivedEvent<E>, 'event' | 'id'>, BasePrepareContext<Tx>, EndingContext {}

/** The context of a subscription's transaction phase. */
export interface EventContext<C extends EventGroup, E, Tx>
  extends ReceivedEvent<E>, TransactionContext<C, Tx>, EndingContext {}

/** A declared subscription: an event and the handler that this service runs for it. */
export interface Subscription<C extends EventGroup = EventGroup, Tx = unknown> {
  readonly event: NamedOperation<Event>
  readonly handler: Handler<never, never, void | AttemptEnding>
  /** Present only if it is declared. */
  readonly subscriber?: string
  /** Present if the application's own client opens the transactions. */
  readonly db?: ClientSource
  readonly onDeadLetter: 'block' | 'skip'
  readonly retry: RetryPolicy
  readonly transport: 'broker' | 'http'
  readonly contentMode: ContentMode
  /**
   * The most events that one handler invocation receives. Present only for a batch subscription.
   */
  readonly maxBatchSize?: number
  /** The most handlers that one instance runs at once. Present only if it is declared. */
  readonly concurrency?: number
  /** Present only if it is declared. */
  readonly startFrom?: 'earliest' | 'latest'
  /** Present if the subscription to a topic derives a principal. */
  readonly principal?: (context: never) => unknown
  /** Present if the subscription declares a lag objective. */
  readonly lag?: LagTarget
  /** The name of the follower that handles the event instead of `handler`. */
  readonly follower?: string
  /** True if the event is also passed to the runs that wait for it, in the same transaction. */
  readonly isAwaitedByWorkflow?: boolean
  /** Present in a sharded service. */
  readonly shardBy?: ShardKeyFunction
  /**
   * Links the handler's types to those of the enclosing service. It is never present at run time.
   * As a method, it also admits a declaration that was written outside of any service.
   */
  '~within'?(contract: C, tx: Tx): void
}

/** The delivery options of a subscription. */
export interface SubscriptionOptions extends Pick<QueueOptions, 'retry'> {
  /**
   * The name under which the events are stored, in camel case, such as `'billing'`. A worker requires it. Each
   * subscriber receives its own copy of an event, and the order of a key holds across all its subscriptions to one
   * contract. Processes that list the same name share its events, so they must be releases of one program.
   *
   * @defaultValue the name of the service
   */
  readonly subscriber?: string
  /**
   * The most handlers that each instance runs at once, including their prepare phases: an integer
   * from 1 to 1,000. Events with the same ordering key always run one after another. The handlers'
   * transactions can then use up to 95% of the pool.
   *
   * @defaultValue as many as fit in 60% of the pool, and at least 16 with a prepare phase
   */
  readonly concurrency?: number | { readonly perInstance?: number }
  /**
   * What happens to later events with the same ordering key when an event is dead-lettered. With
   * `'block'` they wait until an operator redrives or skips the dead letter. With `'skip'` they are
   * delivered without it. `'skip'` needs an explicit `retry`, because they wait until that has ended.
   *
   * @defaultValue 'block'
   */
  readonly onDeadLetter?: 'block' | 'skip'
  /**
   * With `'http'`, the events bypass the system's broker. The producer then keeps each one until this
   * service has committed its effect. If any subscription on an edge has it, all events on that edge do.
   *
   * @defaultValue 'broker', which also means HTTP in a system without one
   */
  readonly transport?: 'broker' | 'http'
  /**
   * The CloudEvents content mode for events that are posted to this service. `'structured'` encodes
   * each event as one JSON value, and a request can carry many. `'binary'` sends one request per
   * event, with the attributes in headers and the payload as the body. Use it for consumers that
   * are not built with Holdfast.
   *
   * If any subscription on an edge uses `'binary'`, all events on that edge do.
   *
   * @defaultValue 'structured'
   */
  readonly contentMode?: ContentMode
  /**
   * The service level objective of the subscription (`docs/services/slos.md`).
   *
   * @example
   * subscribe(orders.paid, book, { objectives: { lag: { within: '30s', target: 0.999 } } })
   */
  readonly objectives?: SubscriptionObjectives
  /**
   * Where a new subscription to a `topic` starts: at the oldest message that Kafka retains, or after
   * the messages that exist when the service first reaches the topic. It has no effect after that.
   *
   * @defaultValue 'earliest'
   */
  readonly startFrom?: 'earliest' | 'latest'
}

/** The option that a subscription of a sharded service needs. */
export interface SubscriptionShardKey<C, E, Key> {
  /** Returns the shard key of an event (docs/services/sharding.md). */
  readonly shardBy?: EventShardKey<C, E, Key>
}

/** The option with which a subscription to a `topic` acts for a user or a tenant. */
export interface SubscriptionPrincipal<C, E> {
  /**
   * Returns the principal that the handler acts for. `db` is read-only and sees the rows of all tenants.
   * The result must match the contract's schema. With `tenancy` it must have a `tenant`, unless the
   * subscription is in `withoutTenant`. Otherwise the attempt fails with HF_HANDLER_FAILED (effect none).
   *
   * @defaultValue none
   */
  readonly principal?: (context: {
    readonly event: ReceivedPayload<E>
    readonly db: SqlExecutor
  }) => PrincipalOf<C> | undefined | Promise<PrincipalOf<C> | undefined>
}

/** Marks a subscription whose options have `shardBy`. */
export type WithShardKey<Key> = [Key] extends [never] ? unknown : SubscriptionNeedsShardBy

/**
 * Subscribes to an event. Each event is handled in its own transaction, and its effect is committed
 * once per subscriber. Events with the same key are handled in order; different keys may be handled
 * in parallel.
 */
export function subscribe<
  E extends NamedOperation<Event>,
  C extends EventGroup = EventGroup,
  Tx = HandlerExecutor,
  Key extends ShardKey = never,
  Db = undefined,
>(
  event: E,
  definition: HandlerDefinition<
    EventPrepareContext<E, TransactionOf<NoInfer<Db>, Tx>> & PrincipalContext<C>,
    EventContext<C, E, TransactionOf<NoInfer<Db>, Tx>>,
    void | AttemptEnding
  >,
  options?: SubscriptionOptions &
    ClientOption<Db> &
    SubscriptionShardKey<C, E, Key> &
    SubscriptionPrincipal<NoInfer<C>, E>,
): Subscription<C, Tx> & WithShardKey<NoInfer<Key>>
export function subscribe(
  event: NamedOperation<Event>,
  definition: HandlerDefinition<never, never, void | AttemptEnding>,
  options: SubscriptionOptions &
    ClientOption<unknown> &
    Pick<Subscription, 'shardBy' | 'principal'> = {},
): Subscription {
  assertNoSurplus('subscribe', arguments.length, 3)
  const where = `subscription to '${event.contract}.${event.name}'`
  assertKnownOptions(
    where,
    options,
    [
      'subscriber',
      'db',
      'concurrency',
      'onDeadLetter',
      'retry',
      'transport',
      'contentMode',
      'objectives',
      'startFrom',
    ],
    ['shardBy', 'principal'],
  )
  const { principal } = options
  if (principal !== undefined && (event.topic === undefined || typeof principal !== 'function'))
    throw invalidDeclaration(where, '`principal` must be a function, and applies only to a topic()')
  // The payload is validated against this event's schema before the handler sees it.
  return {
    event,
    handler: toHandler(definition),
    ...resolveDelivery(where, options),
    ...resolveTopicOptions(where, event, options),
    ...resolveClient(where, options),
    ...(principal && { principal }),
    ...(options.shardBy === undefined ? {} : { shardBy: options.shardBy }),
  }
}

/** @throws HF_DECLARATION_INVALID if `db` is no client. */
export function resolveClient(
  where: string,
  options: ClientOption<unknown>,
): Pick<Subscription, 'db'> {
  const db = toClientSource(where, options)
  return db === undefined ? {} : { db }
}

/** @throws HF_DECLARATION_INVALID if an option does not apply to this kind of event. */
export function resolveTopicOptions(
  where: string,
  { topic }: Event,
  { startFrom, transport, contentMode }: SubscriptionOptions,
): Pick<Subscription, 'startFrom'> {
  if (topic !== undefined && (transport ?? contentMode) !== undefined)
    throw invalidDeclaration(
      where,
      'another program writes this topic. Remove `transport` and `contentMode`',
    )
  if (startFrom === undefined) return {}
  if (topic === undefined)
    throw invalidDeclaration(where, '`startFrom` applies only to a topic(). Remove it')
  assertOneOf(where, 'startFrom', startFrom, ['earliest', 'latest'])
  return { startFrom }
}

const CONCURRENCY_MAX = 1_000

function resolveConcurrency(
  where: string,
  given: SubscriptionOptions['concurrency'],
): number | undefined {
  const options = typeof given === 'object' && given !== null ? given : { perInstance: given }
  assertKnownOptions(`${where}: concurrency`, options, ['perInstance'])
  const { perInstance } = options
  if (perInstance !== undefined) assertCount(where, 'concurrency', perInstance, CONCURRENCY_MAX)
  return perInstance
}

/** A consumer recognizes the duplicates of an event for this long, and therefore rejects older events. */
export const EVENT_AGE_MS_MAX: number = 7 * 86_400_000

/** @throws HF_DECLARATION_INVALID if the event would expire before its retries have ended. */
function resolveEventRetry(where: string, retry: SubscriptionOptions['retry'] = {}): RetryPolicy {
  const policy = resolveQueueRetry(where, retry)
  const asksForMore = 'maxDuration' in retry || totalDelayMs(policy) >= EVENT_AGE_MS_MAX
  if (policy.maxDurationMs <= EVENT_AGE_MS_MAX || !asksForMore) return policy
  throw invalidDeclaration(
    where,
    'an event expires after 7 days, so its `retry` must end before that. For longer retries, enqueue a job',
  )
}

/**
 * Applies the defaults to the delivery options.
 *
 * @throws HF_DECLARATION_INVALID if a value is unknown or out of range.
 */
export function resolveDelivery(
  where: string,
  options: SubscriptionOptions,
): Pick<
  Subscription,
  'onDeadLetter' | 'retry' | 'transport' | 'contentMode' | 'lag' | 'concurrency' | 'subscriber'
> {
  const {
    onDeadLetter = 'block',
    transport = 'broker',
    contentMode = 'structured',
    retry,
    objectives,
    subscriber,
  } = options
  if (
    subscriber !== undefined &&
    (typeof subscriber !== 'string' || !NAME_PATTERN.test(subscriber))
  )
    throw invalidDeclaration(where, `\`subscriber\` must match ${NAME_PATTERN.source}`)
  const concurrency = resolveConcurrency(where, options.concurrency)
  assertOneOf(where, 'onDeadLetter', onDeadLetter, ['block', 'skip'])
  assertOneOf(where, 'transport', transport, ['broker', 'http'])
  assertOneOf(where, 'contentMode', contentMode, ['structured', 'binary'])
  if (onDeadLetter === 'skip' && retry === undefined)
    throw invalidDeclaration(
      where,
      "`onDeadLetter: 'skip'` needs `retry`, such as `retry: { maxAttempts: 5 }`. " +
        'By default, a failing event holds its key for up to 23 hours',
    )
  return {
    onDeadLetter,
    retry: resolveEventRetry(where, retry),
    transport,
    contentMode,
    ...(subscriber === undefined ? {} : { subscriber }),
    ...(concurrency === undefined ? {} : { concurrency }),
    ...(objectives === undefined ? {} : { lag: resolveLag(where, objectives) }),
  }
}
