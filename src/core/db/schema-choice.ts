/**
 * Decides in which schema a client keeps its work (ADR 0145).
 *
 * A client often writes through a connection of the application, whose driver knows nothing of `?schema=`. So the
 * client's own configuration names the schema, and the connection's does only if the client's names none.
 *
 * Invariants:
 *   configuration-names-the-schema: The schema follows from the configuration of the client and of its connection.
 *     What other environments have stored never changes it, and a missing schema is never replaced by another.
 *   recorded-tables-stay-in-place: Earlier versions have kept the tables of some URLs with `?schema=` in the schema of
 *     the plain URL. They are used there only by a URL with the value that their owner has recorded.
 *   two-environments-are-refused: If the connection belongs to another schema that has Holdfast's tables, the call
 *     would mix the work of one environment with the data of another, and is refused.
 *   own-tables-are-not-bypassed: A connection to the default schema can serve a client that only wants a separate
 *     queue. If the client's schema has tables of the application, its work is meant for those. The connection is then
 *     refused if its schema has Holdfast's tables too, or a table with the same name.
 */
import { HoldfastError } from '../base/errors/error.ts'
import { WORKER } from '../model/worker-name.ts'
import type { Executor } from './connection.ts'
import {
  DEFAULT_SCHEMA,
  FIRST_SCHEMA_SQL,
  firstOnPathSql,
  frameworkSchemaSql,
  manualUpgradeError,
  toPathElement,
} from './framework-schema.ts'
import {
  hasOwnerSql,
  isSameEnvironment,
  otherUrlSchemaError,
  readOwners,
  readRelatedOwners,
  type SchemaOwner,
  urlSchemaOf,
} from './owner-records.ts'

/** What the configuration of a client says about its schema. */
export interface SchemaConfig {
  /** The `?schema=` of its URL. */
  readonly urlSchema?: string | undefined
  /** The first schema of the search path in its startup options. */
  readonly pathSchema?: string | undefined
  /** True if a search path that was set after connecting counts as configuration, and not as a switch of tenants. */
  readonly followsSearchPath: boolean
}

/** What the configuration of a SQL library says about its schema, if the search path does not show it. */
export interface LibrarySchema {
  /** The schema that its options or its URL name. */
  readonly named: string | undefined
  /** The schema that it writes into the statements of its models. */
  readonly ofModels: string | undefined
}

/** The service whose tables a call needs. */
export interface WantedService {
  readonly name: string
  /** The schema that it has in a database which it shares with other services. */
  readonly schemaName: string
  /** True if the call names no service, and is for this one only if the client has no tables of its own. */
  readonly isImplied: boolean
}

/** The state of Holdfast's schema for one schema of the application. */
export interface Candidate {
  /** The schema of the application. */
  readonly name: string
  readonly schema: string
  /** True if the schema of the application has a table. */
  readonly hasApplicationTables: boolean
  readonly exists: boolean
  /** True if it has Holdfast's tables, and either the current role or that of the session may use them. */
  readonly isUsable: boolean
  readonly hasOwner: boolean
  /** True if its table `restore`, which normally has one row, is new or truncated. */
  readonly mayBeEmptied: boolean
  /** True if it has no `notify_at_commit`. Unlike `hf.migration`, the catalog needs no privilege. */
  readonly isOutdated: boolean
}

/** What one connection reveals. */
export interface Candidates {
  readonly database: string
  readonly searchPath: string
  /** The one that the configuration names. */
  readonly own: Candidate
  /** The one to which the connection's statements lead now. */
  readonly connection: Candidate
  /** The one to which the statements of its library's models lead. Without such models, it equals `connection`. */
  readonly models: Candidate
  /** That of the wanted service. */
  readonly declared: Candidate
}

/** The first schema of the search path with which the session has begun. */
const INITIAL_SCHEMA_SQL = `case
  -- The view of the settings is slow, and the default path needs none.
  when starts_with(current_setting('search_path'), '"$user"') and current_user = session_user
    then current_schema()::text
  else (
    select case
      when first <> '$user' then first
      when has_schema_privilege(to_regnamespace(quote_ident(session_user)), 'usage') then session_user::text
    end
    from (select ${firstOnPathSql('reset_val')} from pg_catalog.pg_settings where name = 'search_path') as path(first))
  end`

