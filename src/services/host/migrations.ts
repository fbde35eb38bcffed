/**
 * Reads a service's migration files from disk. `core/db/migrations/migration.ts` parses them and `core/schema/migrate.ts`
 * applies them.
 */
import { statSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { HoldfastError } from '../../core/base/errors/error.ts'
import type { Service } from '../model/service.ts'
import type { System } from '../model/system.ts'
import type { Database } from '../../core/db/database.ts'
import { distributionOf } from '../context/distribution.ts'
import {
  type FeatureTables,
  type Migration,
  parseMigrations,
} from '../../core/db/migrations/migration.ts'
import { migrationStatus, type MigrationStatus } from '../../core/schema/migrate.ts'
import { isDrizzleFolder, orderGeneratedMigrations } from './generated-migrations.ts'
import { readSchema, rejectRollbackScripts } from './read-schema.ts'
import { listMigrationFiles, readMigrationFile, rejectUnsupportedFiles } from './sql-folder.ts'

/** `pg_dump` writes these commands for `psql`. They are not SQL. */
const PSQL_GUARD = /^\\(?:un)?restrict .*$/gm

/**
 * Returns the migrations of a service, in order.
 *
 * @throws HF_MIGRATION_INVALID (effect none) if the folder cannot be read, a file name is invalid,
 *   or a migration would not be applied, such as one in a subfolder.
 */
export async function readMigrations(service: Service): Promise<readonly Migration[]> {
  const declared = migrationsUrlOf(service)
  if (declared === undefined) return []
  try {
    const isExternal = service.db.migratedBy === 'external'
    const files = await readFolder(folderOf(service.name, declared), isExternal)
    const distribution = distributionOf(service.db)
    return distribution ? files.map((file) => Object.assign({ distribution }, file)) : files
  } catch (cause) {
    if (cause instanceof HoldfastError) throw cause
    const { pathname } = declared
    throw new HoldfastError('HF_MIGRATION_INVALID', {
      detail: `the migrations of '${service.name}' cannot be read from ${pathname}`,
      fix: `Check the folder. If the program is bundled, copy the service's migrations to ${join(pathname, service.name)}.`,
      cause,
    })
  }
}

/** Returns the folder or the file that a service declares as its `migrations`, if any. */
export function migrationsUrlOf({ db: { migrations } }: Pick<Service, 'db'>): URL | undefined {
  return typeof migrations === 'string' ? pathToFileURL(migrations) : migrations
}

/**
 * Returns the migrations that Holdfast applies to this database. If another tool owns the schema,
 * that is none on a server, and the files need not exist there.
 *
 * @throws the same errors as `readMigrations`.
 */
export async function migrationsFor(
  service: Service,
  { exclusive: isEmbedded }: Pick<Database, 'exclusive'>,
): Promise<readonly Migration[]> {
  return service.db.migratedBy === 'external' && !isEmbedded ? [] : readMigrations(service)
}

/**
 * Lists the applied and pending migrations of a service, without writing anything. The migrations
 * of an external tool are not included.
 *
 * @throws HF_MIGRATION_INVALID or HF_MIGRATION_CHANGED if the service would refuse to start.
 */
export async function serviceMigrationStatus(
  service: Service,
  database: Database,
  features: readonly FeatureTables[],
): Promise<MigrationStatus> {
  return migrationStatus(database, await migrationsFor(service, database), features)
}

/**
 * Rejects separate declarations that lead to one folder. That is what bundling does to
 * `new URL('./migrations/', import.meta.url)`, and each database would get another service's tables.
 * Services that are given the same `URL` object share their migrations on purpose.
 *
 * @throws HF_MIGRATION_INVALID (effect none)
 */
export function assertSeparateFolders({ services }: System, local: readonly Service[]): void {
  for (const service of local.filter(({ db }) => db.migratedBy !== 'external')) {
    const { migrations } = service.db
    if (typeof migrations !== 'object') continue
    const other = services.find(
      ({ db }) => db.migrations !== migrations && String(db.migrations) === migrations.href,
    )
    if (other === undefined || folderOf(service.name, migrations) !== migrations) continue
    throw new HoldfastError('HF_MIGRATION_INVALID', {
      detail: `the services '${service.name}' and '${other.name}' have the same migrations folder, ${migrations.pathname}`,
      fix: `Give each service its own folder. If the program is bundled, copy the migrations of each service to a subfolder with its name, such as ${join(migrations.pathname, service.name)}.`,
    })
  }
}

/** In a bundle, all services have the same `import.meta.url`, so each can have a subfolder. */
function folderOf(name: string, migrations: URL): URL {
  if (migrations.protocol !== 'file:' || !isDirectory(fileURLToPath(migrations))) return migrations
  const own = join(fileURLToPath(migrations), name)
  return isDirectory(own) ? pathToFileURL(`${own}/`) : migrations
}

function isDirectory(path: string): boolean {
  return statSync(path, { throwIfNoEntry: false })?.isDirectory() === true
}

async function readFolder(folder: URL, isExternal: boolean): Promise<readonly Migration[]> {
  if (isExternal && !isDirectory(fileURLToPath(folder))) return readDump(folder)
  const paths = await listMigrationFiles(folder)
  const generated = await orderGeneratedMigrations(folder, paths)
  if (generated === undefined && isExternal) return (await readSchema(folder)).map(identifyByPath)
  if (generated === undefined) {
    rejectUnsupportedFiles(
      folder,
      paths.filter((path) => path.includes('/') || !path.endsWith('.sql')),
      "Put each migration directly in the folder as NNNN_name.sql, and move other SQL out of it. If another tool runs the migrations, set `migratedBy: 'external'`.",
    )
  }
  const files = await Promise.all(
    (generated ?? paths).map(async (fileName) => ({
      fileName,
      text: await readMigrationFile(folder, fileName),
    })),
  )
  rejectRollbackScripts(files)
  if (generated === undefined) return parseMigrations(files)
  const source = isDrizzleFolder(folder) && { isFromDrizzle: true }
  return files.map(({ fileName, text }, index) =>
    identifyByPath({
      number: index + 1,
      name: fileName.replace(/\.sql$/, ''),
      sql: text,
      ...source,
    }),
  )
}

async function readDump(file: URL): Promise<readonly Migration[]> {
  return (await readSchema(file)).map((dump) =>
    identifyByPath({ ...dump, sql: dump.sql.replaceAll(PSQL_GUARD, ''), isSchemaDump: true }),
  )
}

function identifyByPath(migration: Migration): Migration {
  return { ...migration, path: `${migration.name}.sql` }
}
