/**
 * Buffers the events that a handler emits until its transaction writes them to the outbox.
 */
import { toDueTime } from '../../base/time/delay.ts'
import { assert } from '../../base/errors/assert.ts'
import { HoldfastError } from '../../base/errors/error.ts'
import type { Event, EventGroup, NamedOperation } from '../../model/event.ts'
import { describeIssues } from '../../model/schema.ts'
import { describeUnknownOption } from '../../model/options.ts'
import type { EmitOptions } from '../../model/handler.ts'
import { accountNameOf, currentContext } from '../../telemetry/context.ts'
import { currentOrigins } from '../../runtime/origins.ts'
import { encodePrincipal } from '../../runtime/principal.ts'
import { unstorable } from '../../model/serialization/encoder.ts'
import {
  jsonOf,
  measureBytes,
  type Serialization,
  serializeWork,
} from '../../model/serialization/serialize.ts'
import type { BufferedEvent, DeliveryTime, PendingEvent } from '../../runtime/pending-event.ts'
import type { EmitFunction } from '../../runtime/outbox.ts'
import type { Work } from '../../runtime/work.ts'
import { EventList } from './event-list.ts'

/** The `emit` object of one handler invocation, together with its buffer. */
export interface Emitter {
  /**
   * One function for each event of the contract, such as `emit.placed(order)`. The payload is
   * captured immediately.
   *
   * @throws HF_EVENT_INVALID (effect none) if the payload cannot be serialized or fails a
   *   synchronous schema.
   */
  readonly emit: Readonly<Record<string, EmitFunction>>
  /**
   * Adds all of these validated events, or none of them.
   *
   * @throws HF_EVENT_INVALID (effect none) if the transaction would have too many events or bytes.
   */
  addAll(events: readonly BufferedEvent[]): void
  /** Returns the size of the payloads so far. */
  bytes(): number
  /** Returns a function that undoes all later emissions. */
  mark(): () => void
  /**
   * Closes the emitter and returns the validated events with their ordering keys, in the order of
   * emission.
   *
   * @throws HF_EVENT_INVALID (effect none) if a payload fails an asynchronous schema.
   */
  collect(): Promise<readonly PendingEvent[]>
}

/** Creates the emitter for one handler invocation. Calling `emit` after `collect` is a bug and throws. */
export function createEmitter(
  contract: EventGroup,
  assertMayEmit?: Work['assertMayEmit'],
): Emitter {
  const { name: service, operations } = contract['~contract']
  const emitted = new EventList<BufferedEvent>()
  let isOpen = true
  const addAll = (events: readonly BufferedEvent[]): void => emitted.addAll(events)
  const append = (event: NamedOperation<Event>, payload: unknown, options?: EmitOptions): void => {
    assert(isOpen, `${service}.${event.name} must be emitted before its handler returns`)
    assertMayEmit?.(event)
    addAll([bufferEvent(event, payload, options && parseDeliveryTime(options))])
  }
  const emit: Record<string, EmitFunction> = {}
  for (const event of Object.values(operations)) {
    if (event.kind === 'event')
      emit[event.name] = (payload, options) => append(event, payload, options)
  }
  const collect = async (): Promise<readonly PendingEvent[]> => {
    isOpen = false
    if (emitted.events.length === 0) return []
    const { trace, principal } = currentContext() ?? {}
    const origins = currentOrigins()
    const origin =
      principal === undefined
        ? { trace, origins }
        : {
            trace,
            origins,
            principal: encodePrincipal(principal),
            account: accountNameOf(principal),
          }
    const events = emitted.events.map(async ({ resolve }) => ({ ...(await resolve()), ...origin }))
    return Promise.all(events)
  }
  return { emit, addAll, bytes: () => emitted.bytes, mark: () => emitted.mark(), collect }
}

/**
 * Captures and validates a payload, and computes its ordering key.
 *
 * @throws HF_EVENT_INVALID (effect none)
 */
export function prepareEvent(
  event: NamedOperation<Event>,
  payload: unknown,
): PendingEvent | Promise<PendingEvent> {
  return bufferEvent(event, payload, undefined).resolve()
}

function bufferEvent(
  event: NamedOperation<Event>,
  payload: unknown,
  due: DeliveryTime | undefined,
): BufferedEvent {
  const result = serializeWork(event.payload, payload, 'event')
  // The result is checked in `collect`, so that no rejection is left unhandled if the handler
  // throws first.
  if (result instanceof Promise)
    return {
      bytes: measureBytes(event.payload, payload, 'event'),
      resolve: async () => createPendingEvent(event, await result, due),
    }
  const pendingEvent = createPendingEvent(event, result, due)
  const bytes = result.issues === undefined ? Buffer.byteLength(result.text ?? '') : 0
  return { bytes, resolve: () => pendingEvent }
}

function parseDeliveryTime(options: EmitOptions): DeliveryTime {
  const problem =
    describeUnknownOption(options, ['delay']) ??
    ('delay' in options ? undefined : 'the options must have a `delay`')
  if (problem !== undefined)
    throw new HoldfastError('HF_EVENT_INVALID', { detail: `emit: ${problem}` })
  const { inMs, atMs } = toDueTime(
    options.delay,
    (detail) => new HoldfastError('HF_EVENT_INVALID', { detail: `emit: ${detail}` }),
  )
  return atMs === undefined ? { afterMs: inMs } : { atMs }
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
      fix:
        result.isTooLarge === true
          ? 'Store the large data elsewhere and emit a reference to it.'
          : 'Emit a payload that matches its schema.',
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
