/**
 * Names the schema that holds Holdfast's tables, so that services can share a database (ADR 0051).
 *
 * Holdfast's SQL is written with the schema `hf`. A service whose own tables are in the schema
 * `orders` has Holdfast's in `hf_orders`, and the name is replaced just before a statement is sent.
 *
 * Invariants:
 *   S1. Only the text of Holdfast's own statements is changed: never a parameter, a statement of
 *       the application, or a script.
 *   S2. The name is a valid identifier without quotes.
 */
import { assert, HoldfastError } from '../base/errors/index.ts'
import type { Rows } from '../model/index.ts'
import type { Executor } from './connection.ts'
import type { Transaction } from './database.ts'

/** The schema that Holdfast's SQL is written with. */
export const DEFAULT_SCHEMA = 'hf'

/** Selects the name of each schema that has Holdfast's tables and that the current role may use. */
export const USABLE_SCHEMAS_SQL: string = `
  select nspname::text as name from pg_catalog.pg_namespace n
  where nspname ~ '^hf(_[a-z0-9_]+)?$' and has_schema_privilege(n.oid, 'usage') and exists (
    select from pg_catalog.pg_class where relnamespace = n.oid and relname = 'migration')`

/** The schema that belongs to the first schema of the search path. It need not exist. */
const OWN_SCHEMA = `(case
  when coalesce(current_schema(), 'public') in ('public', 'pg_catalog') then 'hf'
  when current_schema() ~ '^[a-z0-9_]{1,40}$' then 'hf_' || current_schema()
  else 'hf_' || left(encode(sha256(convert_to(current_schema(), 'UTF8')), 'hex'), 16) end)`

/**
 * A SQL expression for the schema of a service's connection. An existing `hf` remains in use when
 * a schema is added to the front of the search path.
 */
export const SERVICE_SCHEMA_SQL: string = `(case
  when to_regnamespace(${OWN_SCHEMA}) is null and 'hf' in (${USABLE_SCHEMAS_SQL}) then 'hf'
  else ${OWN_SCHEMA} end)`

/** An ORM may use any search path, so a role that has access to only one schema gets that one. */
const CALLER_SCHEMA = `coalesce((select min(name) from (${USABLE_SCHEMAS_SQL}) as usable
    having count(*) = 1 and to_regnamespace(nullif(${OWN_SCHEMA}, 'hf')) is null),
  ${SERVICE_SCHEMA_SQL})`

/** A role that has access to several schemas may get the wrong one, so its owner is checked. */
const SELECT_CALLER_SCHEMA = `
  select schema, case when (select count(*) from (${USABLE_SCHEMAS_SQL}) as usable) > 1 then (
      select relname::text from pg_catalog.pg_class where relnamespace = to_regnamespace(schema)
        and relname = 'owner' and has_table_privilege(oid, 'select')) end as "ownerTable"
  from (select ${CALLER_SCHEMA} as schema) as caller`

/** Replaces `hf.` in one of Holdfast's own statements or channel names. */
export function qualify(text: string, schema: string = DEFAULT_SCHEMA): string {
  if (schema === DEFAULT_SCHEMA) return text
  assert(/^hf_[a-z0-9_]+$/.test(schema), "the name of Holdfast's schema needs no quotes")
  return text.replaceAll(/\bhf\./g, `${schema}.`)
}

interface CallerSchema {
  readonly schema: string
  /** The service that owns the schema, if there are others to confuse it with. */
  readonly owner?: string | undefined
}

const schemasByExecutor = new WeakMap<Executor, CallerSchema>()

/**
 * Returns an executor for Holdfast's statements on top of one that the application supplied. Unless
 * that executor knows its schema, the first use costs one query, or two if it can use several schemas.
 * With `service`, its statements fail with HF_DB_SHARED if the schema is another service's.
 */
export function inFrameworkSchema(executor: Executor, service?: string): Executor {
  return {
    '~schema': DEFAULT_SCHEMA,
    query<Row>(text: string, params?: readonly unknown[]) {
      const run = ({ schema, owner }: CallerSchema): Promise<Rows<Row>> =>
        service === undefined || owner === undefined || owner === service
          ? executor.query(qualify(text, schema), params)
          : Promise.reject(foreignSchemaError(service, schema, owner))
      const schema = executor['~schema']
      const known = schema === undefined ? schemasByExecutor.get(executor) : { schema }
      return known === undefined ? find(executor).then(run) : run(known)
    },
  }
}

async function find(executor: Executor): Promise<CallerSchema> {
  const { rows } = await executor.query<{ schema?: string; ownerTable?: string | null }>(
    SELECT_CALLER_SCHEMA,
    [],
  )
  const { schema = DEFAULT_SCHEMA, ownerTable } = rows[0] ?? {}
  const owners =
    ownerTable === 'owner'
      ? await executor.query<{ service: string }>(`select service from ${schema}.owner`, [])
      : undefined
  const found = { schema, owner: owners?.rows[0]?.service }
  schemasByExecutor.set(executor, found)
  return found
}

function foreignSchemaError(service: string, schema: string, owner: string): HoldfastError {
  return new HoldfastError('HF_DB_SHARED', {
    detail: `a transaction of service '${service}' would use the schema ${schema}, which belongs to service '${owner}'`,
    fix: "Give the application's connections the same search_path as the service's database URL.",
  })
}

/** Runs Holdfast's statements in a handler's transaction, without the handler's role. */
export function frameworkExecutor(tx: Transaction): Executor {
  return { '~schema': tx['~schema'], query: (text, params) => tx.frameworkQuery(text, params) }
}
