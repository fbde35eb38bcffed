/**
 * Buffers the events that a handler emits until its transaction writes them to the outbox.
 */
import { durationMs } from '../time/index.ts'
import { assert, HoldfastError } from '../errors/index.ts'
import {
  type Contract,
  describeIssues,
  describeUnknownOption,
  type EmitOptions,
  type Event,
  type NamedOperation,
} from '../model/index.ts'
import { currentContext, type Trace } from '../telemetry/index.ts'
import { encodePrincipal } from '../auth/index.ts'
import { unstorable, jsonOf, type Serialization, serialize } from '../serialization/index.ts'

/** A validated event that has not been written to the outbox yet. */
export interface PendingEvent {
  /** The name of the event in its contract. */
  readonly event: string
  /** The ordering key, or an empty string if the event declares none. */
  readonly key: string
  /** JSON data that was captured when the event was emitted. */
  readonly payload: unknown
  /** When to deliver the event. If absent, it is delivered immediately. */
  readonly due?: DeliveryTime | undefined
  /**
   * The trace of the operation that emitted the event. Defaults to the trace that is current when
   * the row is written.
   */
  readonly trace?: Trace | undefined
  /** The encoded principal of the operation that emitted the event, if it has one. */
  readonly principal?: string
}

/**
 * The time of a delayed delivery: milliseconds after the row is written, or milliseconds since the
 * Unix epoch.
 */
export type DeliveryTime = { readonly afterMs: number } | { readonly atMs: number }

/** The `emit` object of one handler invocation, together with its buffer. */
export interface Emitter {
  /**
   * One function for each event of the contract, such as `emit.placed(order)`. The payload is
   * captured immediately.
   *
   * @throws HF_EVENT_INVALID (effect none) if the payload cannot be serialized or fails a
   *   synchronous schema.
   */
  readonly emit: Readonly<Record<string, (payload: unknown, options?: EmitOptions) => void>>
  /**
   * Closes the emitter and returns the validated events with their ordering keys, in the order of
   * emission.
   *
   * @throws HF_EVENT_INVALID (effect none) if a payload fails an asynchronous schema.
   */
  collect(): Promise<readonly PendingEvent[]>
}

/**
 * The maximum number of events per transaction. Larger workloads are batch jobs that need their own
 * table.
 */
const EVENTS_PER_TRANSACTION_MAX = 1_000

/**
 * Creates the emitter for one handler invocation. Calling `emit` after `collect` is a bug and
 * throws.
 */
export function createEmitter(contract: Contract): Emitter {
  const { name: service, operations } = contract['~contract']
  const emitted: (() => PendingEvent | Promise<PendingEvent>)[] = []
  let isOpen = true
  const events = Object.values(operations).filter((each) => each.kind === 'event')
  const emit = Object.fromEntries(
    events.map((event) => [
      event.name,
      (payload: unknown, options?: EmitOptions): void => {
        assert(isOpen, `${service}.${event.name} must be emitted before its handler returns`)
        if (emitted.length >= EVENTS_PER_TRANSACTION_MAX) {
          throw new HoldfastError('HF_EVENT_INVALID', {
            detail: `one transaction emitted more than ${EVENTS_PER_TRANSACTION_MAX} events`,
          })
        }
        const due = options && parseDeliveryTime(options)
        const result = serialize(event.payload, payload, 'event')
        if (result instanceof Promise) {
          // The result is checked in `collect`, so that no rejection is left unhandled if the
          // handler throws first.
          emitted.push(async () => createPendingEvent(event, await result, due))
        } else {
          const pendingEvent = createPendingEvent(event, result, due)
          emitted.push(() => pendingEvent)
        }
      },
    ]),
  )
  const collect = async (): Promise<readonly PendingEvent[]> => {
    isOpen = false
    const { trace, principal } = currentContext() ?? {}
    const origin =
      principal === undefined ? { trace } : { trace, principal: encodePrincipal(principal) }
    return Promise.all(
      emitted.map(async (pendingEvent) => ({ ...(await pendingEvent()), ...origin })),
    )
  }
  return { emit, collect }
}

function parseDeliveryTime(options: EmitOptions): DeliveryTime {
  const problem = describeUnknownOption(options, ['delay', 'at'])
  if (problem !== undefined)
    throw new HoldfastError('HF_EVENT_INVALID', { detail: `emit: ${problem}` })
  if ('delay' in options) return { afterMs: durationMs(options.delay) }
  const atMs = options.at.getTime()
  if (Number.isFinite(atMs)) return { atMs }
  throw new HoldfastError('HF_EVENT_INVALID', { detail: '`at` is not a valid date' })
}

/**
 * An event with text that PostgreSQL cannot store. Such text usually comes from a client, so a
 * command reports it as a bad request rather than as a failure of its handler.
 */
export class UnstorableEventError extends HoldfastError {}

function createPendingEvent(
  event: NamedOperation<Event>,
  result: Serialization,
  due: DeliveryTime | undefined,
): PendingEvent {
  const name = `${event.contract}.${event.name}`
  if (result.issues !== undefined) {
    const errorOptions = {
      detail: `${name}: ${describeIssues(result.issues)}`,
      cause: result.cause,
    }
    if (result.isUnstorable === true)
      throw new UnstorableEventError('HF_EVENT_INVALID', errorOptions)
    throw new HoldfastError('HF_EVENT_INVALID', errorOptions)
  }
  // The cast is safe because `orderingKey` was declared for this schema's output. Its result is
  // checked below.
  const key: unknown =
    event.orderingKey === undefined ? '' : event.orderingKey(result.parsed as never)
  if (typeof key !== 'string') {
    const detail = `${name}: the ordering key has the type ${typeof key}. Return a string from \`orderingKey\``
    throw new HoldfastError('HF_EVENT_INVALID', { detail })
  }
  const problem = unstorable(key)
  if (problem !== undefined)
    throw new UnstorableEventError('HF_EVENT_INVALID', {
      detail: `${name}: the ordering key ${problem}`,
    })
  return { event: event.name, key, payload: jsonOf(result), due }
}
