/**
 * An event edge is the way from one producer of events to one subscriber. Its name is stored with each event.
 */
import type { ContentMode } from './broker-guarantees.ts'
import type { Subscription } from './subscription.ts'

/** The edge that carries all the events of `source` to which `target` subscribes. */
export interface EventEdge {
  /** The name of the edge, such as `orders>inventory`. */
  readonly name: string
  readonly source: string
  readonly target: string
  /** The names of the events of `source` to which `target` subscribes. */
  readonly events: readonly string[]
  /** The events whose dead letters do not block later events with the same ordering key. */
  readonly nonBlockingEvents: readonly string[]
  /** `'binary'` if any subscription requests it. */
  readonly contentMode: ContentMode
  /** Set if the events bypass the message broker, because `target` is a foreign service or has chosen HTTP. */
  readonly isPushed?: true
  /** Present if the target is not a service, but this Kafka topic. */
  readonly topic?: string
  /**
   * Present if the service sends the edge to itself, from the tables that it shares with the application (ADR 0127).
   * The edge's name is then `contract>subscriber`, and both `source` and `target` are the service.
   */
  readonly local?: { readonly contract: string; readonly subscriber: string }
}

/** Returns the name of the contract whose events an edge carries. */
export function producerOf({ source, local }: EventEdge): string {
  return local?.contract ?? source
}

/** True if a subscription of the edge's target receives its events over that edge. */
export function isOnEdge({ event, subscriber }: Subscription, edge: EventEdge): boolean {
  const name = edge.local?.subscriber ?? edge.target
  return event.contract === producerOf(edge) && (subscriber ?? edge.target) === name
}

/** Returns the edges of a worker's subscriptions. The events of a producer that is not `reachable` are in its own tables. */
export function buildEventEdges(
  target: { readonly name: string; readonly subscriptions: readonly Subscription[] },
  reachable: ReadonlySet<string>,
): EventEdge[] {
  const byName = Map.groupBy(
    target.subscriptions,
    ({ event, subscriber = target.name }) => `${event.contract}>${subscriber}`,
  )
  return [...byName].map(([name, subscriptions]) => {
    const [contract = '', subscriber = ''] = name.split('>')
    const isLocal = contract === target.name ? subscriber !== target.name : !reachable.has(contract)
    const source = isLocal ? target.name : contract
    return {
      name,
      source,
      ...(isLocal && { local: { contract, subscriber } }),
      target: target.name,
      events: subscriptions.map((one) => one.event.name),
      nonBlockingEvents: subscriptions
        .filter((one) => one.onDeadLetter === 'skip')
        .map((one) => one.event.name),
      ...(source !== target.name &&
        subscriptions.some((one) => one.transport === 'http') && { isPushed: true }),
      contentMode: subscriptions.some((one) => one.contentMode === 'binary')
        ? 'binary'
        : 'structured',
    }
  })
}
