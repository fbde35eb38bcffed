/**
 * Passes the events that arrive from a broker to the service's inbox. It is their sender, as the relay is
 * without a broker: each gets one attempt in order, and then waits on the work queue in this service's database.
 *
 * Invariants:
 *   delivered-means-committed-or-waiting: `deliver` resolves to true only when each event has been committed or is
 *     waiting.
 *   crash-suspects-are-queued: A message that may have been in flight at a crash goes to the queue, which counts
 *     crashes.
 *   full-backlog-stays-in-broker: No event is added once `backlog.maxEvents` of the edge are waiting. The broker then
 *     keeps it.
 *   queue-determines-the-producer: The queue determines the producer. A message with an event of another edge or
 *     producer is forged, and is discarded.
 */
import { assert } from '../../core/base/errors/assert.ts'
import { HoldfastError } from '../../core/base/errors/error.ts'
import { Deadline } from '../../core/base/time/deadline.ts'
import { parseDateMs } from '../../core/base/world/timestamp.ts'
import { decodePrincipal } from '../../core/runtime/principal.ts'
import type { ServiceContext } from '../../services/context/service-context.ts'
import { buildSizeHeader } from '../../core/events/outbox/writer.ts'
import { countWaiting, enqueueReceived, findWaiting } from '../../core/events/outbox/waiting.ts'
import type { StoredEvent } from '../../core/events/outbox/stored-event.ts'
import { DELIVERY_MS_MAX } from '../../core/model/limits.ts'
import { accountNameOf } from '../../core/telemetry/context.ts'
import { reportError } from '../../core/telemetry/report-error.ts'
import { findTopicPrincipal } from './topic-principal.ts'
import { EdgeSender } from '../../core/events/delivery/edge-sender.ts'
import { EventQueue } from '../../core/events/delivery/event-queue.ts'
import { attemptInOrder } from '../../core/events/delivery/first-attempt.ts'
import {
  BATCH_MEDIA_TYPE,
  type Envelope,
  readEnvelope,
  readEnvelopes,
} from '../../core/events/envelope/envelope.ts'
import { BATCH_WAIT } from '../../core/events/envelope/results.ts'
import type { Broker } from '../../core/events/transport/broker.ts'
import type { Arrival, Deliver } from './queues.ts'
import { encryptPayload } from '../../core/encryption/events.ts'

/** An event from a broker. */
export interface ReceivedEvent extends StoredEvent {
  readonly envelope: Envelope
}

/** The receiving side of one service. */
export class BrokerReader {
  readonly #queue: EventQueue
  readonly #context: ServiceContext
  readonly #senders: ReadonlyMap<string, EdgeSender>
  /** For each edge, how many events may be added before they are counted again. */
  readonly #room = new Map<string, number>()

  /** `inbox` delivers to this service. */
  constructor(context: ServiceContext, inbox: Broker) {
    const { service, system } = context
    const senders = system.eventEdges
      .filter(({ source, target }) => target === service.name && source !== target)
      .map((edge) => new EdgeSender(context, inbox, edge))
    this.#context = context
    this.#senders = new Map(senders.map((each) => [each.edge.name, each]))
    this.#queue = new EventQueue(context, senders)
  }

