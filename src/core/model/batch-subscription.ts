/**
 * A batch subscription handles several events in one transaction (ADR 0029).
 */
import type { AttemptEnding, EndingContext } from './attempt-ending.ts'
import type { Event, EventGroup, NamedOperation } from './event.ts'
import type { HandlerExecutor } from './executor.ts'
import type { TransactionContext } from './handler.ts'
import { assertCount, assertKnownOptions, invalidDeclaration } from './options.ts'
import type { ClientOption, TransactionOf } from './own-client.ts'
import type { PrincipalContext } from './principal.ts'
import type { ShardKey } from './shard-key.ts'
import {
  type ReceivedEvent,
  resolveClient,
  resolveDelivery,
  resolveTopicOptions,
  type Subscription,
  type SubscriptionOptions,
  type SubscriptionShardKey,
  type WithShardKey,
} from './subscription.ts'
import { assertNoSurplus } from './surplus-arguments.ts'

/** The context of a batch subscription's handler. The whole batch shares `tx`. */
export interface BatchContext<C extends EventGroup, E, Tx>
  extends Omit<TransactionContext<C, Tx>, 'principal'>, EndingContext {
  /**
   * From 1 to `maxSize` events that were not consumed before. Events with the same key are in
   * order. Each has its own principal, and the events that the handler emits have none.
   */
  readonly events: readonly (ReceivedEvent<E> & PrincipalContext<C>)[]
}

/** Options of a batch subscription. */
export interface BatchSubscriptionOptions extends Omit<SubscriptionOptions, 'contentMode'> {
  /** The most events in one batch: an integer from 1 to 100. @defaultValue 100 */
  readonly maxSize?: number
}

/** The relay sends at most this many events in one delivery. */
export const BATCH_SIZE_MAX = 100

/**
 * Subscribes to an event with a handler that receives several events in one transaction. Use it for
 * throughput, for example to update a read model with one statement.
 *
 * A batch holds the events that are already waiting; Holdfast never delays an event to fill one.
 * The events of a batch can belong to different tenants, and they share everything that lasts for a
 * transaction: `SET LOCAL`, `now()`, locks, temporary tables and deferred constraints. If the
 * handler throws or returns `fail`, the batch is rolled back and its events run again one at a time, so
 * that only the failing event is retried and dead-lettered. In a sharded service, all events of a
 * batch belong to one bucket.
 *
 * @throws HF_DECLARATION_INVALID if `maxSize` or `concurrency` is out of range, or if the handler is not a plain
 *   function.
 * @example
 * subscribeBatch(orders.placed, async ({ tx, events }) => {
 *   const ids = events.map(({ event }) => event.orderId)
 *   await tx.query('insert into shipments (order_id) select unnest($1::text[])', [ids])
 * })
 */
export function subscribeBatch<
  E extends NamedOperation<Event>,
  C extends EventGroup = EventGroup,
  Tx = HandlerExecutor,
  Key extends ShardKey = never,
  Db = undefined,
>(
  event: E,
  handler: (
    context: BatchContext<C, E, TransactionOf<NoInfer<Db>, Tx>>,
  ) => Promise<void | AttemptEnding> | void | AttemptEnding,
  options?: BatchSubscriptionOptions & ClientOption<Db> & SubscriptionShardKey<C, E, Key>,
): Subscription<C, Tx> & WithShardKey<NoInfer<Key>>
export function subscribeBatch(
  event: NamedOperation<Event>,
  handler: (context: never) => Promise<void | AttemptEnding> | void | AttemptEnding,
  options: BatchSubscriptionOptions & ClientOption<unknown> & Pick<Subscription, 'shardBy'> = {},
): Subscription {
  assertNoSurplus('subscribeBatch', arguments.length, 3)
  const where = `batch subscription to '${event.contract}.${event.name}'`
  assertKnownOptions(
    where,
    options,
    [
      'maxSize',
      'subscriber',
      'db',
      'concurrency',
      'onDeadLetter',
      'retry',
      'transport',
      'objectives',
      'startFrom',
    ],
    ['shardBy'],
  )
  const { maxSize = BATCH_SIZE_MAX } = options
  assertCount(where, 'maxSize', maxSize, BATCH_SIZE_MAX)
  if (typeof handler !== 'function')
    throw invalidDeclaration(
      where,
      'the handler must be a function. To prepare outside the transaction, use subscribe()',
    )
  return {
    event,
    handler: { prepare: undefined, run: handler },
    ...resolveDelivery(where, options),
    ...resolveTopicOptions(where, event, options),
    ...resolveClient(where, options),
    maxBatchSize: maxSize,
    ...(options.shardBy === undefined ? {} : { shardBy: options.shardBy }),
  }
}
