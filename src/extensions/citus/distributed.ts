/**
 * The declaration of a database whose tables Citus distributes.
 */
import type { Distribution } from '../../services/context/distribution.ts'
import type { DatabaseDeclaration } from '../../core/model/executor.ts'
import { inspectCluster, verifyTenantRole, verifyService } from './checks.ts'
import { adaptMigration } from './migrations.ts'
import { withCitus } from './open-citus.ts'

const CITUS: Distribution = {
  open: withCitus,
  adaptMigration,
  verifyService,
  verifyTenantRole,
  inspect: inspectCluster,
}

/**
 * Declares that Citus distributes the service's tables. The migrations choose each table's key with
 * `create_distributed_table`, handlers do not change, and the database URL names the coordinator.
 *
 * - Every transaction commits in two phases, whichever keys and tables it writes. If Citus cannot
 *   confirm the second phase, the transaction fails with HF_DB_COMMIT_UNKNOWN (effect unknown).
 * - A replayed response, a subscriber, a job and a workflow step wait until the workers have finished
 *   all earlier commits. While a worker with such a commit is down, a replay fails with
 *   HF_DB_UNREACHABLE or HF_DB_TIMEOUT within 4 seconds, and background work pauses.
 * - The tenant and the timeouts apply on the workers too.
 * - Without Citus, as on the embedded database and in the simulator, the tables stay ordinary ones:
 *   a migration skips its calls of Citus's functions.
 *
 * The service fails to start with HF_CONFIG_INVALID if it also has `sharded`, read replicas,
 * `durability: 'quorum'`, `isolation: 'serializable'` or event sourcing.
 *
 * @experimental This API can change in any minor version.
 * @param database - the result of `sql`, `kysely` or `drizzle`
 * @see docs/reference/scaling.md; ADR 0105; Cubukcu et al., Citus: Distributed PostgreSQL for
 *   Data-Intensive Applications, SIGMOD 2021, section 3.7
 * @example
 * const database = distributed(sql({ migrations: new URL('./migrations/', import.meta.url) }))
 */
export function distributed<Tx>(database: DatabaseDeclaration<Tx>): DatabaseDeclaration<Tx> {
  return { ...database, '~distribution': CITUS }
}
