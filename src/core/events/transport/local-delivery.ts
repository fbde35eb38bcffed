/**
 * Delivers events to the service's own inbox in process. Messages from a broker, and events that a
 * service sends to itself, go through the same handler as HTTP deliveries.
 */
import type { WireHandler } from '../../base/world/network.ts'
import { type BrokerGuarantees, HTTP_PUSH } from '../../model/broker-guarantees.ts'
import { EVENTS_PATH, header } from '../../http/headers.ts'
import { encodeMessages } from '../envelope/envelope.ts'
import type { Message } from '../envelope/message.ts'
import { BATCH_WAIT } from '../envelope/results.ts'
import type { Broker, Transport } from './broker.ts'
import { assertAcknowledged } from './acknowledgment.ts'
import type { Runtime } from '../../runtime/runtime.ts'
import { Consumer } from '../consumer/consumer.ts'
import { canCommit } from '../../db/write-probe.ts'
import { withSendSpans } from './traced-broker.ts'

/** Returns a broker that calls `inbox`. */
export function deliverLocally(
  guarantees: BrokerGuarantees,
  inbox: WireHandler,
): Broker & Required<Pick<Broker, 'deliverAll'>> {
  const send = async (
    target: string,
    messages: readonly Message[],
    timeoutMs: number,
    headers: Readonly<Record<string, string>>,
  ): Promise<void> => {
    const [first] = messages
    if (first === undefined) return
    // The source is this service, or the only service that the broker lets write to the queue.
    const source = first.edge.slice(0, first.edge.indexOf('>'))
    const { type, body } = encodeMessages(messages, source)
    const response = await inbox({
      method: 'POST',
      path: EVENTS_PATH,
      caller: source,
      headers: {
        ...headers,
        [header.contentType]: type,
        [header.deadline]: String(timeoutMs),
        [header.caller]: source,
        [header.attempt]: String(first.attempt),
        [header.traceparent]: first.traceparent,
      },
      readBody: () => body,
      signal: new AbortController().signal,
    })
    assertAcknowledged(first, target, response)
  }
  return {
    guarantees,
    deliver: (target, message, ms) => send(target, [message], ms, {}),
    deliverAll: (target, all, ms) =>
      send(target, all, ms, { [BATCH_WAIT.header]: BATCH_WAIT.value }),
  }
}

/** Returns the transport of a worker that is the only consumer of its events. It needs no network. */
export function localTransport(runtime: Runtime, consumer: Consumer): Transport {
  const unfinished = new Set<Promise<unknown>>()
  const onUnfinished = (work: Promise<void>): void => {
    const ended = work.catch(() => {}).finally(() => unfinished.delete(ended))
    unfinished.add(ended)
  }
  const local = deliverLocally(HTTP_PUSH, (request) => consumer.receive(request, { onUnfinished }))
  // The relay asks after a timeout, which counts against the event only if the database works.
  const probe = (): Promise<boolean> => canCommit(runtime.database)
  const broker = withSendSpans({ ...local, probe }, runtime.tracer)
  return { broker, direct: broker, drain: async () => void (await Promise.all(unfinished)) }
}
