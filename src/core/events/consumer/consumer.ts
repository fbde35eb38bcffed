/**
 * The consumer's end of an event edge: reads a request with one or more events of one edge, and answers for each event.
 *
 * `invocations.ts` plans the calls of the handlers. Each waits in `subscription-slots.ts`, and commits in `consume.ts`.
 *
 * Invariants:
 *   consumer-responds-by-the-deadline: The consumer responds at the sender's deadline even if work is still pending.
 *     Otherwise, hung deliveries would eventually occupy all of the service's concurrency slots. A sender can ask for
 *     an earlier response. Running handlers then continue until the deadline.
 *   whole-delivery-is-authorized-first: No event of a delivery is processed unless the caller may deliver all of them.
 */
import { HoldfastError } from '../../base/errors/error.ts'
import { Deadline } from '../../base/time/deadline.ts'
import type { IncomingRequest, WireResponse } from '../../base/world/network.ts'
import { uuid } from '../../base/world/random.ts'
import { EVENTS_PATH, header, readDeadlineMs } from '../../http/headers.ts'
import type { Calls } from '../../runtime/calls.ts'
import type { Runtime } from '../../runtime/runtime.ts'
import { childTrace, parseTraceparent } from '../../telemetry/trace-context.ts'
import { isBinaryMode } from '../envelope/binary-mode.ts'
import {
  EVENT_MEDIA_TYPE,
  BATCH_MEDIA_TYPE,
  type Envelope,
  readBinary,
  readEnvelope,
  readEnvelopes,
} from '../envelope/envelope.ts'
import { INSTANCE_HEADER, readWaitMs } from '../envelope/results.ts'
import { deduplicate } from './deduplicate.ts'
import { awaitUntilDeadline, type DeliveryContext, type Instance } from './delivery-context.ts'
import { DeliveryResults, rejectDelivery } from './delivery-results.ts'
import { handleAll } from './invocations.ts'
import type { TopicReader } from './topic-reader.ts'

/** Larger data should be stored elsewhere, with a reference in the event. */
const BODY_BYTES_MAX = 1_048_576

/** What the receiver of a delivery decides. */
export interface ReceiveOptions {
  /** Throws unless the sender may deliver all of these events. @defaultValue it may */
  readonly assertMayDeliver?: (request: IncomingRequest, sent: readonly Envelope[]) => void
  /** Receives work that outlasts the response. */
  readonly onUnfinished?: (work: Promise<void>) => void
  /** @defaultValue there are no topics */
  readonly topics?: TopicReader
}

/** The consumer of one worker. All deliveries to it share the slots of their subscriptions. */
export class Consumer {
  readonly #runtime: Runtime
  readonly #calls: Calls
  #instance: Instance | undefined

  constructor(runtime: Runtime, calls: Calls) {
    this.#runtime = runtime
    this.#calls = calls
  }

  /** Handles one delivery and returns its response. It never rejects. */
  async receive(
    request: IncomingRequest,
    { assertMayDeliver, onUnfinished, topics }: ReceiveOptions = {},
  ): Promise<WireResponse> {
    const runtime = this.#runtime
    const { clock, random, timers } = runtime.world
    const parent = parseTraceparent(request.headers[header.traceparent])
    const trace = childTrace(random, parent)
    try {
      const deadline = Deadline.in(clock, readDeadlineMs(request.headers))
      const waitMs = readWaitMs(request.headers)
      const results = new DeliveryResults(runtime, request.headers[header.attempt])
      const delivery = {
        runtime,
        instance: this.#getInstance,
        deadline,
        signal: request.signal,
        calls: this.#calls,
        topics,
        isInBatch: waitMs !== undefined,
        results,
      }
      const sent = await readRequest(delivery, request)
      assertMayDeliver?.(request, sent)
      const envelopes = deduplicate(sent, ({ id }) => id)
      const work = handleAll(
        delivery,
        envelopes,
        envelopes.length === 1 ? { trace, parent } : undefined,
      )
      await new Promise<void>((resolve, reject) => {
        const respondEarly = (): void => resolve(onUnfinished?.(work))
        const cancel = waitMs === undefined ? undefined : timers.after(waitMs, respondEarly)
        work.finally(cancel).then(resolve, reject)
      })
      const response = results.respond(envelopes, trace.traceId)
      return {
        ...response,
        headers: { ...response.headers, [INSTANCE_HEADER]: this.#getInstance().id },
      }
    } catch (error) {
      return rejectDelivery(runtime, error, { operation: EVENTS_PATH, trace, deadline: undefined })
    }
  }

  readonly #getInstance = (): Instance => {
    const { random, clock } = this.#runtime.world
    return (this.#instance ??= { id: uuid(random, clock.wallMs()), slots: new Map() })
  }
}

async function readRequest(
  delivery: DeliveryContext,
  request: IncomingRequest,
): Promise<readonly Envelope[]> {
  const body = (): Uint8Array | Promise<Uint8Array> => {
    const bytes = request.readBody(BODY_BYTES_MAX)
    return bytes instanceof Promise
      ? awaitUntilDeadline(delivery, bytes, 'the request body was received')
      : bytes
  }
  if (isBinaryMode(request.headers)) return [readBinary(request.headers, await body())]
  const type = request.headers[header.contentType] ?? 'absent'
  const kind = type.split(';', 1)[0]?.trim().toLowerCase()
  if (kind === EVENT_MEDIA_TYPE) return [readEnvelope(await body())]
  if (kind === BATCH_MEDIA_TYPE) return readEnvelopes(await body())
  throw new HoldfastError('HF_REQUEST_MALFORMED', {
    detail: `the content type is ${type.slice(0, 80)}, not ${EVENT_MEDIA_TYPE} or ${BATCH_MEDIA_TYPE}`,
    fix: `Send one CloudEvent 1.0 with \`content-type: ${EVENT_MEDIA_TYPE}\`.`,
  })
}
