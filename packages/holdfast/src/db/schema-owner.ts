/**
 * Records which service owns Holdfast's tables, and refuses to run another service on them. Two
 * services on the same tables would skip each other's migrations and idempotency keys.
 *
 * The table is not created by a migration, because the check must precede all migrations.
 *
 * Invariants:
 *   O1. Of any number of services that start at once on the same tables, only one is accepted.
 *   O2. Once the owner is recorded, the check writes nothing.
 */
import { HoldfastError, isHoldfastError } from '../base/errors/index.ts'
import type { Database, Transaction } from './database.ts'
import { DEFAULT_SCHEMA, qualify, USABLE_SCHEMAS_SQL } from './framework-schema.ts'

interface SchemaState {
  readonly role: string
  readonly serviceSchema: string | null
  readonly exists: boolean
  readonly canUse: boolean
  readonly canCreate: boolean
  readonly hasOwner: boolean
}

interface Owner {
  readonly service: string
  readonly schema: string | null
  readonly isOnPath: boolean
}

interface Session {
  readonly role: string
  readonly path: string
  readonly schema: string
}

const SHARING_FIX =
  'Give each service its own database, or its own schema and role, as docs/operate/postgres.md describes.'

/**
 * Verifies that Holdfast's tables belong to `service`, and records that if they have no owner yet.
 * It does nothing in an embedded database, which no other service can open. With `dryRun`, it
 * records nothing.
 *
 * @throws HF_DB_SHARED (effect none) if they belong to another service or another schema.
 * @throws HF_CONFIG_INVALID (effect none) if the role may not create them, or if the search path
 *   does not lead to the service's existing tables.
 */
export async function claimSchema(
  database: Database,
  service: string,
  { dryRun = false }: { readonly dryRun?: boolean } = {},
): Promise<void> {
  if (database.isServer !== true) return
  await database.transaction({ timeoutMs: 30_000, lockTimeoutMs: 30_000 }, async (tx) => {
    await tx.query(LOCK)
    const [state] = (await tx.query<SchemaState>(SELECT_STATE, [tx.schema])).rows
    if (state === undefined) return
    try {
      assertPrivileges(service, tx.schema, state)
      if (state.hasOwner) return await verifyOwner(tx, service, state)
    } catch (error) {
      // If the search path is the cause, the fixes of these errors would do harm.
      if (isHoldfastError(error, 'HF_DB_SHARED') || isHoldfastError(error, 'HF_CONFIG_INVALID'))
        await assertNotElsewhere(tx, service)
      throw error
    }
    if (!state.exists && tx.schema === DEFAULT_SCHEMA) await assertNotElsewhere(tx, service)
    if (dryRun) return
    // Another role runs the migrations, and will record the owner.
    if (!state.canCreate) return
    if (!state.exists) await tx.script(`create schema ${tx.schema}`)
    await tx.script(qualify(OWNER_TABLE, tx.schema))
    await tx.query('insert into hf.owner values ($1, $2)', [service, state.serviceSchema])
  })
}

/**
 * Verifies that the search path leads to the service's tables, if it has any. It writes nothing.
 *
 * @throws HF_CONFIG_INVALID (effect none) if they are in another schema.
 */
export async function verifySearchPath(database: Database, service: string): Promise<void> {
  if (database.isServer !== true) return
  await database.transaction({ timeoutMs: 10_000, readOnly: true }, async (tx) => {
    const [state] = (await tx.query<SchemaState>(SELECT_STATE, [tx.schema])).rows
    // A search path that names another schema is how a second copy of a service is set up.
    const isNewCopy = tx.schema !== DEFAULT_SCHEMA && state?.canCreate === true && !state.hasOwner
    if (!isNewCopy) await assertNotElsewhere(tx, service)
  })
}

function assertPrivileges(service: string, schema: string, state: SchemaState): void {
  const { role, exists, canUse, canCreate } = state
  if (exists && !canUse) {
    throw new HoldfastError('HF_DB_SHARED', {
      detail: `service '${service}' would use the schema ${schema}, but the role ${role} has no access to it, so it may belong to another service`,
      fix: `${SHARING_FIX} If the schema is this service's, grant the privileges that are listed there.`,
    })
  }
  if (exists || canCreate) return
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: `service '${service}' needs the schema ${schema} for Holdfast's tables, but the role ${role} may not create it`,
    fix: `As the owner of the database, run: create schema ${schema} authorization ${role}`,
  })
}

