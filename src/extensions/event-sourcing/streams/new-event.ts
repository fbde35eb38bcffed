/**
 * Validates an event that is about to be stored in a stream.
 */
import { HoldfastError } from '../../../core/base/errors/error.ts'
import { prepareEvent } from '../../../core/events/outbox/emit-buffer.ts'
import type { PendingEvent } from '../../../core/runtime/pending-event.ts'
import { invalidUse } from './arguments.ts'
import type { StreamKey } from './stored-event.ts'

/** The run-time form of `NewEvent`. */
export interface UncheckedEvent {
  readonly type: string
  readonly data: unknown
}

/** An event that matches its schema and its stream. */
export interface CheckedEvent extends PendingEvent {
  readonly payloadVersion: number
}

/**
 * Captures the payload before it returns, and validates it.
 *
 * @throws HF_STREAM_INVALID, HF_EVENT_INVALID (effect none)
 */
export async function checkEvent(
  { stream, id }: StreamKey,
  event: UncheckedEvent | undefined,
): Promise<CheckedEvent> {
  const declared = stream.events.find(({ name }) => name === event?.type)
  if (declared === undefined) {
    const types = stream.events.map(({ name }) => name).join(', ')
    throw invalidUse(stream, `an event must be { type, data } with one of the types ${types}`)
  }
  const pending = await prepareEvent(declared, event?.data)
  if (pending.key === id) return { ...pending, payloadVersion: declared.version }
  throw new HoldfastError('HF_EVENT_INVALID', {
    detail: `${declared.contract}.${declared.name}: its ordering key is not the ID of the stream '${stream.name}' that it is stored in`,
  })
}
