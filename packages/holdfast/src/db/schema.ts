/**
 * The tables that Holdfast keeps in every service's database, in the schema `hf` or the one that
 * `framework-schema.ts` names. Each feature adds its own in a file named `tables.ts`.
 *
 * They share the service's database because their rows must commit in the same transaction as the
 * handler's writes. They are migrated in the same way as the service's tables, and before them.
 *
 * The column comments are stored in the database: `\d+ hf.outbox` in psql prints them.
 */
import type { Migration } from './migrations/migration.ts'
import { AUDIT_TABLES } from './tables/audit.ts'
import { BUCKET_TABLES } from './tables/buckets.ts'
import { INBOX_TABLES } from './tables/inbox.ts'
import { LEASE_TABLES } from './tables/leases.ts'
import { OUTBOX_TABLES } from './tables/outbox.ts'
import { PRODUCER_TABLES } from './tables/producers.ts'
import { RECOVERY_TABLES } from './tables/recovery.ts'
import { OVERRIDE_TABLES } from './tables/overrides.ts'
import { attemptColumnsSql, keyLineIndexSql } from './tables/work.ts'

/** Creates the table that records applied migrations. Runs before the first migration. */
export const MIGRATION_TABLE = `
create table if not exists hf.migration (
  scope      text        not null,
  number     int         not null,
  name       text        not null,
  checksum   text        not null,
  applied_at timestamptz not null default clock_timestamp(),
  primary key (scope, number)
);
comment on table  hf.migration          is 'Migrations that have been applied to this database';
comment on column hf.migration.scope    is 'hf for Holdfast''s core, hf:<name> for one of its features, service for the service''s tables';
comment on column hf.migration.checksum is 'Hexadecimal SHA-256 of the file, with line endings normalized to \\n'`

/** The number of core migrations in version 0.3. A database with fewer must be upgraded by that version. */
export const CORE_MIGRATIONS_MIN = 5

/**
 * The core's migrations. Never edit a released migration; add a new one. It must stay
 * compatible with the previous release, which runs on the same tables during a rolling deploy and
 * after a rollback.
 */
export const CORE_MIGRATIONS: readonly Migration[] = [
  {
    number: 1,
    name: 'core',
    sql: [
      LEASE_TABLES,
      RECOVERY_TABLES,
      OUTBOX_TABLES,
      INBOX_TABLES,
      BUCKET_TABLES,
      AUDIT_TABLES,
    ].join(''),
  },
  { number: 2, name: 'overrides', sql: OVERRIDE_TABLES },
  {
    number: 3,
    name: 'attempt_history',
    sql: attemptColumnsSql('waiting_event', 'move_waiting_event'),
  },
  { number: 4, name: 'subscription_lines', sql: keyLineIndexSql('waiting_event') },
  { number: 5, name: 'producers', sql: PRODUCER_TABLES },
]
