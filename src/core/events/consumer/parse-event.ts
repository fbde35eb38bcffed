/**
 * Turns an envelope into an event that is ready for its handler: finds its subscription, and validates its payload.
 */
import { HoldfastError, isHoldfastError } from '../../base/errors/error.ts'
import { isError } from '../../base/errors/is-error.ts'
import { publicClientId } from '../../http/public-client.ts'
import { isOnEdge } from '../../model/event-edge.ts'
import { describeIssues } from '../../model/schema.ts'
import { validate } from '../../model/serialization/validate.ts'
import type { Subscription } from '../../model/subscription.ts'
import { quoteOwner } from '../../model/worker-name.ts'
import { placementOf, type Runtime } from '../../runtime/runtime.ts'
import { isTrustedProducer } from '../../runtime/work.ts'
import { accountNameOf } from '../../telemetry/context.ts'
import type { Trace } from '../../telemetry/trace-context.ts'
import type { Envelope } from '../envelope/envelope.ts'
import { checkEventAge } from '../envelope/retention.ts'
import { upcastPayload } from '../envelope/upcast.ts'
import { awaitUntilDeadline, type DeliveryContext, type ReceivedEvent } from './delivery-context.ts'
import { validatePrincipal } from './event-principal.ts'
import { decryptEvent } from '../../encryption/events.ts'

/** Validates one event, and builds the context in which its handler runs. `parent` is the trace of its request. */
export async function parseReceivedEvent(
  delivery: DeliveryContext,
  sent: Envelope,
  trace: Trace,
  parent: Trace | undefined,
): Promise<ReceivedEvent> {
  const { runtime, deadline } = delivery
  const subscription = findSubscription(runtime, sent)
  checkEventAge(runtime, sent)
  const opened = decryptEvent(runtime.keyring, sent)
  const decoding = delivery.topics?.decode(opened, subscription)
  const { envelope, event } = decoding
    ? await awaitUntilDeadline(delivery, decoding, 'the message was decoded')
    : { envelope: opened, event: await validatePayload(opened, subscription) }
  const operation = operationNameOf(runtime, envelope)
  // A payload can contain bad input from a public client, which must not open a circuit breaker for
  // everyone. Breakers therefore count each subscription as one public client. Counting each event
  // or ordering key as a client would not help, because one client can create any number of them.
  const client = { id: publicClientId(operation), hasShortDeadline: false }
  const principal =
    envelope.principal === undefined
      ? undefined
      : await validatePrincipal(runtime, envelope, subscription)
  const { concurrency } = subscription
  // An external producer cannot act for a tenant.
  const isTrusted =
    envelope.tenant !== undefined && isTrustedProducer(runtime.work, subscription.event.contract)
  const tenant = isTrusted ? envelope.tenant : undefined
  const account = accountNameOf(principal) ?? tenant
  const background = { kind: 'events', account, concurrency } as const
  return {
    placement:
      subscription.principal === undefined
        ? placementOf(runtime).placeEvent(subscription, { event, principal }, envelope.event)
        : undefined,
    sent,
    envelope,
    ids: envelope.id === sent.id ? [sent.id] : [sent.id, envelope.id],
    subscription,
    event,
    parent,
    context: {
      trace,
      deadline,
      client,
      principal,
      tenant,
      operation,
      background,
      caller: subscription.event.contract,
      // The work that a batch starts belongs to none of its events.
      origins: subscription.maxBatchSize === undefined ? envelope.origins : undefined,
    },
  }
}

/**
 * @throws HF_EVENT_NO_SUBSCRIPTION (effect none) if the edge does not target this service or does
 *   not carry the event.
 */
function findSubscription(runtime: Runtime, { edge, event }: Envelope): Subscription {
  const known = runtime.work.eventEdges.find(
    ({ name, target }) => name === edge && target === runtime.work.name,
  )
  const found = runtime.work.subscriptions.find(
    (each) =>
      `${each.event.contract}.${each.event.name}` === event &&
      known !== undefined &&
      isOnEdge(each, known),
  )
  if (found !== undefined) return found
  throw new HoldfastError('HF_EVENT_NO_SUBSCRIPTION', {
    detail: `${quoteOwner(runtime.work.name)} has no subscription to ${event} over ${edge}`,
  })
}

/**
 * Upcasts and validates the payload. If an upcaster throws, that is reported as an invalid event
 * and not as a handler failure.
 */
async function validatePayload(
  envelope: Envelope,
  { event: declared }: Subscription,
): Promise<unknown> {
  try {
    const result = await validate(declared.payload, upcastPayload(envelope, declared))
    if (result.issues === undefined) return result.value
    throw new HoldfastError('HF_EVENT_INVALID', {
      detail: `${envelope.event}: ${describeIssues(result.issues)}`,
      fix: "Let the event's schema accept the stored payload, and run `holdfast dead-letters redrive`.",
    })
  } catch (cause) {
    if (isHoldfastError(cause)) throw cause
    const kind = isError(cause) ? cause.name : typeof cause
    throw new HoldfastError('HF_EVENT_INVALID', {
      detail: `${envelope.event}: its upcaster threw ${kind}`,
      fix: 'Correct the `upcast` function, and run `holdfast dead-letters redrive`.',
      cause,
    })
  }
}

/** Returns the operation name for telemetry, such as `inventory<orders.placed`. */
export function operationNameOf({ work }: Runtime, { event }: Envelope): string {
  return `${work.name}<${event}`
}
