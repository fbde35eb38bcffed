/**
 * The interface through which the consumer reads messages that are not Holdfast's own events.
 */
import type { Deadline } from '../../base/time/deadline.ts'
import type { Principal } from '../../model/principal.ts'
import type { Subscription } from '../../model/subscription.ts'
import type { Envelope } from '../envelope/envelope.ts'

/** Reads the messages of a topic that another program writes. `extensions/brokers` implements it. */
export interface TopicReader {
  /** Returns the event in a message, or `undefined` at once if `sent` is an ordinary event. */
  decode(
    sent: Envelope,
    subscription: Subscription,
  ): Promise<{ readonly envelope: Envelope; readonly event: unknown }> | undefined
  /** Runs the function `principal` of a subscription. */
  derivePrincipal(
    subscription: Subscription,
    event: unknown,
    deadline: Deadline,
  ): Promise<Principal | undefined>
}
