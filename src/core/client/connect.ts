/**
 * The client of a process that runs no worker (ADR 0121).
 *
 * Invariants:
 *   client-connects-lazily: Nothing connects before the first call that needs a connection.
 *   idle-client-lets-process-exit: The client keeps the process alive only while one of its calls is in progress.
 */
import { Socket } from 'node:net'
import { HoldfastError } from '../base/errors/error.ts'
import {
  createNodeTimerWheel,
  nodeClock,
  nodeRandom,
  nodeTimers,
  sleepInRealTime,
} from '../base/world/node.ts'
import type { ConnectionPool, Executor } from '../db/connection.ts'
import type { Database } from '../db/database.ts'
import { outsideTransaction } from '../db/transaction-context.ts'
import { recallSchema, SchemaLookup, withOrigin } from '../db/schema-lookup.ts'
import { assertKnownOptions } from '../model/options.ts'
import { WORKER } from '../model/worker-name.ts'
import type { Application, WorkerDeclarations } from '../runtime/work.ts'
import { guardListener } from '../telemetry/guard-listener.ts'
import type { TelemetryListener } from '../telemetry/events.ts'
import { ChangeFeed } from '../jobs/change-feed.ts'
import {
  type DatabaseSource,
  locateDatabase,
  type PoolSettings,
  readDatabaseUrl,
} from './application-pool.ts'
import { ConfiguredSchema, TEST_SCHEMA } from './configured-schema.ts'
import { DatabaseCalls } from './database-calls.ts'
import type { Subject, Transact } from './client-backend.ts'
import { createHoldfast, type Holdfast } from './client.ts'
import type { CredentialsProvider } from '../db/postgres/credentials.ts'
import type { PostgresOptions } from '../db/postgres/pool.ts'
import type { Environment } from '../model/dependency.ts'
import { awaitCommitsOf, ProducerTables } from './producer-tables.ts'
import { findSimulatedProcess } from './simulated-process.ts'
import { loadDriver, openApplicationDatabase } from './open-database.ts'
import { assertNoSurplus } from '../model/surplus-arguments.ts'
import { assertKnownVariables } from '../runtime/known-variables.ts'
import { Keyring } from '../encryption/keyring.ts'
import type { EncryptionOptions } from '../encryption/keys.ts'

/** Options for `connect`. */
export interface ConnectOptions extends EncryptionOptions {
  /**
   * The application's `pg.Pool`. The client opens up to four connections with the same settings.
   *
   * @defaultValue the database of `DATABASE_URL`
   */
  readonly pool?: PoolSettings | undefined
  /**
   * The subscriptions of workers that may not have started yet. `emit` stores their events, and runs no handler.
   *
   * @defaultValue only the subscriptions that a worker has registered in the database
   */
  readonly subscriptions?: WorkerDeclarations['subscriptions']
  /**
   * Has `DATABASE_URL`, `DATABASE_LISTEN_URL` and `DATABASE_PASSWORD_FILE`, which are read at the first call.
   *
   * @defaultValue `process.env`
   */
  readonly environment?: Readonly<Record<string, string | undefined>> | undefined
  /** Called before each new connection, as for `startWorker`. @defaultValue `DATABASE_PASSWORD_FILE`, or else the URL */
  readonly databaseCredentials?: CredentialsProvider | undefined
  /** Receives the jobs and runs that the client has committed, but not those of `in(tx)`. @defaultValue none */
  readonly onTelemetry?: TelemetryListener | undefined
}

/** The result of `connect`. */
export interface ConnectedHoldfast extends Holdfast {
  /** Waits for the calls in progress, and closes the connections. Later calls that need one throw HF_DRAINING. */
  close(): Promise<void>
}

/** The names in `ConnectOptions`. */
export const CONNECT_OPTIONS: readonly string[] = [
  'pool',
  'subscriptions',
  'environment',
  'databaseCredentials',
  'encryptionKeys',
  'onTelemetry',
]

const POOL_SIZE = 4

/** Any timer keeps the process alive. Every call ends long before this one. */
const KEEP_ALIVE_MS = 86_400_000

let findTestDatabase: () => Transact | undefined = () => undefined

/** Lets the test kit replace the database of every client, including those that exist already (ADR 0124). */
export function interceptConnect(find: typeof findTestDatabase): void {
  findTestDatabase = find
}

