/**
 * The `holdfast migrate` command, which applies pending migrations to the database of every
 * service.
 */
import { HoldfastError } from '../core/base/errors/error.ts'
import {
  assertSeparateFolders,
  migrationsFor,
  serviceMigrationStatus,
} from '../services/host/migrations.ts'
import { schemaCheckOf } from '../services/auth/tenancy.ts'
import type { Service } from '../services/model/service.ts'
import type { System } from '../services/model/system.ts'
import { WORKER } from '../core/model/worker-name.ts'
import { auditStatement } from '../core/db/audit.ts'
import type { Database } from '../core/db/database.ts'
import { DEFAULT_SCHEMA } from '../core/db/framework-schema.ts'
import { migrate } from '../core/schema/migrate.ts'
import { REINITIALIZED_MESSAGE } from '../core/db/emptied-schema.ts'
import { joinShards } from '../extensions/sharding/routing/membership.ts'
import { nodeClock, nodeRandom } from '../core/base/world/node.ts'
import { uuid } from '../core/base/world/random.ts'
import { selectService, withEachDatabase, withShardDatabases } from './project/databases.ts'
import { projectConfig } from './project/load-system.ts'
import { isStoredSystem, loadOrReadSystem } from './project/read-system.ts'
import { needsCodeError } from '../console/stored-work.ts'
import { userName } from './operations/author.ts'
import { paint, print, printJson } from './output.ts'
import { featureTablesOf } from './project/features.ts'

interface Result {
  readonly service: string
  /** Present for a sharded service, which has one result per shard. */
  readonly shard?: string
  /** The schema of a worker's tables, unless it is `hf`. */
  readonly schema?: string
  /** Holdfast's own migrations, which come first. */
  readonly holdfastFiles: readonly string[]
  /** The service's migrations. */
  readonly files: readonly string[]
  /** The files that were recorded without being run. Absent if there are none. */
  readonly adopted?: readonly string[]
}

interface Options {
  readonly json?: boolean
  readonly dryRun?: boolean
  readonly service?: string
  readonly baseline?: string
}

/** Applies the pending migrations. With `dryRun`, it only lists them. */
export async function migrateAll(folder: string, options: Options): Promise<void> {
  const { baseline } = options
  if (baseline !== undefined && (options.service === undefined || options.dryRun)) {
    throw new HoldfastError('HF_USAGE', {
      detail: '--baseline needs --service, and cannot be combined with --dry-run',
    })
  }
  const system = await loadOrReadSystem(folder)
  const isStored = isStoredSystem(system)
  const other = system.services.find(({ name }) => name !== WORKER)
  if (isStored && other !== undefined) throw needsCodeError(`migrating the service '${other.name}'`)
  const operator = { actor: userName(), entryId: uuid(nodeRandom, nodeClock.wallMs()) }
  const migrateService = async (
    service: Service,
    database: Database,
    shard?: string,
  ): Promise<Result> => {
    assertSeparateFolders(system, [service])
    // A worker whose code is unknown gets the tables of everything that it could run.
    const features = featureTablesOf(service, projectConfig(system)).map((each) =>
      isStored && ['jobs', 'workflows'].includes(each.name)
        ? Object.assign({}, each, { isUsed: true })
        : each,
    )
    const change = { kind: 'database', name: service.name, action: `baseline at ${baseline}` }
    const audit = baseline === undefined ? undefined : auditStatement(operator, change)
    const { applied, adopted } = options.dryRun
      ? {
          applied: (await serviceMigrationStatus(service, database, features)).pending,
          adopted: [],
        }
      : await migrate(database, await migrationsFor(service, database), {
          baseline,
          audit,
          features,
          maySkipVersions: true,
          checkSchema: schemaCheckOf(service),
          onReinitialized: () =>
            void process.stderr.write(`${service.name}: ${REINITIALIZED_MESSAGE}\n`),
          isSchemaDefault: service.db.schemaName === undefined,
          subject: shard === undefined ? service.name : `${service.name}/${shard}`,
        })
    const filesOf = (scope: 'hf' | 'service'): string[] =>
      applied.filter((each) => each.scope === scope).map(({ fileName }) => fileName)
    const schema =
      service.name === WORKER
        ? await database.transaction({ timeoutMs: 30_000, readOnly: true }, async (tx) => tx.schema)
        : DEFAULT_SCHEMA
    return {
      service: service.name,
      ...(schema === DEFAULT_SCHEMA ? {} : { schema }),
      ...(shard === undefined ? {} : { shard }),
      holdfastFiles: filesOf('hf'),
      files: filesOf('service'),
      ...(adopted.length === 0 ? {} : { adopted: adopted.map(({ fileName }) => fileName) }),
    }
  }
  const results = await withEachDatabase(system, migrateService, {
    creates: true,
    dryRun: options.dryRun === true,
    ...selectService(system, options.service),
  })
  if (!options.dryRun) await initializeShards(system, results)
  if (options.json) return printJson({ dryRun: options.dryRun === true, services: results })
  printResults(results, options.dryRun ? 'pending' : 'applied')
}

function printResults(results: readonly Result[], verb: string): void {
  for (const { service, shard, schema, holdfastFiles, files, adopted } of results) {
    const subject = shard === undefined ? service : `${service}/${shard}`
    print(`${paint('cyan', subject.padEnd(12))} ${holdfastFiles.length + files.length} ${verb}`)
    if (schema !== undefined) print(`  Holdfast's tables are in the schema ${schema}`)
    if (holdfastFiles.length > 0) print(`  Holdfast's: ${holdfastFiles.join(', ')}`)
    if (files.length > 0) print(`  the service's: ${files.join(', ')}`)
    if (adopted !== undefined) print(`  recorded without running: ${adopted.join(', ')}`)
  }
}

/** Verifies the migrated shards and initializes the new ones, as a start of the service would. */
async function initializeShards(system: System, migrated: readonly Result[]): Promise<void> {
  for (const service of system.services) {
    const { sharding } = service.db
    if (sharding === undefined || !migrated.some((each) => each.service === service.name)) continue
    await withShardDatabases(system, service, async (reachable) => {
      const setup = {
        service: service.name,
        sharding,
        names: reachable.map(({ name }) => name),
        reachable,
      }
      await joinShards(setup, { clock: nodeClock, random: nodeRandom })
    })
  }
}
