/**
 * Says which of Holdfast's tables a service needs, as its host would decide.
 */
import type { FeatureTables } from '../../core/db/migrations/migration.ts'
import type { Config } from '../../services/config/config.ts'
import type { Service } from '../../services/model/service.ts'
import { tablesFor } from '../../serve/extensions.ts'

/** Returns the value of the option `features` of `migrate`. */
export function featureTablesOf(service: Service, config: Config): readonly FeatureTables[] {
  const hasReplicas = (config.replicaUrls.get(service.name)?.length ?? 0) > 0
  return tablesFor({ service, hasReplicas, usesKafka: config.kafka !== undefined })
}