/**
 * Returns a client that starts and manages the work of workers in other processes. It connects at the first call that
 * needs a connection, and creates Holdfast's tables if no worker has yet. An idle client does not keep a script alive.
 *
 * Its calls throw HF_CONFIG_INVALID if there is no database or a worker would refuse it, and HF_MIGRATION_FAILED if the
 * tables must be migrated and the role may not do that (effect none).
 *
 * @example
 * const welcome = job({ name: 'welcome', input: z.email() })
 * const holdfast = connect()
 * await holdfast.jobs.enqueue(welcome, 'ada@example.com')
 */
export function connect(options: ConnectOptions = {}): ConnectedHoldfast {
  assertNoSurplus('connect', arguments.length, 1)
  assertKnownOptions('connect', options, CONNECT_OPTIONS)
  return connectApplication(undefined, options)
}

/** Like `connect`, for a client that knows the workers, and so can also emit their own events. */
export function connectApplication(
  application: Application | undefined,
  options: ConnectOptions,
): ConnectedHoldfast {
  assertKnownVariables(options.environment ?? process.env)
  const own = new OwnDatabase(options)
  const tables = new ProducerTables((work) =>
    outsideTransaction(() => own.use(({ database }) => work(database))),
  )
  const lookup = new SchemaLookup(new ConfiguredSchema(application, options))
  const testLookup = new SchemaLookup({ config: () => TEST_SCHEMA })
  /** The tables may be in the schema of a service, so they are looked up as for the application's transactions. */
  const placeOwn = (executor: Executor): Executor => {
    const unplaced: Executor = { query: (text, params) => executor.query(text, params) }
    return lookup.place(withOrigin(unplaced, { client: own }))
  }
  const use = <T>(
    subject: Subject,
    work: (calls: DatabaseCalls, database: Database) => Promise<T>,
  ): Promise<T> => {
    own.assertOpen()
    return own.use(async ({ calls, database }) => {
      await tables.prepareOwn(subject, placeOwn(calls.autocommit))
      return work(calls, database)
    })
  }
  const onTelemetry = options.onTelemetry && guardListener(options.onTelemetry, WORKER)
  // A client that has used the test kit never returns to the real database.
  let lastTestDatabase: Transact | undefined
  const inTest = (): Transact | undefined =>
    (lastTestDatabase = findTestDatabase() ?? lastTestDatabase)
  const holdfast = createHoldfast({
    application,
    keyring: new Keyring({ ...options, environment: options.environment ?? process.env }),
    subscriptions: options.subscriptions,
    place: (executor) => (inTest() === undefined ? lookup : testLookup).place(executor),
    transact: (subject, work) =>
      inTest()?.(subject, work) ??
      use(subject, (calls) => calls.transact((executor) => work(placeOwn(executor)))),
    autocommit: (subject, work) =>
      inTest()?.(subject, work) ?? use(subject, (calls) => work(placeOwn(calls.autocommit))),
    readByIndex: (subject, work) =>
      inTest()
        ? undefined
        : use(subject, ({ byIndex }) => work(asBefore(subject, placeOwn(byIndex)))),
    async awaitCommits(subject, transaction) {
      if (inTest() !== undefined) return
      if (transaction !== undefined && !(await tables.hasCitus(transaction))) return
      // In the application's transaction, a wait has an old snapshot, and its failure aborts that transaction.
      if (transaction !== undefined && !own.isAvailable) return awaitCommitsOf(subject, transaction)
      await own.use(async ({ database, calls }) => {
        if (database.awaitCommits !== undefined)
          await awaitCommitsOf(subject, placeOwn(calls.autocommit))
      })
    },
    feedOf: () => (inTest() === undefined ? own.feed : undefined),
    withDatabase: (work) =>
      inTest() === undefined
        ? use({ service: undefined }, (_, database) => work(database))
        : work(undefined),
    prepare(subject, executor) {
      if (inTest() !== undefined || tables.isCurrent(subject)) return undefined
      return own.isAvailable
        ? tables.prepare(subject, executor)
        : tables.verify(executor, 'application')
    },
    onTelemetry(_subject, event) {
      findSimulatedProcess()?.onCommitted(event)
      onTelemetry?.(event)
    },
  })
  return { ...holdfast, close: () => own.close() }
}

