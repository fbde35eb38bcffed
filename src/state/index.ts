/**
 * The database that a service owns: connections, transactions with a deadline, migrations, the inbox.
 *
 * Read `connection.ts` for what an adapter must do, `database.ts` for what a service gets, and
 * `attempt.ts` for the one place where a transaction begins and ends.
 */
export type { Connection, Connections, Statement } from './connection.ts'
export type { Database, Transaction, TransactionOptions } from './database.ts'
export {
  claim,
  claimAll,
  lockClaims,
  forestall,
  keepReply,
  keptReply,
  prior,
  priorWithin,
  type Claim,
  type Executor,
  type Prior,
} from './inbox.ts'
export {
  migrate,
  migrationStatus,
  type Migrated,
  type MigrateOptions,
  type MigrationScope,
  type MigrationStatus,
  type MigrationStep,
} from './migrate.ts'
export { parseMigrations, type Migration, type MigrationFile } from './migration.ts'
export { openDatabase } from './open.ts'
export { forgetQuotas, takeQuota, type QuotaQuestion } from './quota.ts'
export { databaseError, failureBehind, isOutdated } from './sqlstate.ts'
export { assertOutsideTransaction, currentTransaction } from './within.ts'
