/**
 * Loads the features that a service needs, and no others (ADR 0106).
 *
 * Jobs and workflows are always loaded, because `holdfast/node` exports their clients.
 */
import type { Feature, FeatureUsage } from '../services/host/service-extension.ts'
import { jobsFeature } from '../core/jobs/feature.ts'
import { noStreamHooks } from '../extensions/event-sourcing/no-streams.ts'
import { IS_USED, type OnDemandFeature } from './usage.ts'
import { workflowsFeature } from '../core/workflows/feature.ts'

/** In the order of `FEATURES`. */
const IMPORTS: readonly (readonly [OnDemandFeature, () => Promise<Feature>])[] = [
  [
    'streams',
    async () => (await import('../extensions/event-sourcing/features.ts')).streamsFeature,
  ],
  [
    'projections',
    async () => (await import('../extensions/event-sourcing/features.ts')).projectionsFeature,
  ],
  ['leaders', async () => (await import('../extensions/leaders/feature.ts')).leadersFeature],
  [
    'reconciliation',
    async () => (await import('../extensions/reconciliation/feature.ts')).reconciliationFeature,
  ],
  [
    'followers',
    async () => (await import('../extensions/event-sourcing/features.ts')).followersFeature,
  ],
  [
    'push',
    async () =>
      (await import('../extensions/server-sent-events/feature.ts')).serverSentEventsFeature,
  ],
  ['replicas', async () => (await import('../extensions/replicas/feature.ts')).replicasFeature],
  ['kafka', async () => (await import('../extensions/kafka/feature.ts')).kafkaFeature],
  ['sharding', async () => (await import('../extensions/sharding/feature.ts')).shardingFeature],
]

/** Takes the place of `streamsFeature`, because every handler's context has `streams`. */
const WITHOUT_STREAMS: Feature = {
  name: 'streams',
  isUsedBy: () => false,
  migrations: [],
  attach: (context) => ({ hooks: noStreamHooks(context) }),
}

const loaded = new Set([jobsFeature, workflowsFeature])

/** Returns the features that the service uses, those named in `installed`, and those that they require, in order. */
export async function loadFeatures(
  usage: FeatureUsage,
  installed: ReadonlySet<string> = new Set(),
): Promise<readonly Feature[]> {
  const needed = new Set(installed)
  const features: Feature[] = []
  // A feature follows those that it requires, so one pass from the end finds them all.
  for (const [name, load] of IMPORTS.toReversed()) {
    if (!needed.has(name) && !IS_USED[name](usage)) continue
    const feature = await load()
    for (const each of feature.requires ?? []) needed.add(each.name)
    features.unshift(feature)
    loaded.add(feature)
  }
  if (!features.some(({ name }) => name === 'streams')) features.unshift(WITHOUT_STREAMS)
  return [jobsFeature, workflowsFeature, ...features]
}

/** Returns the features that the services of this process have needed so far. */
export function listLoadedFeatures(): readonly Feature[] {
  return [...loaded]
}