async function verifyOwner(tx: Transaction, service: string, state: SchemaState): Promise<void> {
  const [owner] = (await tx.query<Owner>(SELECT_OWNER)).rows
  if (owner === undefined) return
  if (owner.service !== service) {
    throw new HoldfastError('HF_DB_SHARED', {
      detail: `the services '${owner.service}' and '${service}' share a database and the schema ${tx.schema}`,
      fix: `${SHARING_FIX} If the service was renamed, run: update ${tx.schema}.owner set service = '${service}'`,
    })
  }
  if (owner.isOnPath) return
  throw new HoldfastError('HF_DB_SHARED', {
    detail: `the schema ${tx.schema} belongs to a copy of service '${service}' whose tables are in the schema ${owner.schema}, which is not in this connection's search_path`,
    fix: `${SHARING_FIX} If the tables were moved, run: update ${tx.schema}.owner set service_schema = '${state.serviceSchema}'`,
  })
}

/** A service that lost its search path would otherwise start again with empty tables. */
async function assertNotElsewhere(tx: Transaction, service: string): Promise<void> {
  const { rows } = await tx.query<{ name: string }>(SELECT_OTHER_SCHEMAS)
  let found: { readonly name: string; readonly schema: string } | undefined
  for (const { name } of rows) {
    // The quotes keep the transaction from replacing `hf` with its own schema.
    const text = qualify(SELECT_OWNER, name).replace(' hf.', ' "hf".')
    const [owner] = (await tx.query<Owner>(text)).rows
    if (owner?.service !== service) continue
    if (name === tx.schema) return
    found ??= { name, schema: owner.schema ?? 'public' }
  }
  if (found === undefined) return
  const [session] = (await tx.query<Session>(SELECT_SESSION, [found.schema])).rows
  const { role, path, schema } = session ?? {}
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: `service '${service}' has its tables in the schemas ${found.schema} and ${found.name}, but this connection's search_path does not begin with ${found.schema} (it is: ${path})`,
    fix: `Run: alter role ${role} set search_path = ${schema}; do the same for the service's other roles, and make a pooler reconnect. A dump of a database does not contain this setting. The role also needs usage on that schema (docs/operate/backup-and-restore.md#roles-and-their-settings).`,
  })
}

/** The first key is the bytes of 'hold'. */
const LOCK = `select pg_advisory_xact_lock(1752132708, hashtext('hf.owner'))`

const SELECT_STATE = `
  select quote_ident(current_user) as role, current_schema()::text as "serviceSchema",
    n.oid is not null as exists, coalesce(has_schema_privilege(n.oid, 'usage'), false) as "canUse",
    coalesce(has_schema_privilege(n.oid, 'create'),
      has_database_privilege(current_database(), 'create')) as "canCreate",
    exists (select from pg_class where relnamespace = n.oid and relname = 'owner') as "hasOwner"
  from (select) as one left join pg_namespace n on nspname = $1`

const SELECT_OWNER = `
  select service, service_schema as schema,
    coalesce(service_schema = any(current_schemas(false)) or current_schema() is null, true) as "isOnPath"
  from hf.owner`

const SELECT_SESSION = `
  select quote_ident(session_user) as role, current_setting('search_path') as path,
    quote_ident($1) as schema`

const SELECT_OTHER_SCHEMAS = `
  select name from (${USABLE_SCHEMAS_SQL}) as usable
  where exists (select from pg_class where relnamespace = to_regnamespace(name)
    and relname = 'owner' and has_table_privilege(oid, 'select'))
  order by name limit 1000`

const OWNER_TABLE = `
create table hf.owner (service text primary key, service_schema text);
comment on table  hf.owner                is 'The one service that may use the tables in this schema';
comment on column hf.owner.service_schema is 'The schema of the service''s own tables'`
