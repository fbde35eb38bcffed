/**
 * Lists the topics that a service uses, and judges their settings. It does not need the Kafka client.
 */
import { PARTITIONS } from '../../../core/events/outbox/partition.ts'
import { isForeign } from '../../../services/model/foreign-service.ts'
import type { Service } from '../../../services/model/service.ts'
import type { Subscription } from '../../../core/model/subscription.ts'
import type { System } from '../../../services/model/system.ts'
import { inSyncReplicasMin } from './guarantees.ts'

/** A topic as one service uses it. */
export type Topic = {
  readonly name: string
  readonly edge: string
  readonly access: 'read' | 'write'
} & (
  | { readonly kind: 'events' | 'published' }
  | { readonly kind: 'external'; readonly subscription: Subscription }
)

/** What Kafka reports about a topic. */
export interface TopicState {
  readonly partitions: readonly {
    readonly replicas: readonly number[]
    readonly isr: readonly number[]
  }[]
  readonly configs: ReadonlyMap<string, string | null>
}

const DAY_MS = 86_400_000

/** An event can wait this long for its consumer (`core/events/envelope/retention.ts`). */
const RETENTION_MS_MIN = 7 * DAY_MS

/** Returns the name of the topic that carries an edge's events. */
export function edgeTopicName(prefix: string, edge: string): string {
  return `${prefix}.${edge.replace('>', '.')}`
}

/** Lists the topics that a service reads or writes. */
export function listTopics(
  { eventEdges, external: others }: System,
  service: Service,
  prefix: string,
): readonly Topic[] {
  return eventEdges
    .filter(({ source, target }) => source !== target && [source, target].includes(service.name))
    .flatMap(({ name: edge, source, events, isPushed, topic }): Topic[] => {
      if (topic !== undefined) return [{ kind: 'published', name: topic, edge, access: 'write' }]
      const external = service.subscriptions.flatMap((subscription): Topic[] => {
        const { contract, topic: read } = subscription.event
        return contract === source && read !== undefined
          ? [{ kind: 'external', name: read.name, edge, access: 'read', subscription }]
          : []
      })
      const sendsOverHttp =
        isPushed || others.some((each) => each.name === source && isForeign(each))
      if (sendsOverHttp || external.length === events.length) return external
      const access = source === service.name ? 'write' : 'read'
      return [...external, { kind: 'events', name: edgeTopicName(prefix, edge), edge, access }]
    })
}

/** Returns the settings with which Holdfast creates a topic. */
export function initialSettings(replicas: number): {
  partitions: number
  replicas: number
  configs: { name: string; value: string }[]
} {
  const configs = Object.entries({
    'min.insync.replicas': inSyncReplicasMin(replicas),
    'unclean.leader.election.enable': false,
    'cleanup.policy': 'delete',
    'retention.ms': 2 * RETENTION_MS_MIN,
    'retention.bytes': -1,
  }).map(([name, value]) => ({ name, value: String(value) }))
  return { partitions: PARTITIONS, replicas, configs }
}

/** Describes the settings with which an acknowledgment would promise less than the map says. */
export function findUnsafeSettings(
  { kind }: Topic,
  { partitions, configs }: TopicState,
  replicas: number,
): readonly string[] {
  const actual = Math.min(...partitions.map((each) => each.replicas.length))
  const [inSync, inSyncMin] = [
    Number(configs.get('min.insync.replicas')),
    inSyncReplicasMin(replicas),
  ]
  return [
    actual < replicas && `its replication factor is ${actual} instead of ${replicas}`,
    inSync < inSyncMin && `min.insync.replicas is ${inSync} instead of ${inSyncMin}`,
    configs.get('unclean.leader.election.enable') === 'true' &&
      'unclean.leader.election.enable is true instead of false',
    kind === 'events' &&
      partitions.length < PARTITIONS &&
      `it has ${partitions.length} partitions instead of ${PARTITIONS}`,
    kind === 'events' &&
      configs.get('cleanup.policy')?.includes('compact') === true &&
      'cleanup.policy is compact instead of delete',
  ].filter((each) => each !== false)
}

/** Describes what could make a topic unavailable, or make it delete messages that were not consumed. */
export function findRisks({ kind }: Topic, { partitions, configs }: TopicState): readonly string[] {
  const behind = partitions.filter(({ replicas, isr }) => isr.length < replicas.length).length
  const expires =
    (kind === 'events' || kind === 'external') && configs.get('cleanup.policy') !== 'compact'
  const [ms, bytes] = [Number(configs.get('retention.ms')), Number(configs.get('retention.bytes'))]
  return [
    behind > 0 && `${behind} partitions have replicas that are not in sync`,
    expires &&
      ms >= 0 &&
      ms < RETENTION_MS_MIN &&
      `retention.ms is ${ms} instead of at least ${RETENTION_MS_MIN}`,
    expires && bytes >= 0 && `retention.bytes is ${bytes} instead of -1`,
  ].filter((each) => each !== false)
}
