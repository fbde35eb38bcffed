/**
 * Lists the tables whose rows belong to a bucket and move with it.
 */
import type { Sharding } from '../declarations/sharding-options.ts'
import { projectionsExtension, streamsExtension } from '../../event-sourcing/extensions.ts'
import { OTHER_TABLES } from '../moved-tables.ts'
import { bucketSql } from './bucket.ts'
import type { TableSet } from '../../../core/runtime/table-set.ts'

/**
 * The sets that have rows in buckets. Every shard has their tables, so a move covers the same
 * tables whichever release starts it, and whichever extensions a later one adds.
 */
export const MOVED_TABLES: readonly TableSet[] = OTHER_TABLES.filter((each) => each.bucketTables)

/** The tables whose rows belong to streams, without their schema. */
export const STREAM_BUCKET_TABLES: readonly string[] = [
  streamsExtension,
  projectionsExtension,
].flatMap((each) => each.bucketTables ?? [])

/** Holdfast's own tables that have a `bucket` column, without their schema. */
const FRAMEWORK_BUCKET_TABLES: readonly string[] = [
  'inbox',
  'outbox',
  'waiting_event',
  'audit',
  ...OTHER_TABLES.flatMap((each) => each.bucketTables ?? []),
]

/** All of Holdfast's tables, without their schema. A move refuses a shard that has any other. */
export const FRAMEWORK_TABLES: readonly string[] = [
  ...FRAMEWORK_BUCKET_TABLES,
  ...OTHER_TABLES.flatMap((each) => each.shardTables ?? []),
  // The cut-over carries these to the target.
  'accepted_token',
  'idempotency_scope',
  'move_key_binding',
  'move_outbox',
  'move_waiting_event',
  'subscription',
  // These describe one database, and each shard keeps its own.
  'lease',
  'lifeline',
  'migration',
  'migration_progress',
  'move_marker',
  'move_part',
  'notification',
  'override',
  'owner',
  'restore',
  'shard_bucket',
  'shard_identity',
  ...['breaker', 'rate', 'start', 'turn'].map((each) => `waiting_event_${each}`),
  // These describe the whole service.
  'move',
  'quota',
  'shard',
  'shard_isolation',
  'shard_load',
  'shard_route',
  // It is always empty, and remains if the service was once distributed with Citus.
  'two_phase',
  // Nothing writes these, so a move leaves no work behind in them.
  'cancelable_event',
  'move_cancelable_event',
  'workflow_release',
]

/** A table whose rows belong to buckets. */
export interface BucketTable {
  /** The name for SQL. Holdfast's own tables begin with `hf.`, and the service's are quoted. */
  readonly name: string
  readonly isFramework: boolean
  /** The unquoted column that determines the bucket. */
  readonly column: string
  /** A SQL expression for the bucket of a row. */
  readonly bucket: string
}

/** Returns the service's sharded tables, and then Holdfast's. */
export function bucketTablesOf(sharding: Sharding): readonly BucketTable[] {
  return [
    ...Object.entries(sharding.tables).map(([table, column]) => ({
      name: quoteTable(table),
      isFramework: false,
      column,
      bucket: bucketSql(sharding, quoteIdentifier(column)),
    })),
    ...FRAMEWORK_BUCKET_TABLES.map((table) => ({
      name: `hf.${table}`,
      isFramework: true,
      column: 'bucket',
      bucket: 'bucket',
    })),
  ]
}

/** Quotes a declared table, which is `name` or `schema.name`. */
export function quoteTable(table: string): string {
  return table.split('.').map(quoteIdentifier).join('.')
}

/** Quotes one name. */
export function quoteIdentifier(name: string): string {
  return `"${name.replaceAll('"', '""')}"`
}
