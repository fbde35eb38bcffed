/**
 * The tables that Holdfast keeps in every service's database, in the schema `hf` or the one that
 * `framework-schema.ts` names. Each feature adds its own in a file named `tables.ts`.
 *
 * They share the service's database because their rows must commit in the same transaction as the
 * handler's writes. They are migrated in the same way as the service's tables, and before them.
 *
 * `schema.sql` shows the result of all migrations. The column comments are also stored in the database: `\d+ hf.outbox`
 * in psql prints them.
 */
import type { Migration } from '../db/migrations/migration.ts'
import { laneSql, queueSql } from '../queue/migrations.ts'
import { readSql } from '../db/read-sql.ts'
import { AUDIT_TABLES } from '../db/tables/audit.ts'
import { BUCKET_TABLES } from '../db/tables/buckets.ts'
import { COPY_TABLES } from '../db/tables/copies.ts'
import { ERASURE_FENCE } from '../db/tables/erasure.ts'
import { INBOX_TABLES } from '../db/tables/inbox.ts'
import { LEASE_TABLES } from '../db/tables/leases.ts'
import { LIFELINE_TABLES } from '../db/tables/lifelines.ts'
import { OUTBOX_TABLES } from '../events/outbox/tables.ts'
import { PRODUCER_TABLES } from '../db/tables/producers.ts'
import { RECOVERY_TABLES } from '../db/tables/recovery.ts'
import { OVERRIDE_TABLES } from '../db/tables/overrides.ts'
import { attemptColumnsSql, patternColumnSql } from '../queue/tables.ts'
import { OLD_ROWS } from './old-rows.ts'
import { ENCRYPTION_FUNCTIONS } from '../db/tables/encryption.ts'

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

const QUEUE = queueSql('waiting_event', {
  items: readSql(new URL('../events/outbox/claiming.sql', import.meta.url)),
  lanes: laneSql('lane', `status = 'ready'`),
})
const ERROR_PATTERN = readSql(new URL('../queue/error-pattern.sql', import.meta.url))

/**
 * The core's migrations. `docs/contributing/changes.md` has the rules for changing them.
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
    releasedChecksum: 'e3ebc77909cbf475523139fb1eb914c4d3efe38e40b9cbf6e98614a1567c67a0',
  },
  { number: 2, name: 'overrides', sql: OVERRIDE_TABLES },
  {
    number: 3,
    name: 'attempt_history',
    sql: attemptColumnsSql('waiting_event', 'move_waiting_event'),
  },
  {
    number: 4,
    name: 'subscription_lines',
    sql: '',
    releasedChecksum: '6f77f386d4b0288f35b8e576ff8d3daa31d5907f3c23b3118810e8287938e276',
  },
  { number: 5, name: 'producers', sql: PRODUCER_TABLES },
  {
    number: 6,
    name: 'claim_needs_6',
    sql: QUEUE.turns,
    releasedChecksum: '444142ee91e12cbc6ad6f42343eeebd3166d65b9107ee0322068ec4dc940dd42',
  },
  {
    number: 7,
    name: 'backfill',
    sql: '',
    releasedChecksum: '3bb0f87f4fdfd8e54ac098664242df783936f4a2cdbed81e85f30a3e67cc9a27',
  },
  {
    number: 8,
    name: 'error_pattern',
    sql: ERROR_PATTERN + patternColumnSql('waiting_event', 'move_waiting_event'),
  },
  { number: 9, name: 'copies', sql: COPY_TABLES },
  { number: 10, name: 'claim', sql: QUEUE.claim },
  { number: 11, name: 'turn_triggers', sql: QUEUE.triggers },
  { number: 12, name: 'lost_turns', sql: QUEUE.backfill },
  { number: 13, name: 'erasure', sql: ERASURE_FENCE + ENCRYPTION_FUNCTIONS },
  { number: 14, name: 'lifelines', sql: LIFELINE_TABLES },
  { number: 15, name: 'old_rows', sql: OLD_ROWS },
]
