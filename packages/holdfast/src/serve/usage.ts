/**
 * Says whether a service uses each of the features that are loaded on demand. The answer must be
 * known before the feature's code is loaded (ADR 0106).
 */
import type { Feature } from '../services/host/service-extension.ts'
import { freshnessesOf } from '../calls/model/freshness.ts'

/** The name of such a feature. */
export type OnDemandFeature =
  | 'streams'
  | 'projections'
  | 'leaders'
  | 'reconciliation'
  | 'followers'
  | 'push'
  | 'replicas'
  | 'kafka'
  | 'sharding'

/** `Feature.isUsedBy`, by the name of the feature. */
export const IS_USED: Readonly<Record<OnDemandFeature, Feature['isUsedBy']>> = {
  streams: ({ service }) => service.streams.length > 0,
  projections: ({ service }) => service.projections.length > 0,
  leaders: ({ service }) => service.leaders.length > 0,
  reconciliation: ({ service }) =>
    service.leaders.some((each) => each.reconciliation !== undefined),
  followers: ({ service }) => service.followers.length > 0,
  push: ({ service }) =>
    Object.values(service.contract['~contract'].operations).some(
      (each) => each.kind !== 'event' && each.streaming?.kind === 'events',
    ),
  // The declaration counts too, because a job that only migrates may not be told about the replicas.
  replicas: ({ service, hasReplicas }) =>
    hasReplicas ||
    freshnessesOf(service.contract).some((each) => each !== 'primary' && each !== 'linearizable'),
  kafka: ({ usesKafka }) => usesKafka === true,
  sharding: ({ service }) => service.db.sharding !== undefined,
}
