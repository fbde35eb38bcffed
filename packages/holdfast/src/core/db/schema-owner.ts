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
 */
import { HoldfastError, isHoldfastError } from '../base/errors/error.ts'
import type { Database, Transaction } from './database.ts'
import { inspectUnrecorded } from './emptied-schema.ts'
import { WORKER } from '../model/worker-name.ts'
import {
  DEFAULT_SCHEMA,
  FIRST_SCHEMA_SQL,
  OWNED_SCHEMAS_SQL,
  qualify,
  readOwners,
  SERVICE_SCHEMA_SQL,
  URL_SCHEMA_ENTRY,
  URL_SCHEMA_SETTING,
  urlEntryOf,
} from './framework-schema.ts'

interface SchemaState {
  readonly role: string
  readonly serviceSchema: string | null
  readonly lacksServiceSchema: boolean
  readonly exists: boolean
  readonly canUse: boolean
  readonly canCreate: boolean
  readonly hasOwner: boolean
  /** The URL's `?schema=`, with that prefix. */
  readonly urlEntry: string | null
  /** The schema of Holdfast's tables that the search path stands for. */
  readonly pathSchema: string
}

interface Owner {
  readonly service: string
  readonly schema: string | null
  readonly jobs: readonly string[]
  readonly isOnPath: boolean
}

interface Session {
  readonly role: string
  readonly path: string
  readonly schema: string
}

const SHARING_FIX = 'Give each its own schema or database.'

function describeOwner(name: string): string {
  return name === WORKER ? 'the worker' : `service '${name}'`
}

/**
 * Verifies that Holdfast's tables belong to `service`, and records that if they have no owner yet. It also records
 * the names of its `jobs`, by which an application's own transaction finds the tables.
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
  {
    dryRun = false,
    jobs = [],
  }: { readonly dryRun?: boolean; readonly jobs?: readonly { readonly name: string }[] } = {},
): Promise<void> {
  if (database.isServer !== true) return
  await database.transaction({ timeoutMs: 30_000, lockTimeoutMs: 30_000 }, async (tx) => {
    await tx.query(LOCK)
    const [state] = (await tx.query<SchemaState>(SELECT_STATE, [tx.schema])).rows
    if (state === undefined) return
    let owner: Owner | undefined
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
      await assertNotElsewhere(tx, service, state, isNewCopy(tx, state))
    const added = jobs
      .map(({ name }) => name)
      .concat(effectiveUrlEntry(tx.schema, state) ?? [])
      .filter((name) => !owner?.jobs.includes(name))
    if (
      tx.schema !== DEFAULT_SCHEMA &&
      (service !== WORKER || state.urlEntry === null) &&
      added.length > 0
    )
      await assertNotWorkers(tx, service, added)
    // Another role runs the migrations, and will record the owner.
    if (dryRun || !(state.canCreate || state.hasOwner)) return
    // The owner's row may still arrive, and this one would make its restore fail.
    if (
      state.hasOwner &&
      owner === undefined &&
      (await inspectUnrecorded(tx))?.state === 'incomplete'
    )
      return
    if (state.lacksServiceSchema) await tx.script(`create schema "${state.serviceSchema}"`)
    if (!state.exists) await tx.script(`create schema ${tx.schema}`)
    if (!state.hasOwner) await assertOnOwnSchema(tx, service, state)
    if (!state.hasOwner) await tx.script(qualify(OWNER_TABLE, tx.schema))
    const name = service === WORKER ? (owner?.service ?? WORKER) : service
    if (owner === undefined)
      await tx.query('insert into hf.owner values ($1, $2, $3)', [name, state.serviceSchema, added])
    else if (name !== owner.service || added.length > 0)
      await tx.query('update hf.owner set service = $1, jobs = jobs || $2::text[]', [name, added])
  })
}

/** A second copy of a service is set up by creating Holdfast's schema for it. Anything else may be a renamed schema. */
function isNewCopy({ schema }: Transaction, state: SchemaState | undefined): boolean {
  return schema !== DEFAULT_SCHEMA && state?.exists === true && state.canCreate && !state.hasOwner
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
    await assertNotElsewhere(tx, service, state, isNewCopy(tx, state))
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
): Promise<Owner | undefined> {
  const [owner] = (await tx.query<Owner>(SELECT_OWNER)).rows
  if (owner === undefined) return undefined
  assertSameUrlSchema(tx.schema, owner, state)
  if (owner.service !== service && owner.service !== WORKER && service !== WORKER) {
    throw new HoldfastError('HF_DB_SHARED', {
      detail: `the services '${owner.service}' and '${service}' share a database and the schema ${tx.schema}`,
      fix: `${SHARING_FIX} If the service was renamed, run: update ${tx.schema}.owner set service = '${service}'`,
    })
  }
  if (owner.isOnPath) return owner
  throw new HoldfastError('HF_DB_SHARED', {
    detail:
      `the schema ${tx.schema} belongs to a copy of ${describeOwner(service)} ` +
      `whose tables are in the schema ${owner.schema}, which is not in this connection's search_path`,
    fix:
      `${SHARING_FIX} If the tables were moved, run: ` +
      `update ${tx.schema}.owner set service_schema = '${state.serviceSchema}'`,
  })
}

/**
 * Returns the entry for the URL's `?schema=`. As in Prisma, a URL without the parameter means `public`. Only
 * an owner that version 0.2 has written then has no entry.
 */
