/**
 * Records which service owns Holdfast's tables, and refuses to run another service on them. Two
 * services on the same tables would skip each other's migrations and idempotency keys.
 *
 * The table is not created by a migration, because the check must precede all migrations.
 *
 * Invariants:
 *   one-service-owns-the-tables: Of any number of services that start at once on the same tables, only one is accepted.
 *   recorded-owner-writes-nothing: Once the owner and its jobs are recorded, the check writes nothing.
 *   worker-shares-its-service-tables: A worker has no migrations and no keys, so it shares the tables with the service
 *     that it grows into. That service cannot leave the worker's jobs behind in another schema.
 *   different-schemas-never-share-tables: URLs with different values of `?schema=` belong to different applications,
 *     and never share the tables.
 *   named-schemas-are-independent: A schema that the application's configuration names is created whatever other
 *     schemas exist, and they are created whatever it contains. A search path of the role can get lost, and the clients
 *     of version 0.4 used tables that their URL did not name. So if the configuration names no schema, new tables are
 *     refused beside tables of those two kinds.
 */
import { HoldfastError, isHoldfastError } from '../base/errors/error.ts'
import type { Database, Transaction } from './database.ts'
import { inspectUnrecorded } from './emptied-schema.ts'
import { WORKER } from '../model/worker-name.ts'
import {
  DEFAULT_SCHEMA,
  FIRST_SCHEMA_SQL,
  firstOnPathSql,
  qualify,
  URL_SCHEMA_SETTING,
} from './framework-schema.ts'
import {
  isSameEnvironment,
  otherUrlSchemaError,
  OWNER_JOBS_SQL,
  readRelatedOwners,
  type SchemaOwner,
  SEPARATE_COLUMN,
  SEPARATE_JOB_PREFIX,
  URL_SCHEMA_ENTRY,
  urlSchemaOf,
} from './owner-records.ts'
import { hasTablesOf } from './schema-choice.ts'

interface SchemaState {
  readonly role: string
  readonly serviceSchema: string | null
  readonly quotedSchema: string | null
  readonly lacksServiceSchema: boolean
  readonly exists: boolean
  readonly canUse: boolean
  readonly canCreate: boolean
  readonly hasOwner: boolean
  readonly hasSeparateColumn: boolean
  /** The URL's `?schema=`. */
  readonly urlSchema: string | null
  /** True if the application has set the search path, which otherwise comes from the role or the server. */
  readonly hasOwnPath: boolean
  /** The schemas of the search path that exist. It is null if none does. */
  readonly path: readonly string[] | null
}

interface Session {
  readonly role: string
  readonly path: string
  readonly schema: string
}

interface ClaimOptions {
  readonly dryRun?: boolean
  readonly jobs?: readonly { readonly name: string }[]
  /** True if the caller only adds work, which something else must run. */
  readonly isClient?: boolean
}

const SHARING_FIX = 'Give each its own schema or database.'

function describeOwner(name: string): string {
  return name === WORKER ? 'the worker' : `service '${name}'`
}

