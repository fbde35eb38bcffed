/**
 * Emits the events of contracts that no service implements, into the tables that an application shares with its
 * workers (ADR 0127).
 *
 * The emitting process need not know the subscribers, because the insert reads the active subscriptions
 * (every-active-subscription-gets-rows in `writer.ts`).
 *
 * Invariant: an event gets at least one row, or the emit throws. The check and the insert see the same subscriptions,
 * because reading them blocks every change until the transaction ends (active-subscriptions-miss-no-event in
 * `subscriptions.ts`).
 */
import { HoldfastError } from '../../base/errors/error.ts'
import type { Executor } from '../../db/connection.ts'
import type { Event, EventGroup, NamedOperation } from '../../model/event.ts'
import { describeUnknownOption } from '../../model/options.ts'
import type { EventOptions } from '../../model/handler.ts'
import { producerOf } from '../../model/event-edge.ts'
import { unstorable } from '../../model/serialization/encoder.ts'
import { type Actor, currentActor } from '../../telemetry/context.ts'
import type { PendingEvent } from '../../runtime/pending-event.ts'
import { noteStarted } from '../../transaction/erased-responses.ts'
import { BacklogGauge } from './backlog.ts'
import { createEmitter } from './emit-buffer.ts'
import { type OutboxWrite, writeEvents, type WriterContext } from './writer.ts'

/** An event whose payload has been captured. */
export interface CapturedEvent {
  readonly event: NamedOperation<Event>
  /** The size of its payload as JSON. */
  readonly bytes: number
  resolve(): Promise<readonly PendingEvent[]>
}

const TENANT_LENGTH_MAX = 255

/** Captures the payload of an event. @throws HF_EVENT_INVALID (effect none) */
export function captureEvent(
  event: NamedOperation<Event>,
  payload: unknown,
  options: EventOptions = {},
  actor: Actor | undefined = currentActor(),
): CapturedEvent {
  const problem = findProblem(event, options, actor)
  if (problem !== undefined)
    throw new HoldfastError('HF_EVENT_INVALID', { detail: `emit: ${problem}` })
  const { delay, tenant = actor?.tenant } = options
  const emitter = createEmitter(contractOf(event.contract, [event]))
  emitter.emit[event.name]?.(payload, delay === undefined ? undefined : { delay })
  noteStarted(tenant)
  const owner = tenant === undefined ? {} : { tenant, account: tenant }
  const resolve = async (): Promise<readonly PendingEvent[]> =>
    (await emitter.collect()).map((each) => ({ ...each, ...owner, contract: event.contract }))
  return { event, bytes: emitter.bytes(), resolve }
}

function findProblem(
  event: NamedOperation<Event>,
  options: EventOptions,
  actor: Actor | undefined,
): string | undefined {
  if (event?.kind !== 'event' || event.contract === undefined || event.topic !== undefined)
    return 'the first argument must be a declared event, such as `orders.placed`'
  const { tenant } = options
  if (tenant !== undefined) {
    if (typeof tenant !== 'string' || tenant === '' || tenant.length > TENANT_LENGTH_MAX)
      return `\`tenant\` must be a string of 1 to ${TENANT_LENGTH_MAX} characters`
    if (actor?.id !== undefined && actor.tenant !== tenant)
      return '`tenant` is not the tenant of the principal for whom this code runs. Remove the option'
    const problem = unstorable(tenant)
    if (problem !== undefined) return `\`tenant\` ${problem}`
  }
  return describeUnknownOption(options, ['delay', 'tenant'])
}

/** What is known about the events of one contract. */
interface ContractState {
  readonly context: WriterContext
  readonly gauge: BacklogGauge
}

/** The outbox of one process on one database. It caches the size of the backlogs. */
export class ApplicationOutbox {
  readonly #context: Omit<WriterContext, 'database'>
  readonly #byContract = new Map<string, ContractState>()

  constructor(context: Omit<WriterContext, 'database'>) {
    this.#context = context
  }

  /**
   * Writes the events with one statement for each contract.
   *
   * @throws HF_EVENT_NO_SUBSCRIPTION, HF_EVENT_INVALID, HF_OUTBOX_FULL (effect none)
   */
  async write(executor: Executor, all: readonly CapturedEvent[]): Promise<readonly OutboxWrite[]> {
    const writes: OutboxWrite[] = []
    for (const [name, captured] of Map.groupBy(all, ({ event }) => event.contract)) {
      const pending = (await Promise.all(captured.map((each) => each.resolve()))).flat()
      const events = [...new Set(captured.map(({ event }) => event))]
      for (const event of events) await this.#assertSubscribed(executor, event)
      const { context, gauge } = this.#stateOf(name, events)
      await gauge.measureInTransaction(executor)
      writes.push(await writeEvents(context, executor, pending))
    }
    return writes
  }

  async #assertSubscribed(executor: Executor, event: NamedOperation<Event>): Promise<void> {
    const isDeclared = this.#context.work.eventEdges.some(
      (edge) => producerOf(edge) === event.contract && edge.events.includes(event.name),
    )
    const type = `${event.contract}.${event.name}`
    if (isDeclared || (await executor.query(IS_SUBSCRIBED, [type])).rows.length > 0) return
    throw new HoldfastError('HF_EVENT_NO_SUBSCRIPTION', {
      detail: `no worker has subscribed to ${type} on this database, so the event would be lost`,
      fix:
        'Start a worker that lists a subscription to it first, ' +
        'or pass the subscriptions to `connect({ subscriptions })`. If nothing needs the event, do not emit it.',
    })
  }

  #stateOf(name: string, events: readonly NamedOperation<Event>[]): ContractState {
    const known = this.#byContract.get(name)
    const operations = known?.context.work.events['~contract'].operations ?? {}
    if (known !== undefined && events.every((each) => operations[each.name] === each)) return known
    const { work, world, onTelemetry } = this.#context
    const earlier = Object.values(operations).filter((each) => each.kind === 'event')
    const contract = contractOf(name, [...earlier, ...events])
    // The backlogs are cached by the identity of this object.
    const database = {}
    const edges = work.eventEdges.filter((edge) => producerOf(edge) === name)
    const state: ContractState = {
      context: {
        ...this.#context,
        work: { ...work, name, events: contract },
        database,
        onTelemetry: (event) => onTelemetry({ ...event, service: work.name }),
      },
      gauge: new BacklogGauge({ database, clock: world.clock }, edges, contract),
    }
    this.#byContract.set(name, state)
    return state
  }
}

/** An event does not refer to its contract, so this builds the part that is known. */
function contractOf(name: string, events: readonly NamedOperation<Event>[]): EventGroup {
  const operations = Object.fromEntries(events.map((each) => [each.name, each]))
  return { '~contract': { name, operations } }
}

/** Finds a subscription to the event type $1. Only the handlers of a sharded service may write to its outbox. */
const IS_SUBSCRIBED = `
  select 1 as found
  from hf.active_subscription
  where event = $1
    and not hf.is_shard()
  limit 1`