/** Returns a SQL expression for the `Candidate` of a schema of the application. */
const candidateSql = (name: string): string => `(
  select json_build_object(
    'name', name,
    'schema', schema,
    -- Unlike pg_class, pg_depend has an index that begins with the schema.
    'hasApplicationTables', exists (
      select from pg_catalog.pg_depend
      where refclassid = 'pg_catalog.pg_namespace'::regclass
        and refobjid = to_regnamespace(quote_ident(name))
        and classid = 'pg_catalog.pg_class'::regclass
        and (select relkind from pg_catalog.pg_class where oid = objid) in ('r', 'p')),
    'exists', namespace is not null,
    'isUsable', coalesce(
      is_usable or has_tables and has_schema_privilege(session_user, namespace, 'usage'), false),
    'hasOwner', is_usable and ${hasOwnerSql('schema')},
    'mayBeEmptied', case when is_usable and current_setting('transaction_read_only') = 'off'
      then coalesce(pg_relation_size(to_regclass(schema || '.restore')) = 0, false) else false end,
    'isOutdated', case when is_usable then to_regproc(schema || '.notify_at_commit') is null else false end)
  -- "offset 0" keeps the planner from repeating an expression at each of its uses.
  from (select coalesce(${name}, 'public') offset 0) as given(name),
    lateral (select ${frameworkSchemaSql('name')} offset 0) as named(schema),
    to_regnamespace(schema) as namespace,
    lateral (
      select exists (select from pg_catalog.pg_class where relnamespace = namespace and relname = 'migration')
      offset 0) as tables(has_tables),
    lateral (select has_tables and has_schema_privilege(namespace, 'usage')) as state(is_usable))`

/**
 * Selects the `Candidates` as JSON text, because an application's driver can have its own type parsers.
 *
 * - $1: the schema that the client's configuration names.
 * - $2: the schema that the connection's library names.
 * - $3: `followsSearchPath`.
 * - $4: the schema of the wanted service.
 * - $5: the schema of the library's models.
 */
const SELECT_CANDIDATES = `
  select json_build_object(
    'database', current_database(),
    'searchPath', current_setting('search_path'),
    'own', candidates[1],
    'connection', candidates[2],
    'declared', candidates[3],
    'models', candidates[4])::text as found
  from (
    select array_agg(${candidateSql('wanted')} order by position)
    from (select ${FIRST_SCHEMA_SQL} offset 0) as path(current),
      unnest(array[
        coalesce($1::text::name::text, $2::text::name::text,
          case when $3::boolean then current end, ${INITIAL_SCHEMA_SQL}),
        coalesce($2::text, current, $1::text),
        $4::text,
        coalesce($5::text, current, $1::text)]) with ordinality as names(wanted, position)
  ) as list(candidates)`

/** What a choice depends on, besides the database. */
export interface SchemaRequest {
  readonly config: SchemaConfig
  readonly librarySchema: LibrarySchema | undefined
  readonly service: WantedService | undefined
}

/** Reads the candidates with one statement. Equal results lead to the same choice. */
export async function readCandidates(
  executor: Executor,
  { config, librarySchema, service }: SchemaRequest,
): Promise<Candidates> {
  const { rows } = await executor.query<{ found: string }>(SELECT_CANDIDATES, [
    config.urlSchema ?? config.pathSchema ?? null,
    librarySchema?.named ?? null,
    config.followsSearchPath,
    service?.schemaName ?? null,
    librarySchema?.ofModels ?? null,
  ])
  return JSON.parse(rows[0]?.found ?? 'null')
}

/**
 * Returns the tables to use, which need not exist yet.
 *
 * @throws HF_CONFIG_INVALID, HF_DB_SHARED, HF_MIGRATION_INCOMPATIBLE (effect none)
 */
export async function chooseSchema(
  executor: Executor,
  request: SchemaRequest,
  candidates: Candidates,
): Promise<Candidate> {
  const { service } = request
  const { connection, declared } = candidates
  const own = await findRecordedTables(executor, request, candidates.own)
  const needsService = service !== undefined && !(service.isImplied && own.isUsable)
  const owned = [own, ...(needsService ? [declared] : [])].filter(({ hasOwner }) => hasOwner)
  const owners = await readOwners(executor, [...new Set(owned.map(({ schema }) => schema))])
  const ownerOf = ({ schema }: Candidate): SchemaOwner | undefined =>
    owners.find((each) => each.schema === schema)
  const chosen = needsService ? chooseForService(request, service, own, declared, ownerOf) : own
  if (service?.isImplied === true) assertNotOtherService(service, ownerOf(chosen))
  if (chosen.isOutdated) throw manualUpgradeError()
  const owner = chosen.schema === DEFAULT_SCHEMA ? ownerOf(chosen) : undefined
  if (owner !== undefined && !isSameEnvironment(owner, own.name))
    throw otherUrlSchemaError(owner, request.config.urlSchema)
  const isElsewhere = ![DEFAULT_SCHEMA, own.schema, chosen.schema].includes(connection.schema)
  if (isElsewhere && connection.isUsable) throw twoEnvironmentsError(connection.name, own.name)
  if (chosen === own) await assertReachesTables(executor, request, { ...candidates, own })
  return chosen
}

/** Selects a row if the schema $1 and `public` have a table with the same name. */
const SELECT_ALSO_IN_PUBLIC = `
  select 1 as found
  from pg_catalog.pg_class as own
  join pg_catalog.pg_class as other using (relname)
  where own.relnamespace = to_regnamespace(quote_ident($1::text))
    and own.relkind in ('r', 'p')
    and other.relnamespace = to_regnamespace('public')
  limit 1`