/**
 * Verifies that Holdfast's tables belong to `service`, and records that if they have no owner yet. It also records
 * the names of its `jobs`, for the commands that have no code.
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
  { dryRun = false, jobs = [], isClient = false }: ClaimOptions = {},
): Promise<void> {
  if (database.isServer !== true) return
  await database.transaction({ timeoutMs: 30_000, lockTimeoutMs: 30_000 }, async (tx) => {
    await tx.query(LOCK)
    const [state] = (await tx.query<SchemaState>(SELECT_STATE, [tx.schema])).rows
    if (state === undefined) return
    let owner: SchemaOwner | undefined
    try {
      assertPrivileges(service, tx.schema, state)
      if (state.hasOwner) owner = await verifyOwner(tx, service, state)
    } catch (error) {
      // If the search path is the cause, the fixes of these errors would do harm.
      if (isHoldfastError(error, 'HF_DB_SHARED') || isHoldfastError(error, 'HF_CONFIG_INVALID'))
        await assertNotElsewhere(tx, service, state)
      throw error
    }
    if (owner?.service !== service)
      await assertNotElsewhere(tx, service, state, isNewCopy(tx, service, state))
    if (isClient) await assertNoService(tx, state)
    const newJobs = jobs.map(({ name }) => name).filter((name) => !owner?.jobs.includes(name))
    if (tx.schema !== DEFAULT_SCHEMA && service !== WORKER && newJobs.length > 0)
      await assertNotWorkers(tx, service, state, newJobs)
    const isRecorded = owner !== undefined && urlSchemaOf(owner) !== undefined
    const prefix = isSeparate(tx, service, state) ? SEPARATE_JOB_PREFIX : ''
    const added = newJobs
      .map((job) => prefix + job)
      .concat(isRecorded ? [] : urlEntriesOf(tx.schema, state))
    // Another role runs the migrations, and will record the owner.
    if (dryRun || !(state.canCreate || state.hasOwner)) return
    // The owner's row may still arrive, and this one would make its restore fail.
    if (
      state.hasOwner &&
      owner === undefined &&
      (await inspectUnrecorded(tx))?.state === 'incomplete'
    )
      return
    if (state.lacksServiceSchema) await tx.script(`create schema ${state.quotedSchema}`)
    if (!state.exists) await tx.script(`create schema ${tx.schema}`)
    if (!state.hasOwner) await createOwnerTable(tx, service, state)
    const name = service === WORKER ? (owner?.service ?? WORKER) : service
    if (owner === undefined)
      await tx.query('insert into hf.owner values ($1, $2, $3)', [name, state.serviceSchema, added])
    else if (name !== owner.service || added.length > 0)
      await tx.query('update hf.owner set service = $1, jobs = jobs || $2::text[]', [name, added])
  })
}

async function createOwnerTable(
  tx: Transaction,
  service: string,
  state: SchemaState,
): Promise<void> {
  await assertOnOwnSchema(tx, service, state)
  await tx.script(qualify(OWNER_TABLE, tx.schema))
  if (isSeparate(tx, service, state)) await tx.script(qualify(MARK_SEPARATE, tx.schema))
}

/** True if the table of the owner has `SEPARATE_COLUMN`, or is about to get it. */
function isSeparate(tx: Transaction, service: string, state: SchemaState): boolean {
  if (state.hasOwner) return state.hasSeparateColumn
  return tx.schema !== DEFAULT_SCHEMA && isNamed(tx, service, state)
}

/** An operator confirms a second copy by creating Holdfast's schema for it. Anything else may be a renamed schema. */
function isNewCopy({ schema }: Transaction, service: string, state: SchemaState): boolean {
  const mayBeCopy = service === WORKER || schema !== DEFAULT_SCHEMA
  return mayBeCopy && state.exists && state.canCreate && !state.hasOwner
}

/** True if the application's configuration names the schema (named-schemas-are-independent). */
function isNamed({ schema }: Transaction, service: string, state: SchemaState): boolean {
  if (state.urlSchema !== null) return state.urlSchema === state.serviceSchema
  // A service's own declaration also sets the search path.
  return service === WORKER && state.hasOwnPath && schema !== DEFAULT_SCHEMA
}

function isOnPath({ serviceSchema }: SchemaOwner, { path }: SchemaState): boolean {
  return serviceSchema === null || path === null || path.includes(serviceSchema)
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
    if (state !== undefined)
      await assertNotElsewhere(tx, service, state, isNewCopy(tx, service, state))
  })
}

/** PostgreSQL skips a schema that the role cannot use, and would create the tables in the next one. */
async function assertOnOwnSchema(
  tx: Transaction,
  service: string,
  state: SchemaState,
): Promise<void> {
  const { role, serviceSchema } = state
  if (tx.schema === DEFAULT_SCHEMA) return
  if ((await tx.query('select where current_schema() = $1', [serviceSchema])).rowCount > 0) return
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail:
      `${describeOwner(service)} needs the schema ${serviceSchema}, ` +
      `but the role ${role} may neither use nor create it`,
    fix:
      `If that schema has another purpose, choose another ${service === WORKER ? 'search_path' : '`schemaName`'}. ` +
      `Otherwise run, as the owner of the database: create schema "${serviceSchema}" authorization ${role}`,
  })
}

function assertPrivileges(service: string, schema: string, state: SchemaState): void {
  const { role, exists, canUse, canCreate } = state
  if (exists && !canUse) {
    throw new HoldfastError('HF_DB_SHARED', {
      detail:
        `${describeOwner(service)} would use the schema ${schema}, ` +
        `but the role ${role} has no access to it, so it may belong to another application`,
      fix: `${SHARING_FIX} If the schema is this one's, grant the role access to it and its tables.`,
    })
  }
  if (exists || canCreate) return
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail:
      `${describeOwner(service)} needs the schema ${schema} for Holdfast's tables, ` +
      `but the role ${role} may not create it`,
    fix: `As the owner of the database, run: create schema ${schema} authorization ${role}`,
  })
}

