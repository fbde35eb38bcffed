/**
 * Names the schema that holds Holdfast's tables, so that services can share a database (ADR 0051).
 *
 * Holdfast's SQL is written with the schema `hf`. A service whose own tables are in the schema
 * `orders` has Holdfast's in `hf_orders`, and the name is replaced just before a statement is sent.
 *
 * Invariants:
 *   only-own-statements-are-rewritten: Only the text of Holdfast's own statements is changed: never a parameter, a
 *     statement of the application, or a script.
 *   schema-name-needs-no-quotes: The name is a valid identifier without quotes.
 */
import { assert } from '../base/errors/assert.ts'
import { HoldfastError } from '../base/errors/error.ts'
import { WORKER } from '../model/worker-name.ts'
import type { Executor } from './connection.ts'
import type { Transaction } from './database.ts'
import { markIfEmptied } from './emptied-schema.ts'

/** The schema that Holdfast's SQL is written with. */
export const DEFAULT_SCHEMA = 'hf'

/** Selects the name of each schema that has Holdfast's tables and that the current role may use. */
export const USABLE_SCHEMAS_SQL: string = `
  select nspname::text as name from pg_catalog.pg_namespace n
  where nspname ~ '^hf(_[a-z0-9_]+)?$' and has_schema_privilege(n.oid, 'usage') and exists (
    select from pg_catalog.pg_class where relnamespace = n.oid and relname = 'migration')`

/** The setting in which a connection has the value of its URL's `?schema=`. */
export const URL_SCHEMA_SETTING = 'holdfast.url_schema'

/** Begins the entry of `hf.owner.jobs` that records this value. No migration can add a column to that table. */
export const URL_SCHEMA_ENTRY = '?schema='

const FIRST_ON_PATH = `btrim(split_part(current_setting('search_path'), ',', 1), ' "')`

/** A SQL expression for the first schema of the search path. It need not exist yet. */
export const FIRST_SCHEMA_SQL: string = `(case when ${FIRST_ON_PATH} ~ '^[a-z0-9_]{1,40}$' then ${FIRST_ON_PATH} else current_schema()::text end)`

/** A SQL expression for the schema of Holdfast's tables that belongs to the connection's search path. */
export const SERVICE_SCHEMA_SQL: string = `(select case
  when coalesce(name, 'public') in ('public', 'pg_catalog') then 'hf'
  when name ~ '^[a-z0-9_]{1,40}$' then 'hf_' || name
  else 'hf_' || left(encode(sha256(convert_to(name, 'UTF8')), 'hex'), 16) end from (select ${FIRST_SCHEMA_SQL}) as first(name))`

/** Selects those of the usable schemas whose owner the current role may read. */
export const OWNED_SCHEMAS_SQL: string = `
  select name from (${USABLE_SCHEMAS_SQL}) as usable
  where exists (select from pg_catalog.pg_class where relnamespace = to_regnamespace(name)
    and relname = 'owner' and has_table_privilege(oid, 'select'))
  order by name limit 1000`

const MAYBE_EMPTIED_SQL = `
  -- The schemas whose table "restore", which normally has one row, is new or truncated.
  select relnamespace::regnamespace::text
  from pg_catalog.pg_class
  where relname = 'restore'
    -- Reading the size takes a lock, so the application's tables are ruled out first.
    and case when relnamespace::regnamespace::text ~ '^hf(_|$)' then pg_relation_size(oid) = 0 end
    and current_setting('transaction_read_only') = 'off'`

const OUTDATED_SQL = `
  -- The schemas that lack a function which version 0.3 has added.
  select name
  from (${USABLE_SCHEMAS_SQL}) as usable
  where to_regproc(name || '.notify_at_commit') is null`

// Lists are read as JSON text, because an application's driver can have its own type parsers.
const SELECT_SCHEMAS = `
  select ${SERVICE_SCHEMA_SQL} as own, to_json(array(${USABLE_SCHEMAS_SQL}))::text as usable,
    to_json(array(${OWNED_SCHEMAS_SQL}))::text as owned,
    to_json(array(${MAYBE_EMPTIED_SQL}))::text as emptied, ${FIRST_ON_PATH} as path,
    current_setting('search_path') as search,
    (select count(*) from pg_catalog.pg_namespace where nspname ~ '^hf(_|$)')::text as total,
    to_json(array(${OUTDATED_SQL}))::text as outdated`

