/**
 * The events that a transaction holds in memory until it writes them. Their number and their size are bounded.
 */
import { HoldfastError } from '../../base/errors/error.ts'

/** The most that one transaction can emit. Larger workloads are batch jobs that need their own table. */
const TRANSACTION = { eventsMax: 1_000, bytesMax: 16_777_216 }

/** A list of events, each of which has the bytes of its payload as JSON. */
export class EventList<Event extends { readonly bytes: number }> {
  readonly #events: Event[] = []
  #bytes = 0

  get events(): readonly Event[] {
    return this.#events
  }

  get bytes(): number {
    return this.#bytes
  }

  /** Adds all of these events, or none of them. @throws HF_EVENT_INVALID (effect none) */
  addAll(events: readonly Event[]): void {
    const bytes = events.reduce((sum, each) => sum + each.bytes, this.#bytes)
    if (this.#events.length + events.length > TRANSACTION.eventsMax)
      throw exceeded(`${TRANSACTION.eventsMax} events`)
    if (bytes > TRANSACTION.bytesMax) throw exceeded(`${TRANSACTION.bytesMax} bytes of payloads`)
    this.#events.push(...events)
    this.#bytes = bytes
  }

  /** Returns a function that removes all later events. */
  mark(): () => void {
    const { length } = this.#events
    return () => {
      for (const { bytes } of this.#events.splice(length)) this.#bytes -= bytes
    }
  }
}

function exceeded(limit: string): HoldfastError {
  return new HoldfastError('HF_EVENT_INVALID', {
    detail: `one transaction emitted more than ${limit}`,
    fix: 'Split the work into several transactions.',
  })
}
