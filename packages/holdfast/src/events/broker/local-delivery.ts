/**
 * Delivers events to the service's own inbox in process. Messages from a broker, and events that a
 * service sends to itself, go through the same handler as HTTP deliveries.
 */
import { assert } from '../../base/errors/index.ts'
import type { WireHandler, WireResponse } from '../../base/world/index.ts'
import { header, EVENTS_PATH } from '../../rpc/index.ts'
import { HOLDS_QUEUE_HEADER } from '../envelope/envelope.ts'

/** One or more encoded CloudEvents and their media type. */
export interface EncodedEvents {
  readonly type: string
  readonly body: Uint8Array
  /** The name of the producing service. */
  readonly source: string
  readonly timeoutMs: number
  readonly traceparent?: string | undefined
  /** True if other messages wait in a broker's queue until this delivery has ended. */
  readonly holdsQueue?: boolean
}

/** Calls the service's inbox handler, which becomes available when its server starts. */
export class LocalDelivery {
  #handle: WireHandler | undefined

  /** Sets the inbox handler. */
  open(handle: WireHandler): void {
    this.#handle = handle
  }

  /** Delivers the events and returns the response that an HTTP delivery would have received. */
  async deliver({
    type,
    body,
    source,
    timeoutMs,
    traceparent,
    holdsQueue = false,
  }: EncodedEvents): Promise<WireResponse> {
    assert(this.#handle !== undefined, 'the inbox must be opened before events are delivered')
    return this.#handle({
      method: 'POST',
      path: EVENTS_PATH,
      // The source is this service, or the only service that the broker lets write to the queue.
      caller: source,
      headers: {
        [header.contentType]: type,
        [header.deadline]: String(timeoutMs),
        [header.caller]: source,
        ...(traceparent === undefined ? {} : { [header.traceparent]: traceparent }),
        ...(holdsQueue ? { [HOLDS_QUEUE_HEADER]: 'true' } : {}),
      },
      readBody: () => body,
      signal: new AbortController().signal,
    })
  }
}

/** Returns true if the response confirms that the effect is committed. */
export function isAcknowledged({ status }: WireResponse): boolean {
  return status >= 200 && status <= 299
}
