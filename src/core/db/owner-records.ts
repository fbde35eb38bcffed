/**
 * Reads `hf.owner`, in which each schema of Holdfast records its service and the `?schema=` of its URL.
 * `schema-owner.ts` writes it.
 */
import { HoldfastError } from '../base/errors/error.ts'
import type { Executor } from './connection.ts'
import { DEFAULT_SCHEMA, USABLE_SCHEMAS_SQL } from './framework-schema.ts'

/** Begins the entry of `hf.owner.jobs` that records the `?schema=`. No migration can add a column to that table. */
export const URL_SCHEMA_ENTRY = '?schema='

/**
 * The column that `hf.owner` has if it was created for a schema that the configuration has named (ADR 0145). Other
 * environments find it in the catalog, and so never read or lock a table that may be dropped at any time.
 */
export const SEPARATE_COLUMN = 'is_separate'

/**
 * Begins each name of a job in a table with `SEPARATE_COLUMN`. A client of version 0.4 looks for its job in all schemas,
 * and would otherwise find that of production in a preview too.
 */
export const SEPARATE_JOB_PREFIX = '+'

/** The column `jobs` of `hf.owner`, without that prefix. */
export const OWNER_JOBS_SQL: string = `array(select ltrim(entry, '${SEPARATE_JOB_PREFIX}') from unnest(jobs) as entry)`

/** Returns a SQL condition: the schema with this name has a table of owners that the current role may read. */
export const hasOwnerSql = (schema: string): string => `exists (
  select from pg_catalog.pg_class
  where relnamespace = to_regnamespace(${schema})
    and relname = 'owner'
    and has_table_privilege(oid, 'select'))`

/** Selects the usable schemas with an owner. Of those with `SEPARATE_COLUMN`, it selects only the one in `$1`. */
const SELECT_RELATED = `
  select name
  from (${USABLE_SCHEMAS_SQL}) as usable
  where ${hasOwnerSql('name')}
    and (name = $1::text or not exists (
      select from pg_catalog.pg_attribute
      join pg_catalog.pg_class on pg_class.oid = attrelid
      where relnamespace = to_regnamespace(name)
        and relname = 'owner'
        and attname = '${SEPARATE_COLUMN}'))
  order by name
  limit 1000`

/** A row of `hf.owner`. */
export interface SchemaOwner {
  /** The schema of Holdfast's tables. */
  readonly schema: string
  readonly service: string
  /** The schema of the service's own tables. */
  readonly serviceSchema: string | null
  readonly jobs: readonly string[]
}

/** Returns the owners of schemas that satisfy `hasOwnerSql`. */
export async function readOwners(
  executor: Executor,
  schemas: readonly string[],
): Promise<readonly SchemaOwner[]> {
  if (schemas.length === 0) return []
  // The quotes keep a transaction from replacing `hf` with its own schema.
  const selects = schemas.map(
    (name) => `
      select json_build_object(
        'schema', '${name}', 'service', service, 'serviceSchema', service_schema,
        'jobs', ${OWNER_JOBS_SQL})::text as owner
      from "${name}".owner`,
  )
  const { rows } = await executor.query<{ owner: string }>(selects.join(' union all '), [])
  return rows.map(({ owner }) => JSON.parse(owner))
}

/** Returns the owner of `own`, and those of all schemas that are not known to belong to another environment. */
export async function readRelatedOwners(
  executor: Executor,
  own: string,
): Promise<readonly SchemaOwner[]> {
  const { rows } = await executor.query<{ name: string }>(SELECT_RELATED, [own])
  return readOwners(
    executor,
    rows.map(({ name }) => name),
  )
}

/** Returns the value of the `?schema=` that an owner has recorded. */
export function urlSchemaOf({ jobs }: Pick<SchemaOwner, 'jobs'>): string | undefined {
  return jobs.find((each) => each.startsWith(URL_SCHEMA_ENTRY))?.slice(URL_SCHEMA_ENTRY.length)
}

/**
 * True if a URL with this `?schema=` belongs to the owner's environment. As in Prisma, a URL without the parameter
 * means `public`. A parameter that only repeats the schema of the owner's tables says nothing more than that.
 */
export function isSameEnvironment(owner: SchemaOwner, urlSchema = 'public'): boolean {
  const recorded = urlSchemaOf(owner) ?? 'public'
  const isNeutral = (name: string): boolean =>
    name === 'public' || (owner.schema !== DEFAULT_SCHEMA && name === owner.serviceSchema)
  return recorded === urlSchema || (isNeutral(recorded) && isNeutral(urlSchema))
}

/** Creates the error for a URL that leads to the owner's tables, but does not satisfy `isSameEnvironment`. */
export function otherUrlSchemaError(
  owner: SchemaOwner,
  urlSchema: string | undefined,
): HoldfastError {
  const recorded = urlSchemaOf(owner)
  const entry = URL_SCHEMA_ENTRY + (urlSchema ?? 'public')
  const kept = recorded ? `array_remove(jobs, '${URL_SCHEMA_ENTRY}${recorded}')` : 'jobs'
  const separate = owner.schema === DEFAULT_SCHEMA ? 'a `?schema=`' : 'a database'
  return new HoldfastError('HF_DB_SHARED', {
    detail:
      `the schema ${owner.schema} has the work of a database URL with ${URL_SCHEMA_ENTRY}${recorded ?? 'public'}, ` +
      `but this URL has ${urlSchema === undefined ? 'none' : entry}. A URL without that parameter means public`,
    fix:
      'Give all workers, clients and commands of one environment the same parameter. ' +
      `If this is another environment, give it ${separate} of its own. ` +
      `If the work belongs to this URL, run: update ${owner.schema}.owner set jobs = array_append(${kept}, '${entry}')`,
  })
}
