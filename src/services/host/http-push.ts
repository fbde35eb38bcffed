/**
 * HTTP push delivery, in which the relay posts messages directly to the consumer's inbox without a
 * message broker.
 *
 * The outbox provides durability and the inbox provides deduplication, so the transport needs
 * neither. An acknowledgment means that the consumer has committed, and not just that an
 * intermediary has stored the message.
 *
 * Invariants:
 *   only-2xx-acknowledges: Only a 2xx response is an acknowledgment.
 *   push-not-sent-needs-proof: HF_CALL_NOT_SENT is reported only if the network layer, or a proxy in front of the
 *     consumer, knows that nothing was sent.
 */
import { HoldfastError, isHoldfastError } from '../../core/base/errors/error.ts'
import { HTTP_PUSH } from '../../core/model/broker-guarantees.ts'
import type { OutgoingRequest } from '../../core/base/world/network.ts'
import { withDeadline } from '../../core/base/world/wait.ts'
import { EVENTS_PATH, header } from '../../core/http/headers.ts'
import type { ServiceContext } from '../context/service-context.ts'
import type { Broker } from '../../core/events/transport/broker.ts'
import { Instances } from './instances.ts'
import { encodeMessages, writeBinary } from '../../core/events/envelope/envelope.ts'
import type { Message } from '../../core/events/envelope/message.ts'
import { BATCH_WAIT, INSTANCE_HEADER } from '../../core/events/envelope/results.ts'
import {
  assertAcknowledged,
  GATEWAY_STATUS_MIN,
} from '../../core/events/transport/acknowledgment.ts'

/** An acknowledgment is empty, and a problem document has at most 100 results. */
const RESPONSE_BYTES_MAX = 524_288

/** The timeout of a health probe. The probe needs no concurrency slot and writes only one row. */
const PROBE_TIMEOUT_MS = 1_000

/**
 * One HTTP delivery. For a batch, `message` is the first message and supplies the edge, trace and
 * attempt number.
 */
interface PushRequest {
  readonly target: string
  readonly message: Message
  /** A description of the content, for error messages. */
  readonly description: string
  /** The request headers that the envelope requires. */
  readonly headers: Readonly<Record<string, string>>
  readonly body: Uint8Array
  readonly timeoutMs: number
}

/** Creates a broker that delivers over HTTP, with one message or one batch per request. */
export function httpPush(serviceContext: ServiceContext): Broker {
  const { name: caller } = serviceContext.service
  const binaryEdges = new Set(
    serviceContext.system.eventEdges
      .filter(({ contentMode }) => contentMode === 'binary')
      .map(({ name }) => name),
  )
  const encode = (messages: readonly Message[]): Pick<PushRequest, 'headers' | 'body'> => {
    const { type, body } = encodeMessages(messages, caller)
    return { headers: { [header.contentType]: type }, body }
  }
  const instances = new Instances(serviceContext)
  return {
    guarantees: HTTP_PUSH,
    countInstances: (target) => instances.count(target),
    probe: (target) => probeHealth(serviceContext, instances, target),
    async deliver(target, message, timeoutMs) {
      const encoded = binaryEdges.has(message.edge)
        ? writeBinary(message, caller)
        : encode([message])
      await post(serviceContext, instances, {
        target,
        message,
        description: message.event,
        ...encoded,
        timeoutMs,
      })
    },
    async deliverAll(target, messages, timeoutMs) {
      const [message] = messages
      if (message === undefined) return
      const description = messages.length === 1 ? message.event : `${messages.length} events`
      const encoded = encode(messages)
      const headers = { ...encoded.headers, [BATCH_WAIT.header]: BATCH_WAIT.value }
      await post(serviceContext, instances, {
        target,
        message,
        description,
        ...encoded,
        headers,
        timeoutMs,
      })
    },
  }
}

/**
 * Returns true if the consumer itself responds and is healthy. A host responds to this request as
 * it does to `/readyz`.
 */
async function probeHealth(
  serviceContext: ServiceContext,
  instances: Instances,
  target: string,
): Promise<boolean> {
  const { network, timers } = serviceContext.world
  const timed = withDeadline(
    timers,
    PROBE_TIMEOUT_MS,
    () => new Error('the health probe timed out'),
  )
  try {
    // The probe uses the delivery path so that a gateway routes it the same way, and GET so that it
    // has no side effects.
    const response = await network.send(instances.pick(target), {
      callee: target,
      method: 'GET',
      path: EVENTS_PATH,
      headers: { [header.caller]: serviceContext.service.name },
      body: undefined,
      signal: timed.signal,
      responseBytesMax: RESPONSE_BYTES_MAX,
    })
    // An instance that denies the probe says nothing about its health.
    return response.status < GATEWAY_STATUS_MIN && response.status !== 403
  } catch {
    return false
  } finally {
    timed.release()
  }
}

async function post(
  serviceContext: ServiceContext,
  instances: Instances,
  push: PushRequest,
): Promise<void> {
  const { target, message, description, timeoutMs } = push
  const createTimeoutError = (): HoldfastError =>
    new HoldfastError('HF_CALL_TIMEOUT', {
      edge: message.edge,
      detail: `${target} did not acknowledge ${description} within ${timeoutMs} ms`,
    })
  const origin = instances.pick(target)
  const timed = withDeadline(serviceContext.world.timers, timeoutMs, createTimeoutError)
  instances.track(origin, 1)
  try {
    const request = buildRequest(serviceContext.service.name, push, timed.signal)
    const response = await serviceContext.world.network.send(origin, request)
    const instance = response.headers[INSTANCE_HEADER]
    if (instance !== undefined) instances.recordResponse(target, instance)
    assertAcknowledged(message, target, response)
  } catch (error) {
    if (isHoldfastError(error, 'HF_CALL_NOT_SENT')) {
      instances.markUnreachable(origin)
      serviceContext.unreachable?.(target)
    }
    throw timed.signal.aborted ? createTimeoutError() : error
  } finally {
    instances.track(origin, -1)
    timed.release()
  }
}

function buildRequest(
  caller: string,
  { target, message, headers, body, timeoutMs }: PushRequest,
  signal: AbortSignal,
): OutgoingRequest {
  return {
    callee: target,
    method: 'POST',
    path: EVENTS_PATH,
    headers: {
      ...headers,
      [header.traceparent]: message.traceparent,
      [header.deadline]: String(timeoutMs),
      [header.caller]: caller,
      [header.attempt]: String(message.attempt),
    },
    body,
    signal,
    responseBytesMax: RESPONSE_BYTES_MAX,
  }
}
