/**
 * Finds Holdfast's schema for statements that run on a connection of the application, and remembers it for that
 * connection's client. `schema-choice.ts` has the rules.
 */
import { HoldfastError } from '../base/errors/error.ts'
import type { Executor } from './connection.ts'
import { markIfEmptied } from './emptied-schema.ts'
import { DEFAULT_SCHEMA, qualify } from './framework-schema.ts'
import {
  type Candidate,
  chooseSchema,
  type LibrarySchema,
  readCandidates,
  type SchemaConfig,
  type WantedService,
} from './schema-choice.ts'

/** Where the connection of an executor comes from. */
export interface Origin {
  /** An object that outlives the executor's transaction, and that always leads to the same database. */
  readonly client: object
  readonly librarySchema?: LibrarySchema | undefined
}

/** The configuration of one of Holdfast's clients. */
export interface SchemaSource {
  config(): SchemaConfig
  /** Makes `config` exact, if that takes a connection. Returns false if it is exact already. */
  refine?(): Promise<boolean>
  /** Returns the service whose tables a call needs, given the one that the call names. */
  service?(name: string | undefined): WantedService | undefined
}

/** A schema that a client has found, which is valid while its connections have this search path. */
export interface RecalledSchema {
  readonly schema: string
  readonly searchPath: string
}

/** An executor whose schema is yet to be found. */
interface Placed extends Executor {
  readonly '~origin'?: Origin
  readonly '~lookup'?: SchemaLookup
}

/** Returns an executor that says where its connection comes from. */
export function withOrigin<E extends Executor>(executor: E, origin: Origin): E {
  return Object.assign(executor, { '~origin': origin })
}

/** Finds the tables of one of Holdfast's clients. The keys of its maps are the names of services. */
export class SchemaLookup {
  readonly #source: SchemaSource
  /** With these, a new connection that reveals the same as the last one costs one statement. */
  readonly #lastChoices = new Map<string | undefined, { input: string; chosen: Candidate }>()
  readonly #byClient = new WeakMap<object, Map<string | undefined, RecalledSchema>>()
  readonly #byTransaction = new WeakMap<Executor, Map<string | undefined, string>>()

  constructor(source: SchemaSource) {
    this.#source = source
  }

  /** Returns an executor whose statements go to this client's tables, unless `executor` knows its schema. */
  place(executor: Placed): Executor {
    if (executor['~schema'] !== undefined) return executor
    const placed: Placed = {
      '~origin': executor['~origin'] ?? { client: executor },
      '~lookup': this,
      query: (text, params) => executor.query(text, params),
    }
    return placed
  }

  /** Implements `locateSchema`. */
  async locate(executor: Placed, name: string | undefined): Promise<Candidate> {
    const source = this.#source
    const librarySchema = executor['~origin']?.librarySchema
    const request = { config: source.config(), librarySchema, service: source.service?.(name) }
    const candidates = await readCandidates(executor, request)
    if (!candidates.own.isUsable && candidates.own.schema !== DEFAULT_SCHEMA)
      if ((await source.refine?.()) === true) return this.locate(executor, name)
    const input = JSON.stringify([request, candidates])
    const last = this.#lastChoices.get(name)
    const chosen =
      last?.input === input ? last.chosen : await chooseSchema(executor, request, candidates)
    if (!chosen.isUsable) return chosen
    this.#lastChoices.set(name, { input, chosen })
    const recalled = { schema: chosen.schema, searchPath: candidates.searchPath }
    this.#byClient.getOrInsertComputed(clientOf(executor), () => new Map()).set(name, recalled)
    return chosen
  }

  /** Implements `findSchema`. */
  async find(executor: Placed, name: string | undefined): Promise<string> {
    const found = this.#byTransaction.getOrInsertComputed(executor, () => new Map())
    const known = found.get(name)
    if (known !== undefined) return known
    const { schema, isUsable, mayBeEmptied } = await this.locate(executor, name)
    if (!isUsable) throw missingSchemaError(schema)
    if (mayBeEmptied)
      await markIfEmptied({
        query: (text, params) => executor.query(qualify(text, schema), params),
      })
    found.set(name, schema)
    return schema
  }

  /** Implements `recallSchema`. */
  recall(executor: Placed, name: string | undefined): RecalledSchema | undefined {
    return this.#byClient.get(clientOf(executor))?.get(name)
  }

  /** Implements `forgetSchema`. */
  forget(executor: Placed): void {
    this.#byClient.delete(clientOf(executor))
    this.#lastChoices.clear()
  }
}

/** For a call without a client, such as `fence`, only the connection has a configuration. */
const CONNECTION_ONLY = new SchemaLookup({ config: () => ({ followsSearchPath: true }) })

const lookupOf = (executor: Placed): SchemaLookup => executor['~lookup'] ?? CONNECTION_ONLY
const clientOf = (executor: Placed): object => executor['~origin']?.client ?? executor

/**
 * Returns the state of the executor's schema, which need not exist. It writes nothing.
 *
 * @throws HF_CONFIG_INVALID, HF_DB_SHARED, HF_MIGRATION_INCOMPATIBLE (effect none)
 */
export function locateSchema(executor: Executor): Promise<Candidate> {
  return lookupOf(executor).locate(executor, undefined)
}

/**
 * Returns the executor's schema, or that of a service, and prepares it for writes if it is emptied.
 *
 * @throws HF_CONFIG_INVALID, HF_DB_SHARED, HF_MIGRATION_INCOMPATIBLE (effect none)
 */
export async function findSchema(executor: Executor, service?: string): Promise<string> {
  return executor['~schema'] ?? lookupOf(executor).find(executor, service)
}

/**
 * Returns what the executor's client has found before. It may be outdated (server-confirms-remembered-schema in
 * `producer.ts`).
 */
export function recallSchema(
  executor: Executor,
  service: string | undefined,
): RecalledSchema | undefined {
  return lookupOf(executor).recall(executor, service)
}

/** Makes the next transaction of the executor's client look the schema up. */
export function forgetSchema(executor: Executor): void {
  lookupOf(executor).forget(executor)
}

/**
 * Returns an executor for Holdfast's statements on top of one that the application supplied. Unless that executor
 * knows its schema, the first use costs one query.
 */
export function inFrameworkSchema(executor: Executor): Executor {
  return {
    '~schema': DEFAULT_SCHEMA,
    query<Row>(text: string, params?: readonly unknown[]) {
      const schema = executor['~schema']
      if (schema !== undefined) return executor.query<Row>(qualify(text, schema), params)
      return findSchema(executor).then((found) => executor.query<Row>(qualify(text, found), params))
    },
  }
}

function missingSchemaError(schema: string): HoldfastError {
  return new HoldfastError('HF_CONFIG_INVALID', {
    detail: `a worker has never started in the schema ${schema} of this database, or this role may not use it`,
    fix:
      'Give `connect` the same DATABASE_URL or `pool` as the worker, with its `?schema=`. ' +
      'Without a database of its own, the client needs `startWorker` or `holdfast migrate` to run first.',
  })
}
