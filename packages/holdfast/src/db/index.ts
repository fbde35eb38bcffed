/**
 * Database access: the connection pool interface, transactions with deadlines, migrations and
 * SQLSTATE mapping.
 */
export type { Connection, ConnectionPool, Executor, Statement } from './connection.ts'
export { openDatabase } from './create-database.ts'
export type { Database, Transaction, TransactionOptions } from './database.ts'
export { migrate, type MigrateResult, migrationStatus } from './migrate.ts'
export { type Migration, type MigrationFile, parseMigrations } from './migration.ts'
export { purgeQuotas, takeQuota } from './rate-limit-store.ts'
export { databaseError, findDatabaseError, isStalePreparedStatement } from './sqlstate.ts'
export { assertOutsideTransaction, currentTransaction } from './transaction-context.ts'
export { STALE_TOKEN_SQLSTATE } from './tables/leader.ts'
export type { PoolUsage } from './connection.ts'