/** Replaces `hf.` in one of Holdfast's own statements or channel names. */
export function qualify(text: string, schema: string = DEFAULT_SCHEMA): string {
  if (schema === DEFAULT_SCHEMA) return text
  assert(/^hf_[a-z0-9_]+$/.test(schema), "the name of Holdfast's schema needs no quotes")
  return text.replaceAll(/\bhf\./g, `${schema}.`)
}

/** Says whose tables a caller needs: those of a service, or else of whatever lists a job. */
export interface WantedTables {
  readonly service: string | undefined
  readonly job?: string
}

/** A row of `hf.owner`. */
export interface SchemaOwner {
  readonly schema: string
  readonly service: string
  readonly jobs: readonly string[]
}

interface Schemas {
  /** The one that belongs to the search path, or else the only one. */
  readonly fallback: string
  /** True if the fallback must not be used without an owner. */
  readonly isMissing: boolean
  /** Empty if the search path leads to the only schema. */
  readonly owners: readonly SchemaOwner[]
  /** False if the connection has the server's default search path. */
  readonly hasOwnPath: boolean
  /** Those that may be emptied, and that this executor has not marked yet. */
  readonly unmarked: Set<string>
  /** Those that version 0.3 has not migrated. */
  readonly outdated: readonly string[]
  readonly searchPath: string
}

const schemasByExecutor = new WeakMap<Executor, Schemas>()
const clients = new WeakMap<Executor, object>()

/** The last lookup of each client whose database has only one schema of Holdfast. */
const schemasByClient = new WeakMap<object, Schemas>()

const clientOf = (executor: Executor): object => clients.get(executor) ?? executor

/** Names an object that outlives the executor's transaction, and that always leads to the same database. */
export function registerClient(executor: Executor, client: object): void {
  clients.set(executor, client)
}

/**
 * Returns what the executor's client has found before. It may be outdated (server-confirms-remembered-schema in
 * `producer.ts`).
 */
export function recallSchema(
  executor: Executor,
  wanted: WantedTables,
): { readonly schema: string; readonly searchPath: string } | undefined {
  const schemas = schemasByClient.get(clientOf(executor))
  if (schemas === undefined) return undefined
  const schema = chooseSchema(schemas, wanted)
  return typeof schema === 'string' ? { schema, searchPath: schemas.searchPath } : undefined
}

/** Makes the next transaction of the executor's client look the schema up. */
export function forgetSchema(executor: Executor): void {
  schemasByClient.delete(clientOf(executor))
}

/**
 * Returns an executor for Holdfast's statements on top of one that the application supplied. Unless that executor
 * knows its schema, the first use costs one query, or two if the search path does not lead to the only schema.
 */
export function inFrameworkSchema(executor: Executor, wanted?: WantedTables): Executor {
  return {
    '~schema': DEFAULT_SCHEMA,
    query<Row>(text: string, params?: readonly unknown[]) {
      const schema = executor['~schema']
      if (schema !== undefined) return executor.query<Row>(qualify(text, schema), params)
      return findSchema(executor, wanted).then((found) =>
        executor.query<Row>(qualify(text, found), params),
      )
    },
  }
}

/**
 * Chooses the schema, and prepares it for writes if it is emptied.
 *
 * @throws HF_CONFIG_INVALID, HF_MIGRATION_INCOMPATIBLE (effect none)
 */
export async function findSchema(executor: Executor, wanted?: WantedTables): Promise<string> {
  if (executor['~schema'] !== undefined) return executor['~schema']
  const schemas = schemasByExecutor.get(executor) ?? (await readSchemas(executor))
  const schema = chooseSchema(schemas, wanted)
  if (typeof schema !== 'string') throw schema
  if (schemas.outdated.includes(schema)) throw outdatedSchemaError()
  if (schemas.unmarked.delete(schema))
    await markIfEmptied({ query: (text, params) => executor.query(qualify(text, schema), params) })
  return schema
}

/** Creates the error for tables that version 0.3 has not migrated. */
export function outdatedSchemaError(): HoldfastError {
  return new HoldfastError('HF_MIGRATION_INCOMPATIBLE', {
    detail: 'the tables are from Holdfast 0.2 or earlier, and must be upgraded to 0.3 first',
    fix: 'Run `holdfast migrate` with version 0.3, and deploy 0.3 to all instances. Then deploy this version (docs/library/upgrades.md).',
  })
}

