/**
 * Determines which databases a simulation needs, with their migrations and the services that use
 * them. The user's files are read once for all runs.
 */
import {
  type FeatureTables,
  HoldfastError,
  type Migration,
  readMigrations,
  readSchema,
  type Service,
  type System,
  tablesFor,
} from 'holdfast/internal'
import { possibleInstanceNames, validateServiceOptions } from '../cluster/instances.ts'
import type { SimulateOptions } from './options.ts'
import { CLIENT } from '../kernel/process.ts'
import { chooseShardNames } from '../features/shards/shard-plan.ts'
import { validateLaunchOptions } from '../node/loader/launch.ts'
import type { DatabasePlan } from '../cluster/prepared-database.ts'
import type { Program } from '../cluster/program.ts'

/**
 * Reads the migrations and schemas of all services and programs, and validates their names.
 *
 * @throws HF_MIGRATION_*, HF_CONFIG_INVALID
 */
export async function planDatabases(
  system: System,
  options: Pick<SimulateOptions, 'programs' | 'instances' | 'cpu' | 'previousVersion'>,
): Promise<readonly DatabasePlan[]> {
  const { programs = {}, instances = {} } = options
  for (const [name, program] of Object.entries(programs)) validateLaunchOptions(name, program)
  const declared = system.services.map(async (service): Promise<DatabasePlan> => {
    const { name } = service
    const migrations = await readMigrations(service)
    const shardNames = chooseShardNames(service, options.previousVersion)
    const features = planFeatures(service, options.previousVersion)
    return { name, migrations, features, users: [{ name, service }], shardNames }
  })
  const databases = Map.groupBy(Object.entries(programs), ([name, { database = name }]) => database)
  const shared = [...databases].map(async ([name, services]): Promise<DatabasePlan> => {
    const users = services.map(([each, program]) => ({ name: each, program }))
    return {
      name,
      users,
      migrations: await readSharedSchema(
        name,
        services.map(([, each]) => each),
      ),
    }
  })
  const all = await Promise.all([...declared, ...shared])
  assertUniqueNames(
    all.map(({ name }) => name),
    'databases',
  )
  const services = all.flatMap(({ users }) => users.map(({ name }) => name))
  assertUniqueNames(services, 'programs')
  validateServiceOptions(services, options)
  const processes = services.flatMap((name) => possibleInstanceNames(name, instances[name]))
  assertUniqueNames(processes, 'processes')
  assertNotReserved([...processes, ...system.external.map(({ name }) => name)])
  return all
}

async function readSharedSchema(
  database: string,
  services: readonly Program[],
): Promise<readonly Migration[]> {
  const [first, second] = [...new Set(services.flatMap(({ schema }) => schema?.href ?? []))]
  if (second === undefined)
    return first === undefined ? [] : (await readSchema(new URL(first))).map(withoutDumpCommands)
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: `the programs that share the database '${database}' declare different schemas: ${first} and ${second}`,
    fix: 'Set `schema` on only one of the programs.',
  })
}

/** `pg_dump` adds commands that only psql understands, and empties the search path of the session that restores it. */
function withoutDumpCommands(migration: Migration): Migration {
  const commands =
    /^(?:\\(?:un)?restrict \w+|SELECT pg_catalog\.set_config\('search_path', '', false\);)$/gm
  return { ...migration, sql: migration.sql.replaceAll(commands, '') }
}

/** The workload also runs as a process, and process names must be unique. */
function assertNotReserved(names: readonly string[]): void {
  if (!names.some((name) => name.toLowerCase() === CLIENT)) return
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail: `the name '${CLIENT}' is reserved for the workload`,
    fix: 'Rename the service.',
  })
}

function assertUniqueNames(names: readonly string[], noun: string): void {
  const duplicate = names.find((name, index) => names.indexOf(name) !== index)
  if (duplicate === undefined) return
  throw new HoldfastError('HF_CONFIG_INVALID', { detail: `two ${noun} are named '${duplicate}'` })
}

/** A database has the tables of the features that either version of its service uses. */
function planFeatures(service: Service, previous: System | undefined): readonly FeatureTables[] {
  const tablesOf = (version: Service = service): readonly FeatureTables[] =>
    tablesFor({ service: version, hasReplicas: false })
  const earlier = tablesOf(previous?.services.find(({ name }) => name === service.name))
  return tablesOf().map((each, index) => (each.isUsed ? each : (earlier[index] ?? each)))
}