/** A watch begins with a call that looks the tables up, which each of its polls need not repeat. */
function asBefore({ service }: Subject, placed: Executor): Executor {
  const recalled = recallSchema(placed, service)
  return recalled === undefined ? placed : { ...placed, '~schema': recalled.schema }
}

interface Opened {
  readonly database: Database
  readonly calls: DatabaseCalls
}

/** The client's own connections. */
class OwnDatabase {
  /** Set once the connections are open, which the first read of a wait or a watch causes. */
  feed: ChangeFeed | undefined
  readonly #options: ConnectOptions
  readonly #inProgress = new Set<Promise<unknown>>()
  #opened: Promise<Opened> | undefined
  #isOpen = true
  #closed: Promise<void> | undefined
  #allowExit: (() => void) | undefined

  constructor(options: ConnectOptions) {
    this.#options = options
  }

  get isAvailable(): boolean {
    const { pool, environment = process.env } = this.#options
    return this.#isOpen && (pool !== undefined || Boolean(environment['DATABASE_URL']))
  }

  /** @throws HF_DRAINING (effect none) after `close`. */
  assertOpen(): void {
    if (this.#isOpen) return
    throw new HoldfastError('HF_DRAINING', {
      detail: 'the client has been closed',
      fix: 'Call `close` after the last use of the client.',
    })
  }

  async use<T>(work: (opened: Opened) => Promise<T>): Promise<T> {
    this.#opened ??= this.#open().catch((error: unknown) => {
      this.#opened = undefined
      throw error
    })
    const call = this.#opened.then(work)
    if (this.#inProgress.size === 0) this.#allowExit = nodeTimers.after(KEEP_ALIVE_MS, () => {})
    this.#inProgress.add(call)
    try {
      return await call
    } finally {
      this.#inProgress.delete(call)
      if (this.#inProgress.size === 0) this.#allowExit?.()
    }
  }

  close(): Promise<void> {
    return (this.#closed ??= this.#close())
  }

  async #close(): Promise<void> {
    // A call that has just been made may still be checking its arguments.
    await sleepInRealTime(0)
    this.#isOpen = false
    while (this.#inProgress.size > 0) await Promise.allSettled(this.#inProgress)
    const opened = await this.#opened?.catch(() => undefined)
    await opened?.database.close()
  }

  async #open(): Promise<Opened> {
    const listen = readListenOptions(this.#options.environment ?? process.env)
    const connections = await connectIdle('`connect`', this.#options, {
      poolSize: POOL_SIZE,
      listen,
    })
    const world = { clock: nodeClock, timers: createNodeTimerWheel(), random: nodeRandom }
    const database = await openApplicationDatabase(connections, world)
    this.feed = new ChangeFeed({ database, world })
    return { database, calls: new DatabaseCalls(database, POOL_SIZE - 1) }
  }
}

/** The URL is used only while the client waits for something or watches it. @throws HF_CONFIG_INVALID (effect none) */
function readListenOptions(environment: Environment): PostgresOptions['listen'] {
  const problems: string[] = []
  const url = readDatabaseUrl(environment, 'DATABASE_LISTEN_URL', problems)
  const [detail] = problems
  if (detail !== undefined)
    throw new HoldfastError('HF_CONFIG_INVALID', { detail, fix: 'Correct the variable.' })
  return url === undefined
    ? undefined
    : { url, onError: ({ message }) => process.emitWarning(message) }
}

/** Creates a pool whose connections do not keep the process alive. @throws HF_CONFIG_INVALID (effect none) */
export async function connectIdle(
  owner: string,
  source: DatabaseSource,
  shape: Pick<PostgresOptions, 'schemaName' | 'listen'> & { readonly poolSize: number },
): Promise<ConnectionPool> {
  const { url, credentials, ...address } = await locateDatabase(owner, source)
  const driver: { stream?: () => Partial<Socket> } = Object(address.driver)
  const simulated = findSimulatedProcess()
  if (simulated !== undefined) return simulated.connect(driver)
  const { capPoolSize, connectPostgres } = await loadDriver()
  return connectPostgres({
    url,
    ...shape,
    poolSize: capPoolSize(url, shape.poolSize),
    credentials,
    driver: {
      ...driver,
      stream() {
        const socket = driver.stream?.() ?? new Socket()
        socket.unref?.()
        return socket
      },
    },
  })
}
