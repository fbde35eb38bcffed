/**
 * Reads from the options of a client what they say about its schema, without a connection. The application's
 * transaction may hold the only one that the server or the pooler has to offer.
 */
import type { SchemaConfig, WantedService } from '../db/schema-choice.ts'
import type { SchemaSource } from '../db/schema-lookup.ts'
import { assertParameterSpelling } from '../db/url-parameters.ts'
import { schemaNameOf } from '../model/executor.ts'
import { WORKER } from '../model/worker-name.ts'
import type { Application } from '../runtime/work.ts'
import { type DatabaseSource, hasHooks, isPool, readPool } from './application-pool.ts'
import { findSimulatedProcess } from './simulated-process.ts'

/** The options of a client that name its database. */
export type SchemaOptions = Pick<DatabaseSource, 'pool' | 'environment'>

/** The databases of the test kit and of the simulator have only the default schema. */
export const TEST_SCHEMA: SchemaConfig = { urlSchema: 'public', followsSearchPath: false }

/** The configuration of one client. It is read at the first call that finds a database in it. */
export class ConfiguredSchema implements SchemaSource {
  readonly #application: Application | undefined
  readonly #source: SchemaOptions
  #config: SchemaConfig | undefined

  constructor(application: Application | undefined, source: SchemaOptions) {
    this.#application = application
    this.#source = source
  }

  config(): SchemaConfig {
    if (findSimulatedProcess() !== undefined) return TEST_SCHEMA
    return (this.#config ??= readConfig(this.#source)) ?? { followsSearchPath: true }
  }

  /** Asks a connection of the pool which search path its hooks set. */
  async refine(): Promise<boolean> {
    const { pool } = this.#source
    if (pool === undefined || !this.config().followsSearchPath) return false
    const { url, driver } = await readPool(pool)
    this.#config = toConfig(url, driver.options)
    return true
  }

  service(name: string | undefined): WantedService | undefined {
    const works = this.#application?.works ?? []
    const wanted = name ?? (works.length === 1 ? works[0]?.name : undefined)
    if (wanted === undefined || wanted === WORKER) return undefined
    const work = works.find((each) => each.name === wanted) ?? { name: wanted, db: {} }
    return { name: wanted, schemaName: schemaNameOf(work), isImplied: name === undefined }
  }
}

function readConfig({ pool, environment = process.env }: SchemaOptions): SchemaConfig | undefined {
  if (!isPool(pool)) {
    const url = environment['DATABASE_URL']
    return url ? toConfig(url, undefined) : undefined
  }
  const config = toConfig(pool.options.connectionString ?? '', pool.options.options)
  // A hook can replace the search path of the options.
  return hasHooks(pool) ? { urlSchema: config.urlSchema, followsSearchPath: true } : config
}

function toConfig(url: string, driverOptions: string | undefined): SchemaConfig {
  assertParameterSpelling(url)
  const parameters = new URLSearchParams(/\?([^#]*)/.exec(url)?.[1])
  // As in `pg`, the last of several values counts.
  const read = (name: string): string | undefined => parameters.getAll(name).at(-1) || undefined
  const options = read('options') ?? driverOptions ?? process.env['PGOPTIONS'] ?? ''
  return { urlSchema: read('schema'), pathSchema: firstOnPath(options), followsSearchPath: false }
}

/** Returns the first schema of the last search path in startup options, unless it depends on the role. */
function firstOnPath(options: string): string | undefined {
  const [, escaped = ''] = /.*search[_-]path=((?:\\.|\S)*)/s.exec(options) ?? []
  const path = escaped.replaceAll(/\\(.)/gs, '$1')
  const [, quoted, plain] = /^ *(?:"((?:[^"]|"")*)"|([^, ]+))/.exec(path) ?? []
  const name = quoted?.replaceAll('""', '"') ?? plain?.toLowerCase()
  return name === '$user' || name === '' ? undefined : name
}
