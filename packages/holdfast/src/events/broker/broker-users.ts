/**
 * What the broker adapters and their generated permissions have in common.
 */
import type { EventEdge, System } from '../../model/index.ts'

/** A program that connects to the broker, and the edges whose queues it needs. */
export interface BrokerUser {
  readonly name: string
  readonly produces: readonly EventEdge[]
  readonly consumes: readonly EventEdge[]
}

/** Lists every service, and every external service that produces events. */
export function listBrokerUsers({ services, eventEdges }: System): readonly BrokerUser[] {
  // A service's events to itself and to foreign services do not pass through the broker.
  const edges = eventEdges.filter(
    ({ source, target, topic, isPushed }) => source !== target && topic === undefined && !isPushed,
  )
  const names = new Set([...services.map(({ name }) => name), ...edges.map(({ source }) => source)])
  return [...names].map((name) => ({
    name,
    produces: edges.filter(({ source }) => source === name),
    consumes: edges.filter(({ target }) => target === name),
  }))
}

/** Returns the default prefix of a system's streams and keys. */
export function defaultBrokerPrefix({ name }: System): string {
  return `holdfast-${name.replaceAll(/[^\w-]/g, '_')}`
}
