/**
 * Parks events that a consumer failed to handle: stores them in the consumer's own outbox, under
 * the edge on which they arrived, so that they can be retried. The producer has already deleted its
 * copy if the broker acknowledged the event.
 *
 * Failed events therefore use the same table and the same commands, regardless of the transport.
 * The consumer's relay delivers parked rows to the consumer itself.
 *
 * Invariants:
 *   K1. A key is blocked while it has a parked row, unless that row is a skipped dead letter.
 *   K2. Parking is idempotent.
 *   K3. At most PARKED_MAX rows are parked per queue, with or without a key, not counting skipped
 *       dead letters. At that limit the queue stops, and the broker's limit and the producer's
 *       backlog apply backpressure.
 */
import { HoldfastError } from '../../base/errors/index.ts'
import { queryWithRelaySettings } from '../../db/index.ts'
import { decodePrincipal } from '../../execution/auth/index.ts'
import type { ServiceContext } from '../../execution/context/index.ts'
import { findTopicPrincipal } from '../consumer/topic-principal.ts'
import type { Envelope } from '../envelope/envelope.ts'
import { inEventContext } from '../envelope/event-context.ts'
import {
  type OutboxHeaders,
  buildSizeHeader,
  heldParams,
  heldSql,
  type Partition,
  selectPending,
  SERVER_SQL,
  watermarksOf,
} from '../../execution/outbox/index.ts'
import { accountNameOf } from '../../telemetry/index.ts'
import { decideRetry, type RetryDecision } from '../relay/retry-policy.ts'
import { isSkippedSql } from '../dead-letters/dead-letters.ts'

/** The maximum number of parked rows per queue. */
const PARKED_MAX = 10_000

/** The parked messages of one queue. */
export class Parking {
  readonly #serviceContext: ServiceContext
  readonly #queue: Partition
  readonly #nonBlockingTypes: readonly string[]

  /**
   * `skips` lists the event types, such as `orders.placed`, whose dead letters do not block their
   * key.
   */
  constructor(serviceContext: ServiceContext, queue: Partition, skips: readonly string[]) {
    this.#serviceContext = serviceContext
    this.#queue = queue
    this.#nonBlockingTypes = skips
  }

