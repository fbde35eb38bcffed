/**
 * The manifest: a copy of `hf.migration`, with the names of the objects that those migrations have created.
 *
 * It is the body of a function, so it is part of every dump of the schema and survives a truncation.
 * `core/db/emptied-schema.ts` restores the records from it. A comment would be lost with `pg_dump --no-comments`.
 */
import type { Executor } from '../connection.ts'
import type { Transaction } from '../database.ts'
import type { MigrationRecord } from './migration-history.ts'
import { readApplied } from './migration-table.ts'

/** What Holdfast's schema contained after its latest migration. */
export interface Manifest {
  readonly migrations: readonly (MigrationRecord & { readonly scope: string })[]
  readonly objects: readonly string[]
}

/** A SQL expression for the OID of Holdfast's schema. */
export const SCHEMA_OID_SQL = `to_regnamespace(split_part('hf.migration', '.', 1))`

const SELECT_OBJECTS = `
  -- Tables, views, sequences and indexes. The owner's table belongs to no migration.
  select relname::text as name
  from pg_class
  where relnamespace = ${SCHEMA_OID_SQL}
    and relname <> 'owner'
    -- Primary keys have their own check, and a dump omits an invalid index.
    and not exists (select from pg_index where indexrelid = pg_class.oid and (indisprimary or not indisvalid))
  union
  select proname || '()'
  from pg_proc
  where pronamespace = ${SCHEMA_OID_SQL}
  union
  select relname || '.' || tgname
  from pg_trigger
  join pg_class on pg_class.oid = tgrelid
  where relnamespace = ${SCHEMA_OID_SQL}
    -- The application may add and remove triggers of its own.
    and tgfoid in (select oid from pg_proc where pronamespace = relnamespace)
    -- Only AFTER triggers come from migrations.
    -- A distributed database adds and repairs its BEFORE triggers at each start.
    and tgtype & 2 = 0
  order by name`

const SELECT_BODY = `
  select prosrc as body
  from pg_proc
  where oid = to_regproc('hf.manifest')`

const SELECT_OWNER_IF_WRITABLE = `
  -- The owner of the tables, if this session can act as it.
  select relowner::regrole::text as owner
  from pg_class
  where oid = 'hf.migration'::regclass
    and pg_has_role(relowner, 'usage')
    and has_schema_privilege(relowner, relnamespace, 'create')
    and current_setting('transaction_read_only') = 'off'
    and not exists (select from pg_proc where oid = to_regproc('hf.manifest') and not pg_has_role(proowner, 'usage'))`

const QUOTE = '$json$'

/** Returns the names of the objects in Holdfast's schema, as a manifest lists them. */
export async function listObjects(executor: Executor): Promise<readonly string[]> {
  return (await executor.query<{ name: string }>(SELECT_OBJECTS, [])).rows.map(({ name }) => name)
}

/**
 * Returns a trigger of the manifest that no longer exists. Without it statements still succeed, but work may
 * never start.
 */
export async function findMissingTrigger(executor: Executor): Promise<string | undefined> {
  const triggers = (await readManifest(executor))?.objects.filter((name) => name.includes('.'))
  if (triggers === undefined) return undefined
  const objects = await listObjects(executor)
  return triggers.find((name) => !objects.includes(name))
}

/** Rewrites the manifest if the records have changed and the role can migrate. `tx` must hold the migration lock. */
export async function updateManifest(tx: Transaction): Promise<void> {
  const applied = await readApplied(tx)
  // A truncation in the meantime must not empty the manifest too.
  if (!applied.has('hf')) return
  // A producer's mark can commit after the schema was reinitialized.
  const migrations = [...applied]
    .filter(([scope]) => scope !== 'emptied')
    .flatMap(([scope, records]) =>
      records.map(({ number, name, checksum }) => ({ scope, number, name, checksum })),
    )
  if (JSON.stringify(migrations) === JSON.stringify((await readManifest(tx))?.migrations)) return
  const [writable] = (await tx.query<{ owner: string }>(SELECT_OWNER_IF_WRITABLE)).rows
  if (writable === undefined) return
  // Short lines keep the diffs of a committed dump small. Without a dollar sign, no name can end the quotes.
  const json = JSON.stringify({ migrations, objects: await listObjects(tx) }, null, 1).replaceAll(
    '$',
    '\\u0024',
  )
  await tx.script(`
    -- Citus would copy the function to its workers, which fails after a migration has changed a distributed table.
    set local citus.enable_ddl_propagation = off;
    create or replace function ${tx.schema}.manifest() returns json language sql set search_path = pg_catalog, pg_temp
      as $$ select ${QUOTE}${json}${QUOTE}::json $$;
    alter function ${tx.schema}.manifest() owner to ${writable.owner}`)
}

/** Returns the manifest, if the schema has one. It reads the function's source, which needs no privilege. */
export async function readManifest(executor: Executor): Promise<Manifest | undefined> {
  const [row] = (await executor.query<{ body: string }>(SELECT_BODY, [])).rows
  const json = row?.body.split(QUOTE)[1]
  return json === undefined ? undefined : JSON.parse(json)
}
