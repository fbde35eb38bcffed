/**
 * Determines the user for whom an event is handled: the one in its envelope, or one that the subscription derives.
 */
import { HoldfastError } from '../../base/errors/error.ts'
import type { Principal } from '../../model/principal.ts'
import type { Subscription } from '../../model/subscription.ts'
import { receivePrincipal } from '../../runtime/principal.ts'
import { placementOf, type Runtime } from '../../runtime/runtime.ts'
import { isTrustedProducer } from '../../runtime/work.ts'
import { accountNameOf } from '../../telemetry/context.ts'
import { findStoredResponse } from '../../transaction/idempotent-transaction.ts'
import type { Envelope } from '../envelope/envelope.ts'
import type { DeliveryContext, ReceivedEvent } from './delivery-context.ts'

/** Returns the event's principal, if it has one and this service's contract declares one. */
export async function validatePrincipal(
  { work }: Runtime,
  { event, principal }: Envelope,
  { event: { contract: producer } }: Subscription,
): Promise<Principal | undefined> {
  const schema = work.events['~contract'].principal
  if (schema === undefined || principal === undefined) return undefined
  if (!isTrustedProducer(work, producer)) {
    throw new HoldfastError('HF_EVENT_INVALID', {
      detail: `${event}: it has a principal, but an external producer cannot act for a user`,
      fix: 'Send the event without the attribute `holdfastprincipal`.',
    })
  }
  const parsed = await receivePrincipal(schema, principal)
  if ('principal' in parsed) return parsed.principal
  throw new HoldfastError('HF_EVENT_INVALID', {
    detail: `${event}: its principal is invalid: ${parsed.problem}`,
  })
}

/**
 * Returns the event with the principal that its subscription derives. Call it when it is the event's turn, because an
 * earlier event with its key can change the result.
 */
export async function withDerivedPrincipal(
  delivery: DeliveryContext,
  received: ReceivedEvent,
): Promise<ReceivedEvent> {
  const { runtime, deadline } = delivery
  const { subscription, event, envelope, context } = received
  const { shardBy, concurrency } = subscription
  try {
    const principal = await delivery.topics?.derivePrincipal(subscription, event, deadline)
    const background = { kind: 'events', account: accountNameOf(principal), concurrency } as const
    const placement = placementOf(runtime).placeEvent(
      subscription,
      { event, principal },
      envelope.event,
    )
    return { ...received, placement, context: { ...context, principal, background } }
  } catch (error) {
    // A duplicate needs no principal, and its first delivery may have deleted the rows of the lookup.
    const claim = { scope: `event:${envelope.edge}`, id: envelope.id }
    if (shardBy === undefined && (await findStoredResponse(runtime, claim, deadline.remainingMs())))
      return received
    throw error
  }
}

/** Returns for whom an invocation acts. The events of a batch belong to different users, so a batch acts for none. */
export function actorOf({
  subscription,
  context,
}: ReceivedEvent): Pick<ReceivedEvent['context'], 'principal' | 'tenant'> {
  const { principal, tenant } = subscription.maxBatchSize === undefined ? context : {}
  return { principal, tenant }
}