  /**
   * Returns the given keys that are blocked.
   *
   * @throws HF_OUTBOX_FULL (effect none) if the queue has reached its limit of parked rows.
   */
  async findBlockedKeys(keys: readonly string[]): Promise<readonly string[]> {
    const { database } = this.#serviceContext
    const { edge } = this.#queue
    const watermarkOf = watermarksOf(database)
    const isValid = watermarkOf.validator?.()
    const params = [
      [...new Set(keys)],
      this.#nonBlockingTypes,
      ...heldParams([this.#queue], watermarkOf),
    ]
    const statement = { text: SELECT_BLOCKED_KEYS, params, isPlannedOnce: true }
    const [result] = await queryWithRelaySettings(database, [statement])
    // The query determines the row type, and always returns one row.
    const row = result?.rows[0] as BlockedKeys
    const { keys: blocked, parked, server } = row
    // The watermarks of another server have now been discarded.
    if (isValid?.(server) === false) return this.findBlockedKeys(keys)
    if (parked < PARKED_MAX) return blocked
    throw new HoldfastError('HF_OUTBOX_FULL', {
      edge,
      detail: `${parked} events are parked in this partition, the limit is ${PARKED_MAX}`,
      fix: 'Redrive or skip the dead letters of this edge. Run `holdfast dead-letters list` to see them.',
      retryAfterMs: 10_000,
    })
  }

  /**
   * Removes the events that were parked before and are dead letters, or that an operator has skipped
   * since. The lock has the same purpose as in `PARK`.
   */
  async withoutDeadLetters(envelopes: readonly Envelope[]): Promise<readonly Envelope[]> {
    const { rows } = await this.#serviceContext.database.query<{ id: string }>(
      `with dead as (
         select id from hf.outbox
         where edge = $1 and partition = $3 and id = any($2::text[]) and due_at = 'infinity' for key share)
       select id from dead union all
       select id from unnest($2::text[]) as given (id) where ${isSkippedSql('$1::text', 'given.id')}`,
      [this.#queue.edge, envelopes.map(({ id }) => id), this.#queue.partition],
    )
    const dead = new Set(rows.map(({ id }) => id))
    return envelopes.filter(({ id }) => !dead.has(id))
  }

  /** Parks a message. Without a `failure`, the relay makes its first attempt when its key is free. */
  async park(envelope: Envelope, failure: HoldfastError | undefined): Promise<void> {
    const decision = failure && decideRetry(failure, 0, this.#serviceContext.world.random)
    await this.#serviceContext.database.query(PARK, await this.#toParams(envelope, decision))
    if (decision !== undefined)
      inEventContext(envelope.traceparent, this.#queue.edge, () =>
        this.#reportFailure(envelope, decision),
      )
    this.#serviceContext.wake()
  }

  /**
   * Parks the events of tenants that have their own override, and all events with the same keys, in
   * one round trip. They would otherwise wait for the override ahead of other tenants. Returns the rest.
   */
  async parkOverridden(envelopes: readonly Envelope[]): Promise<readonly Envelope[]> {
    const { operatorOverrides: overrides, service, world, database } = this.#serviceContext
    if (overrides === undefined || overrides.isEmpty) return envelopes
    const held = new Set<Envelope>()
    for (const each of envelopes) {
      const target = `${service.name}<${each.event}`
      const found = overrides.find(world.clock.monotonicMs(), [target], await this.#accountOf(each))
      if (found.some(({ stored }) => stored.tenant !== '')) held.add(each)
    }
    if (held.size === 0) return envelopes
    const keys = new Set([...held].map(({ key }) => key))
    const statements = []
    const rest = []
    for (const each of envelopes) {
      if (held.has(each) || (each.key !== '' && keys.has(each.key)))
        statements.push({ text: PARK, params: await this.#toParams(each) })
      else rest.push(each)
    }
    await database.queryAll(statements)
    this.#serviceContext.wake()
    return rest
  }

  async #accountOf(envelope: Envelope): Promise<string | undefined> {
    const subscription = this.#serviceContext.service.subscriptions.find(
      (each) => `${each.event.contract}.${each.event.name}` === envelope.event,
    )
    return accountNameOf(
      subscription?.principal === undefined
        ? decodePrincipal(envelope.principal ?? '')
        : await findTopicPrincipal(this.#serviceContext, subscription, envelope),
    )
  }

  async #toParams(envelope: Envelope, decision?: RetryDecision): Promise<unknown[]> {
    const { edge, partition } = this.#queue
    const { id, key, payload, event, time, traceparent, ageFrom, hlc, version } = envelope
    const payloadJson = JSON.stringify(payload)
    const account = await this.#accountOf(envelope)
    const headers: OutboxHeaders = {
      event,
      time,
      traceparent,
      ...(ageFrom === undefined ? {} : { since: ageFrom }),
      ...(hlc === undefined ? {} : { hlc }),
      ...(envelope.principal === undefined ? {} : { principal: envelope.principal }),
      ...(typeof account === 'string' ? { account } : {}),
      ...(version === undefined ? {} : { version }),
      ...(envelope.streamPosition === undefined ? {} : { streamPosition: envelope.streamPosition }),
      ...buildSizeHeader(payloadJson),
    }
    return [
      edge,
      partition,
      id,
      key,
      payloadJson,
      JSON.stringify(headers),
      decision === undefined || decision.kind === 'unreachable' ? 0 : decision.attempts,
      decision?.error ?? null,
      decision?.kind === 'retry' ? decision.delayMs : null,
    ]
  }

  #reportFailure({ id, key, event }: Envelope, decision: RetryDecision): void {
    this.#serviceContext.onTelemetry({
      type: 'event.delivery_failed',
      service: this.#serviceContext.service.name,
      edge: this.#queue.edge,
      event,
      id,
      key,
      attempts: 'attempts' in decision ? decision.attempts : 0,
      retryInMs: decision.kind === 'retry' ? decision.delayMs : undefined,
      error: decision.error,
    })
  }
}

interface BlockedKeys {
  readonly keys: readonly string[]
  readonly parked: number
  readonly server: string
}

const SELECT_BLOCKED_KEYS = `
  select
    coalesce(array_agg(distinct key) filter (where key <> '' and key = any($1::text[])), '{}') as keys,
    count(*)::int as parked, ${SERVER_SQL} as server
  from (
    select key from ${heldSql(3)}, lateral (${selectPending('key, due_at, headers')}) as pending
    where due_at is distinct from 'infinity' or headers ->> 'event' <> all($2::text[])
    limit ${PARKED_MAX}) as parked`

/**
 * If the event is already parked, locking its row makes this commit wait until that row is
 * replicated (I4 in `execution/inbox.ts`).
 */
const PARK = `
  insert into hf.outbox (edge, partition, id, key, payload, headers, attempts, last_error, due_at)
  select $1, $2, $3, $4, $5::jsonb, $6::jsonb, $7, $8,
    case when $8::text is null then null when $9::float8 is null then 'infinity'
      else clock_timestamp() + $9 * interval '1 millisecond' end
  where not exists (select 1 from hf.outbox where edge = $1 and partition = $2 and id = $3 for key share)`