/** Implements `own-tables-are-not-bypassed`. @throws HF_CONFIG_INVALID (effect none) */
export async function assertReachesTables(
  executor: Executor,
  { librarySchema }: SchemaRequest,
  { own, models }: Candidates,
): Promise<void> {
  if (!own.hasApplicationTables || models.schema === own.schema) return
  // Any other schema without Holdfast's tables may be that of a tenant.
  if (!models.isUsable && models.name !== 'public') return
  if (!models.isUsable && (await executor.query(SELECT_ALSO_IN_PUBLIC, [own.name])).rowCount === 0)
    return
  const serviceOf = async ({ schema, hasOwner }: Candidate): Promise<string> =>
    (await readOwners(executor, hasOwner ? [schema] : []))[0]?.service ?? WORKER
  // The schemas of two services belong to one environment.
  const service = await serviceOf(own)
  if (service !== WORKER && service !== (await serviceOf(models))) return
  const path = encodeURIComponent(`-csearch_path=${toPathElement(own.name)}`)
  const forPrisma = `Pass \`{ schema: '${own.name}' }\` to Prisma's adapter. For raw SQL, also add`
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail:
      `the application has tables in the schema ${own.name}, but its connection uses ${models.name}, ` +
      'which is another environment',
    fix:
      `${librarySchema?.ofModels === undefined ? 'Add' : forPrisma} \`options=${path}\` ` +
      "to the URL of the application's connections, because their driver ignores `?schema=`.",
  })
}

/** Keys that an earlier version has stored there must not be forgotten silently, so the schema is not replaced. */
function assertNotOtherService(service: WantedService, owner: SchemaOwner | undefined): void {
  if (owner === undefined || [service.name, WORKER].includes(owner.service)) return
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: `the client of service '${service.name}' would use the idempotency keys of service '${owner.service}'`,
    fix: `Add \`options=-csearch_path%3D${service.schemaName}\` to the URL of the application's connections.`,
  })
}

/** Implements `recorded-tables-stay-in-place`. */
async function findRecordedTables(
  executor: Executor,
  request: SchemaRequest,
  own: Candidate,
): Promise<Candidate> {
  if (own.exists) return own
  const owner = (await readRelatedOwners(executor, own.schema)).find((each) =>
    hasTablesOf(each, own.name),
  )
  if (owner === undefined) return own
  const urlSchema = owner.schema === DEFAULT_SCHEMA ? 'public' : (owner.serviceSchema ?? 'public')
  const found = await readCandidates(executor, {
    ...request,
    config: { ...request.config, urlSchema },
  })
  return found.own.schema === owner.schema ? { ...found.own, name: own.name } : own
}

/** True if the owner has the tables of a `?schema=`. A service in a schema of its own only belongs to one. */
export function hasTablesOf(owner: SchemaOwner, urlSchema: string): boolean {
  const isShared = owner.schema === DEFAULT_SCHEMA || owner.service === WORKER
  return isShared && urlSchemaOf(owner) === urlSchema
}

/** A service is in the schema that its URL names, or else in the one that it has declared. */
function chooseForService(
  { config }: SchemaRequest,
  service: WantedService,
  own: Candidate,
  declared: Candidate,
  ownerOf: (candidate: Candidate) => SchemaOwner | undefined,
): Candidate {
  const [ownOwner, declaredOwner] = [ownerOf(own), ownerOf(declared)]
  if (ownOwner?.service === service.name) return own
  if (service.schemaName === 'public') {
    // It takes over the tables of a worker.
    if (own.isUsable && (ownOwner?.service ?? WORKER) === WORKER) return own
  } else if (declaredOwner !== undefined) {
    const isOurs = isSameEnvironment(declaredOwner, config.urlSchema)
    if (isOurs && declaredOwner.service === service.name) return declared
  } else {
    // An embedded database has no owner, and neither has an emptied schema.
    if (declared.isUsable) return declared
    if (own.isUsable && ownOwner === undefined) return own
  }
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail:
      `service '${service.name}' has never started ` +
      `in the schema ${own.name} or ${declared.name} of this environment`,
    fix:
      'Start it first, or run `holdfast migrate`. ' +
      "Give the client the service's database URL, with a role that may use its schema. " +
      'If the service has a `schemaName`, create the client with `connectSystem`.',
  })
}

/** Creates the error of `two-environments-are-refused`. Both are schemas of the application. */
export function twoEnvironmentsError(connection: string, configured: string): HoldfastError {
  return new HoldfastError('HF_CONFIG_INVALID', {
    detail:
      `the application's connection uses the schema ${connection}, ` +
      `but Holdfast's database URL means ${configured}`,
    fix:
      `If ${connection} is an environment of its own, such as a preview, ` +
      `add \`?schema=${connection}\` to the URL of its workers and clients. ` +
      `To keep the work where it is, add \`?schema=${configured}\` instead.`,
  })
}