  /** Starts delivering the waiting events. */
  start(): void {
    if (this.#senders.size > 0) this.#queue.start()
  }

  /** Resolves when the waiting events in flight have ended. */
  stop(): Promise<void> {
    return this.#queue.stop()
  }

  readonly deliver: Deliver = async (
    edge,
    { messages, mayHaveCrashed, isOneAtATime, precondition },
  ) => {
    const { database, world } = this.#context
    const sender = this.#senders.get(edge)
    assert(sender !== undefined, `${edge} must be an incoming edge`)
    const events = messages.flatMap((each) =>
      decodeMessage(edge, each, world.clock.wallMs(), (error) =>
        reportError(this.#context, 'broker consumer', error),
      ),
    )
    if (events.length === 0) return true
    const blocked = await findWaiting(database, edge, events, precondition)
    if (blocked === undefined) return false
    const isLate = this.#queue.findLate(edge)
    const slowTypes = this.#queue.findSlowTypes(edge)
    // Such a broker's backlog would otherwise be handled by one request per partition.
    const takesTurn = (event: ReceivedEvent): boolean =>
      (isOneAtATime || event.headers.account !== undefined) && isLate(event)
    const attempt = await attemptInOrder(sender, events, {
      clock: world.clock,
      mustWait: (event) =>
        mayHaveCrashed ||
        blocked.has(event) ||
        takesTurn(event) ||
        slowTypes.has(event.headers.event),
      shouldContinue: () => true,
    })
    const done = new Set(attempt.done)
    const waiting = events.filter((each) => !done.has(each))
    if (waiting.length === 0) return true
    await this.#reserve(sender, waiting.length)
    const stored = await withAccounts(this.#context, waiting, mayHaveCrashed)
    await enqueueReceived(database, edge, stored, attempt.endings)
    this.#queue.announce(edge)
    return true
  }

  /** Each instance uses a tenth of the room between two counts, so counting gets rarer as the limit gets higher. */
  async #reserve({ edge: { name: edge, source } }: EdgeSender, count: number): Promise<void> {
    const { database, service } = this.#context
    let room = this.#room.get(edge) ?? 0
    if (room <= 0) {
      const events = service.subscriptions.filter(({ event }) => event.contract === source)
      const max = Math.max(...events.map(({ event }) => event.backlog.eventsMax))
      room = (max - (await countWaiting(database, edge, max))) / 10
      if (room <= 0)
        throw new HoldfastError('HF_OUTBOX_FULL', {
          edge,
          detail: `${max} events are waiting, which is the limit, so the others stay in the broker`,
          fix: 'Run `holdfast dead-letters list` to see what they wait for.',
          retryAfterMs: 10_000,
        })
    }
    this.#room.set(edge, room - count)
  }
}

/** Decodes the events in a message. An invalid message is reported and treated as empty. */
export function decodeMessage(
  edge: string,
  { type, body }: Arrival['messages'][number],
  wallMs: number,
  onError: (error: unknown) => void,
): readonly ReceivedEvent[] {
  try {
    const envelopes = type === BATCH_MEDIA_TYPE ? readEnvelopes(body) : [readEnvelope(body)]
    assertBelongTo(edge, envelopes)
    return envelopes.map((each) => toReceivedEvent(each, wallMs))
  } catch (error) {
    onError(error)
    return []
  }
}

function toReceivedEvent(envelope: Envelope, wallMs: number): ReceivedEvent {
  const { id, key, payload, ageFrom, edge: _, ...attributes } = envelope
  const json = JSON.stringify(payload)
  const account = accountNameOf(
    attributes.principal === undefined ? undefined : decodePrincipal(attributes.principal),
  )
  const size = buildSizeHeader(json)
  const headers = {
    ...attributes,
    ...(ageFrom === undefined ? {} : { since: ageFrom }),
    ...(typeof account === 'string' ? { account } : {}),
    ...size,
  }
  const ageMs = Math.max(0, wallMs - (parseDateMs(envelope.time) ?? wallMs))
  return {
    envelope,
    id,
    key,
    payload,
    headers,
    bytes: size.bytes ?? Buffer.byteLength(json),
    ageMs,
  }
}

/**
 * Returns the events as they are stored. The application's code derives the account of a topic's message.
 * It does not run if it may have crashed the process (crash-suspects-are-queued), and a message goes without an account
 * if it is slow.
 */
async function withAccounts(
  context: ServiceContext,
  events: readonly ReceivedEvent[],
  mayHaveCrashed: boolean,
): Promise<readonly StoredEvent[]> {
  const { clock } = context.world
  const end = Deadline.in(clock, mayHaveCrashed ? 0 : DELIVERY_MS_MAX)
  const stored: StoredEvent[] = []
  for (const { envelope, ...event } of events) {
    const deadline = Deadline.in(clock, Math.min(BATCH_WAIT.ms, end.remainingMs()))
    const account = accountNameOf(
      await findTopicPrincipal({ serviceContext: context, deadline }, envelope),
    )
    const own = encryptReceived(context, event)
    stored.push(account === undefined ? own : { ...own, headers: { ...own.headers, account } })
  }
  return stored
}

/** The message of a topic, or of a producer without keys, arrives unencrypted, and may have to wait in the database. */
function encryptReceived({ keyring }: ServiceContext, event: StoredEvent): StoredEvent {
  const { id, headers } = event
  const encrypted =
    keyring && encryptPayload(keyring, { ...headers, id }, JSON.stringify(event.payload ?? null))
  if (encrypted === undefined) return event
  const { payload, version } = encrypted
  const json = JSON.stringify(payload)
  return {
    ...event,
    payload,
    bytes: json.length,
    headers: { ...headers, ...buildSizeHeader(json), version },
  }
}

/**
 * @throws HF_CALLER_DENIED (effect none) if an event does not belong in the edge's queue
 * (queue-determines-the-producer).
 */
function assertBelongTo(edge: string, envelopes: readonly Envelope[]): void {
  const eventPrefix = `${edge.slice(0, edge.indexOf('>'))}.`
  const forged = envelopes.find((each) => each.edge !== edge || !each.event.startsWith(eventPrefix))
  if (forged === undefined) return
  throw new HoldfastError('HF_CALLER_DENIED', {
    edge,
    detail: `a message in the queue of ${edge} was discarded, because it claims to be ${forged.event} over ${forged.edge}`,
    fix: "Find out who published it, and check the broker's permissions.",
  })
}
