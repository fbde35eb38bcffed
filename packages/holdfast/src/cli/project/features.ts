/**
 * Says which of Holdfast's tables a service needs, as its host would decide.
 */
import type { FeatureTables } from '../../db/migrations/framework-migrations.ts'
import { FEATURES } from '../../features/index.ts'
import type { Config } from '../../host/config/config.ts'
import { featureTablesFor } from '../../host/feature.ts'
import type { Service } from '../../model/service.ts'

/** Returns the value of the option `features` of `migrate`. */
export function featureTablesOf(service: Service, config: Config): readonly FeatureTables[] {
  const hasReplicas = (config.replicaUrls.get(service.name)?.length ?? 0) > 0
  return featureTablesFor(FEATURES, { service, hasReplicas, usesKafka: config.kafka !== undefined })
}
