/**
 * The database to which a service's names in a broker belong.
 *
 * Two deployments of one system have the same default prefix, so on one broker they would handle each other's events.
 * The first one therefore records its database in the broker. A failover keeps a database's identity. A restore from a
 * dump changes it, and looks like a copy for staging, so an operator has to remove the record.
 *
 * Invariant:
 *   prefix-belongs-to-one-database: A service does not exchange events under a prefix that records another database.
 */
import { HoldfastError } from '../../core/base/errors/error.ts'
import { readDatabaseIdentity } from '../../core/db/database-identity.ts'
import type { ServiceContext } from '../../services/context/service-context.ts'

/** A service on one database. */
export interface PrefixOwner {
  readonly service: string
  /** Returns 16 hexadecimal digits that identify the database. @throws HF_DB_* */
  readIdentity(): Promise<string>
}

/** Returns the owner that a service records. */
export function prefixOwnerOf({ service, database }: ServiceContext): PrefixOwner {
  return { service: service.name, readIdentity: () => readDatabaseIdentity(database) }
}

/** `separate` and `handOver` are the steps for another deployment, and for the same one on a new database. */
export function sharedPrefixError(
  { service }: PrefixOwner,
  prefix: string,
  { separate, handOver }: { readonly separate: string; readonly handOver: string },
): HoldfastError {
  return new HoldfastError('HF_BROKER_MISCONFIGURED', {
    detail:
      `the service '${service}' of a deployment with another database uses the prefix '${prefix}', ` +
      "so they would handle each other's events",
    fix:
      `Give this deployment ${separate}. If this database replaces the other one, as after a restore or a move, ` +
      `stop the old instances, and ${handOver}.`,
  })
}