function effectiveUrlEntry(schema: string, { urlEntry }: SchemaState): string | null {
  return urlEntry ?? (schema === DEFAULT_SCHEMA ? `${URL_SCHEMA_ENTRY}public` : null)
}

/** See `different-schemas-never-share-tables`. */
function assertSameUrlSchema(schema: string, owner: Owner, state: SchemaState): void {
  const { pathSchema, role } = state
  const urlEntry = effectiveUrlEntry(schema, state)
  const recorded = urlEntryOf(owner)
  if (urlEntry === null || recorded === undefined || recorded === urlEntry) return
  const separate =
    pathSchema === schema
      ? 'give it its own database'
      : 'add `options=-csearch_path=<schema>` to the URLs of both, ' +
        `and run: create schema ${pathSchema} authorization ${role}`
  throw new HoldfastError('HF_DB_SHARED', {
    detail:
      `the schema ${schema} has the work of a database URL with ${recorded}, ` +
      `but this URL has ${state.urlEntry ?? 'none'}. A URL without that parameter means public`,
    fix:
      'All processes of one application need the same parameter. ' +
      `If this is another application or environment, ${separate}. ` +
      `If the tables were moved, run: update ${schema}.owner set jobs = array_remove(jobs, '${recorded}')`,
  })
}

/**
 * True if another owner belongs to a different application (different-schemas-never-share-tables). If that owner has no
 * `?schema=`, an operator separates the two by creating Holdfast's schema for this one.
 */
function isOtherApplication(
  schema: string,
  other: Owner,
  { urlEntry, exists }: SchemaState,
): boolean {
  if (urlEntry === null) return false
  const recorded = urlEntryOf(other)
  return recorded === undefined ? exists && schema !== DEFAULT_SCHEMA : recorded !== urlEntry
}

/** See `worker-shares-its-service-tables`. */
async function assertNotWorkers(
  tx: Transaction,
  service: string,
  jobs: readonly string[],
): Promise<void> {
  const { rows } = await tx.query<{ name: string }>(OWNED_SCHEMAS_SQL)
  const owners = await readOwners(
    tx,
    rows.some(({ name }) => name === DEFAULT_SCHEMA) ? [DEFAULT_SCHEMA] : [],
  )
  const job = jobs.find((name) =>
    owners.some((each) => each.service === WORKER && each.jobs.includes(name)),
  )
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

/**
 * Refuses a service whose tables are in another schema. A service that lost its search path would otherwise
 * start again with empty tables. A copy must not see the original's.
 */
async function assertNotElsewhere(
  tx: Transaction,
  service: string,
  state: SchemaState | undefined,
  mayBeCopy = false,
): Promise<void> {
  const { rows } = await tx.query<{ name: string }>(OWNED_SCHEMAS_SQL)
  let found: { readonly name: string; readonly schema: string } | undefined
  for (const { name } of rows) {
    // The quotes keep the transaction from replacing `hf` with its own schema.
    const text = qualify(SELECT_OWNER, name).replace(' hf.', ' "hf".')
    const [owner] = (await tx.query<Owner>(text)).rows
    if (owner?.service !== service) continue
    if (name === tx.schema) return
    if (state !== undefined && isOtherApplication(tx.schema, owner, state)) continue
    if (!mayBeCopy || owner.isOnPath) found ??= { name, schema: owner.schema ?? 'public' }
  }
  if (found === undefined) return
  const [session] = (await tx.query<Session>(SELECT_SESSION, [found.schema])).rows
  const { role, path, schema } = session ?? {}
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail:
      `${describeOwner(service)} has its tables in the schemas ${found.schema} and ${found.name}, ` +
      `but this connection's search_path does not begin with ${found.schema} (it is: ${path})`,
    fix:
      `If other processes have \`?schema=${found.schema}\` in their URL, add it to this one. ` +
      (service === WORKER
        ? 'Otherwise, '
        : `With DATABASE_URL, add \`schemaName: '${found.schema}'\` to the service's database. With its own URL, `) +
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
    ${FIRST_SCHEMA_SQL} <> coalesce(current_schema(), '') and to_regnamespace(quote_ident(${FIRST_SCHEMA_SQL})) is null
      and has_database_privilege(current_database(), 'create') as "lacksServiceSchema",
    n.oid is not null as exists, coalesce(has_schema_privilege(n.oid, 'usage'), false) as "canUse",
    coalesce(has_schema_privilege(n.oid, 'create'),
      has_database_privilege(current_database(), 'create')) as "canCreate",
    exists (select from pg_class where relnamespace = n.oid and relname = 'owner') as "hasOwner",
    '${URL_SCHEMA_ENTRY}' || nullif(current_setting('${URL_SCHEMA_SETTING}', true), '') as "urlEntry",
    ${SERVICE_SCHEMA_SQL} as "pathSchema"
  from (select) as one left join pg_namespace n on nspname = $1`

const SELECT_OWNER = `
  select service, service_schema as schema, jobs,
    coalesce(service_schema = any(current_schemas(false)) or current_schema() is null, true) as "isOnPath"
  from hf.owner`

const SELECT_SESSION = `
  select quote_ident(session_user) as role, current_setting('search_path') as path,
    quote_ident($1) as schema`

const OWNER_TABLE = `
create table hf.owner (service text primary key, service_schema text, jobs text[] not null default '{}');
comment on table  hf.owner                is 'The one service that may use the tables in this schema';
comment on column hf.owner.service_schema is 'The schema of the service''s own tables';
comment on column hf.owner.jobs           is \
'The names of the jobs that its releases have declared, and the ?schema= of its URL'`