async function verifyOwner(
  tx: Transaction,
  service: string,
  state: SchemaState,
): Promise<SchemaOwner | undefined> {
  const [owner] = (await tx.query<SchemaOwner>(SELECT_OWNER, [tx.schema])).rows
  if (owner === undefined) return undefined
  const urlSchema = state.urlSchema ?? undefined
  if (!isSameEnvironment(owner, urlSchema)) throw otherUrlSchemaError(owner, urlSchema)
  if (owner.service !== service && owner.service !== WORKER && service !== WORKER) {
    throw new HoldfastError('HF_DB_SHARED', {
      detail: `the services '${owner.service}' and '${service}' share a database and the schema ${tx.schema}`,
      fix: `${SHARING_FIX} If the service was renamed, run: update ${tx.schema}.owner set service = '${service}'`,
    })
  }
  if (isOnPath(owner, state)) return owner
  throw new HoldfastError('HF_DB_SHARED', {
    detail:
      `the schema ${tx.schema} belongs to a copy of ${describeOwner(service)} ` +
      `whose tables are in the schema ${owner.serviceSchema}, which is not in this connection's search_path`,
    fix:
      `${SHARING_FIX} If the tables were moved, run: ` +
      `update ${tx.schema}.owner set service_schema = '${state.serviceSchema}'`,
  })
}

/** Returns the entry for the URL's `?schema=`. A stored owner of `hf` without one has an unknown URL. */
function urlEntriesOf(schema: string, { urlSchema }: SchemaState): readonly string[] {
  const name = urlSchema ?? (schema === DEFAULT_SCHEMA ? 'public' : undefined)
  return name === undefined ? [] : [URL_SCHEMA_ENTRY + name]
}

/** See `worker-shares-its-service-tables`. */
async function assertNotWorkers(
  tx: Transaction,
  service: string,
  state: SchemaState,
  jobs: readonly string[],
): Promise<void> {
  const worker = (await readRelatedOwners(tx, tx.schema)).find(
    (each) => each.schema === DEFAULT_SCHEMA && each.service === WORKER,
  )
  if (worker === undefined || !isSameEnvironment(worker, state.urlSchema ?? undefined)) return
  const job = jobs.find((name) => worker.jobs.includes(name))
  if (job === undefined) return
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail:
      `\`startWorker\` has run '${job}' in the schema hf, ` +
      `and service '${service}' would leave its waiting work behind`,
    fix:
      "Add `schemaName: 'public'` to the service's database, so that it takes over the worker's tables. " +
      `To move '${job}' instead, let its work finish, ` +
      `and run: update hf.owner set jobs = array_remove(jobs, '${job}')`,
  })
}

/** Refuses new tables for a named schema whose work is in older ones (recorded-tables-stay-in-place). */
function assertNotRecorded(
  tx: Transaction,
  others: readonly SchemaOwner[],
  { serviceSchema, urlSchema, exists }: SchemaState,
): void {
  const found = others.find((each) => hasTablesOf(each, serviceSchema ?? 'public'))
  if (found !== undefined)
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail:
        `the work of ?schema=${serviceSchema} is in the schema ${found.schema}, ` +
        `and ${tx.schema} would leave it behind`,
      fix: `Put \`?schema=${serviceSchema}\` in the URL. If an empty schema ${tx.schema} exists, drop it.`,
    })
  const original = others.find(({ schema }) => schema === DEFAULT_SCHEMA)
  if (urlSchema === null || exists || original === undefined) return
  if (urlSchemaOf(original) !== undefined) return
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail:
      'the schema hf is from version 0.2, which ignored `?schema=`, so it may have the work of this URL',
    fix:
      `If it does, run: update hf.owner set jobs = array_append(jobs, '${URL_SCHEMA_ENTRY}${urlSchema}'). ` +
      `If this is another environment, run: create schema ${tx.schema}`,
  })
}

/** Refuses a client whose work a service would never see, because that has a schema of its own. */
async function assertNoService(tx: Transaction, state: SchemaState): Promise<void> {
  if (tx.schema !== DEFAULT_SCHEMA || state.exists) return
  const found = (await readRelatedOwners(tx, tx.schema)).find(
    (each) => each.service !== WORKER && isSameEnvironment(each),
  )
  if (found === undefined) return
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail:
      'a worker has never started in the schema hf, ' +
      `and service '${found.service}' has its work in ${found.schema}`,
    fix: "For a service's work, create the client with `connectSystem`. Otherwise start the worker first.",
  })
}

/**
 * Refuses a service whose tables are in another schema. A service that lost its search path would otherwise
 * start again with empty tables. A copy must not see the original's.
 */
