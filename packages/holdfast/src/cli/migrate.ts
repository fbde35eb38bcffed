/**
 * The `holdfast migrate` command, which applies pending migrations to the database of every
 * service.
 */
import { readMigrations } from '../host/index.ts'
import type { Service } from '../model/index.ts'
import { type Database, migrate, migrationStatus } from '../db/index.ts'
import { withEachDatabase } from './project/databases.ts'
import { loadSystem } from './project/load-system.ts'
import { paint, print, printJson } from './output.ts'

interface Result {
  readonly service: string
  readonly files: readonly string[]
}

/** Applies the pending migrations. With `dryRun`, it only lists them. */
export async function migrateAll(
  folder: string,
  options: { readonly json?: boolean; readonly dryRun?: boolean },
): Promise<void> {
  const system = await loadSystem(folder)
  const migrateService = async (service: Service, database: Database): Promise<Result> => {
    const declared = await readMigrations(service)
    const steps = options.dryRun
      ? (await migrationStatus(database, declared)).pending
      : (await migrate(database, declared)).applied
    return { service: service.name, files: steps.map(({ fileName }) => fileName) }
  }
  const results = await withEachDatabase(system, migrateService, { creates: true })
  if (options.json) return printJson({ dryRun: options.dryRun === true, services: results })
  const verb = options.dryRun ? 'pending' : 'applied'
  for (const { service, files } of results) {
    print(
      `${paint('cyan', service.padEnd(12))} ${files.length} ${verb}${files.length ? `: ${files.join(', ')}` : ''}`,
    )
  }
}