async function readSchemas(executor: Executor): Promise<Schemas> {
  const { rows } = await executor.query<Record<string, string>>(SELECT_SCHEMAS, [])
  const {
    own = DEFAULT_SCHEMA,
    usable = `["${own}"]`,
    owned = '[]',
    emptied = '[]',
    path = 'public',
    search = '',
    outdated = '[]',
    total,
  } = rows[0] ?? {}
  const [first, ...others]: string[] = JSON.parse(usable)
  const owners =
    first === own && others.length === 0 ? [] : await readOwners(executor, JSON.parse(owned))
  const unmarked = new Set<string>(JSON.parse(emptied))
  // Emptied schemas have no owners, so nothing says which of several is the right one.
  const isUndecided = others.length > 0 && unmarked.size > 0 && own === DEFAULT_SCHEMA
  const found = {
    fallback: others.length === 0 ? (first ?? own) : own,
    isMissing: first === undefined || isUndecided || owners.length > 0,
    owners: owners.filter((each) => !isForOtherPath(each, path)),
    hasOwnPath: path !== '$user',
    unmarked,
    outdated: JSON.parse(outdated),
    searchPath: search,
  }
  schemasByExecutor.set(executor, found)
  if (total === '1' && found.outdated.length === 0) schemasByClient.set(clientOf(executor), found)
  else forgetSchema(executor)
  return found
}

/** Returns the `?schema=` that an owner has recorded, with that prefix. */
export function urlEntryOf({ jobs }: Pick<SchemaOwner, 'jobs'>): string | undefined {
  return jobs.find((each) => each.startsWith(URL_SCHEMA_ENTRY))
}

/** True if the tables were created for one `?schema=`, and the application's search path begins with another. */
function isForOtherPath(owner: SchemaOwner, path: string): boolean {
  if (owner.schema === DEFAULT_SCHEMA || ['', '$user', 'public'].includes(path)) return false
  const recorded = urlEntryOf(owner)
  return recorded !== undefined && recorded !== URL_SCHEMA_ENTRY + path
}

/** Returns the owners of some of the `OWNED_SCHEMAS_SQL`. */
export async function readOwners(
  executor: Executor,
  schemas: readonly string[],
): Promise<readonly SchemaOwner[]> {
  if (schemas.length === 0) return []
  // The quotes keep a transaction from replacing `hf` with its own schema.
  const selects = schemas.map(
    (name) =>
      `select json_build_object('schema', '${name}', 'service', service, 'jobs', jobs)::text as owner from "${name}".owner`,
  )
  const { rows } = await executor.query<{ owner: string }>(selects.join(' union all '), [])
  return rows.map(({ owner }) => JSON.parse(owner))
}

function chooseSchema(
  { fallback, isMissing, owners, hasOwnPath }: Schemas,
  wanted?: WantedTables,
): string | HoldfastError {
  if (wanted === undefined) return fallback
  const { service, job = '' } = wanted
  const matches = owners.filter((each) =>
    service === undefined ? each.jobs.includes(job) : each.service === service,
  )
  const [only, second] = matches
  if (only !== undefined && second === undefined) return only.schema
  const owner = owners.find(({ schema }) => schema === fallback)
  // A job can be enqueued before the release that lists it has started, but only where the worker will look.
  const isWorkers =
    service === undefined &&
    owner !== undefined &&
    (fallback === DEFAULT_SCHEMA || owner.service === WORKER)
  // Prisma's driver adapters keep the default path whatever their `?schema=` is, so that path cannot choose between two values.
  const isAmbiguous =
    !hasOwnPath &&
    matches.some((each) => each.schema !== fallback && urlEntryOf(each) !== undefined)
  if (
    owners.length === 0
      ? !isMissing || job === ''
      : !isAmbiguous && (isWorkers || matches.some((each) => each === owner))
  )
    return fallback
  const subject = service === undefined ? `a worker with '${job}'` : `service '${service}'`
  return new HoldfastError('HF_CONFIG_INVALID', {
    detail: `${subject} has ${only ? 'tables in several schemas' : 'never started on this database'}`,
    fix: only
      ? `Give the application's connections the search_path of one of them: ${matches.map(({ schema }) => schema).join(', ')}. In a URL, that is \`options=-csearch_path=public\` for hf, and \`options=-csearch_path=app\` for hf_app.`
      : "Give `connect` a database, await `startWorker` first, or run `holdfast migrate`. Check that they use the same database, and that this role may use Holdfast's schema.",
  })
}

/** Runs Holdfast's statements in a handler's transaction, without the handler's role. */
export function frameworkExecutor(tx: Transaction): Executor {
  return { '~schema': tx['~schema'], query: (text, params) => tx.frameworkQuery(text, params) }
}