async function assertNotElsewhere(
  tx: Transaction,
  service: string,
  state: SchemaState,
  mayBeCopy = false,
): Promise<void> {
  const owners = await readRelatedOwners(tx, tx.schema)
  const own = owners.find(({ schema }) => schema === tx.schema)
  if (own?.service === service) return
  if (isNamed(tx, service, state))
    return own === undefined ? assertNotRecorded(tx, owners, state) : undefined
  const found = owners.find(
    (each) =>
      each.service === service &&
      (state.urlSchema === null || isSameEnvironment(each, state.urlSchema)) &&
      (!mayBeCopy || (service !== WORKER && isOnPath(each, state))),
  )
  if (found === undefined) return
  const name = urlSchemaOf(found) ?? found.serviceSchema ?? 'public'
  const serviceSchema = found.serviceSchema ?? 'public'
  const [session] = (await tx.query<Session>(SELECT_SESSION, [serviceSchema])).rows
  const { role, path, schema } = session ?? {}
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail:
      `${describeOwner(service)} has its tables in the schemas ${serviceSchema} and ${found.schema}, ` +
      `but this connection's search_path does not begin with ${serviceSchema} (it is: ${path})`,
    fix:
      (service === WORKER
        ? `To use those tables, add \`?schema=${name}\` to this URL. ` +
          `To start another environment, add \`?schema=${state.serviceSchema ?? 'public'}\`. ` +
          'If the role has lost its search path, '
        : `If other processes have \`?schema=${name}\` in their URL, add it to this one. ` +
          `With DATABASE_URL, add \`schemaName: '${serviceSchema}'\` to the service's database. With its own URL, `) +
      `run: alter role ${role} set search_path = ${schema}; ` +
      'do the same for its other roles, and make a pooler reconnect. ' +
      'A dump of a database does not contain this setting. ' +
      'The role also needs usage on that schema (docs/reference/postgres.md#dump-and-restore).',
  })
}

/** The first key is the bytes of 'hold'. */
const LOCK = `select pg_advisory_xact_lock(1752132708, hashtext('hf.owner'))`

const SELECT_STATE = `
  select quote_ident(current_user) as role, ${FIRST_SCHEMA_SQL} as "serviceSchema",
    quote_ident(${FIRST_SCHEMA_SQL}) as "quotedSchema",
    ${FIRST_SCHEMA_SQL} <> coalesce(current_schema(), '') and to_regnamespace(quote_ident(${FIRST_SCHEMA_SQL})) is null
      and has_database_privilege(current_database(), 'create') as "lacksServiceSchema",
    n.oid is not null as exists, coalesce(has_schema_privilege(n.oid, 'usage'), false) as "canUse",
    coalesce(has_schema_privilege(n.oid, 'create'),
      has_database_privilege(current_database(), 'create')) as "canCreate",
    exists (select from pg_class where relnamespace = n.oid and relname = 'owner') as "hasOwner",
    exists (
      select from pg_class join pg_attribute on attrelid = pg_class.oid
      where relnamespace = n.oid and relname = 'owner' and attname = '${SEPARATE_COLUMN}') as "hasSeparateColumn",
    nullif(current_setting('${URL_SCHEMA_SETTING}', true), '') as "urlSchema",
    exists (
      select from pg_settings
      where name = 'search_path'
        and source in ('client', 'session')
        and ${firstOnPathSql('setting')} <> '$user') as "hasOwnPath",
    nullif(current_schemas(false)::text[], '{}') as path
  from (select) as one left join pg_namespace n on nspname = $1`

const SELECT_OWNER = `
  select $1::text as schema, service, service_schema as "serviceSchema", ${OWNER_JOBS_SQL} as jobs
  from hf.owner`

const SELECT_SESSION = `
  select quote_ident(session_user) as role, current_setting('search_path') as path,
    quote_ident($1) as schema`

/** Creates the table. */
export const OWNER_TABLE = `
create table hf.owner (service text primary key, service_schema text, jobs text[] not null default '{}');
comment on table  hf.owner                is 'The one service that may use the tables in this schema';
comment on column hf.owner.service_schema is 'The schema of the service''s own tables';
comment on column hf.owner.jobs           is \
'The names of the jobs that its releases have declared, and the ?schema= of its URL'`

const MARK_SEPARATE = `
alter table hf.owner add column ${SEPARATE_COLUMN} boolean not null default true;
comment on column hf.owner.${SEPARATE_COLUMN} is \
'Exists if the configuration has named this schema, so that other environments ignore it'`
