/**
 * Database access: the connection pool interface, transactions with deadlines, migrations and SQLSTATE mapping.
 */
export type { Connection, Connections, Statement } from './connection.ts'
export { openDatabase } from './create-database.ts'
export type { Database, Transaction, TransactionOptions } from './database.ts'
export { migrate, type Migrated, migrationStatus } from './migrate.ts'
export { type Migration, type MigrationFile, parseMigrations } from './migration.ts'
export { forgetQuotas, takeQuota } from './rate-limit-store.ts'
export { databaseError, failureBehind, isOutdated } from './sqlstate.ts'
export { assertOutsideTransaction, currentTransaction } from './transaction-context.ts'
