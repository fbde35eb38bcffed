/**
 * Runs the console's operations directly on the database, without declarations or a running worker.
 *
 * Invariants:
 *   console-opens-own-connections: The console borrows no connection from the application. It opens its own at the
 *     first request.
 *   reads-never-delay-repairs: At most `SLOTS` reads and as many changes run at once, so polling pages never delay a
 *     repair. At most `WAITERS_MAX` of each kind wait, and each statement has a timeout (database-waits-end-by-deadline
 *     of `core/db/database.ts`).
 *   console-requests-are-stateless: Each request reads the list of services again, so any process can serve any
 *     request.
 *   console-creates-no-tables: The console creates and migrates no tables.
 */
import { connectIdle } from '../core/client/connect.ts'
import type { DatabaseSource } from '../core/client/application-pool.ts'
import { createNodeTimerWheel, nodeClock, nodeRandom } from '../core/base/world/node.ts'
import { Semaphore } from '../core/db/postgres/semaphore.ts'
import { assert } from '../core/base/errors/assert.ts'
import { isHoldfastError } from '../core/base/errors/error.ts'
import type { Database } from '../core/db/database.ts'
import { DatabaseView } from '../core/db/database-view.ts'
import { outsideTransaction } from '../core/db/transaction-context.ts'
import { verifyFrameworkVersion } from '../core/schema/framework-migrations.ts'
import { WORK_OPERATIONS, type WorkResults } from '../core/worker/operations.ts'
import { registerOperations, runOperation } from '../core/operate/registry.ts'
import type { RouteContext, RunAction, Viewer } from './context.ts'
import type { ConsoleBackend } from './handler.ts'
import { describeFailure, RequestError } from './request-error.ts'
import { ROUTES } from './route-table.ts'
import type { Application, Work } from '../core/runtime/work.ts'
import { WORKER } from '../core/model/worker-name.ts'
import { assertNeedsNoCode, readStoredWork } from './stored-work.ts'
import { selectTables } from '../core/runtime/table-set.ts'
import { WORK_TABLES } from '../core/workflows/table-set.ts'
import { openApplicationDatabase } from '../core/client/open-database.ts'
import { Keyring, type KeySource } from '../core/encryption/keyring.ts'

const SLOTS = 2
const WAITERS_MAX = 100
const WAIT_MS_MAX = 15_000
const READ_MS_MAX = 10_000

/** The backend of the mounted console, and of `holdfast console` with `DATABASE_URL`. */
export class DatabaseBackend implements ConsoleBackend<RouteContext> {
  readonly routes: ConsoleBackend<RouteContext>['routes'] = ROUTES
  readonly #options: DatabaseSource
  readonly #keyring: Keyring
  readonly #operations = registerOperations(WORK_OPERATIONS)
  readonly #world = { clock: nodeClock, timers: createNodeTimerWheel(), random: nodeRandom }
  readonly #reads = this.#createSlots()
  readonly #changes = this.#createSlots()
  /** By the schema of a service. `public` stands for the URL's own search path. */
  readonly #databases = new Map<string, Promise<Database>>()
  /** The services whose tables are known to fit this version of Holdfast. */
  readonly #verified = new Set<string>()
  #isClosed = false

  constructor(options: DatabaseSource & KeySource) {
    this.#keyring = new Keyring({ ...options, environment: options.environment ?? process.env })
    this.#options = options
  }

  /** @throws RequestError */
  readonly openContext = async (user: Viewer, isChange: boolean): Promise<RouteContext> => {
    const slots = isChange ? this.#changes : this.#reads
    const application = await this.#withSlot(slots, user, () => this.readApplication())
    const [read, change] = [
      this.#runner(application, user, slots, false),
      this.#runner(application, user, slots, true),
    ]
    return { user, application, hasDeclarations: false, clock: this.#world.clock, read, change }
  }

  /** @throws HF_CONFIG_INVALID, HF_DB_*, or HF_USAGE if the database is a shard (effect none). */
  async readApplication(): Promise<Application> {
    return {
      name: WORKER,
      works: await readStoredWork(await this.#open(), { assumesWorker: false }),
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true
    for (const opened of await Promise.allSettled(this.#databases.values()))
      if (opened.status === 'fulfilled') await opened.value.close()
  }

  #runner(application: Application, user: Viewer, slots: Semaphore, isChange: boolean): RunAction {
    return async (serviceName, name, given = {}) => {
      const work = application.works.find((each) => each.name === serviceName)
      if (work === undefined)
        throw new RequestError(404, `The database has no service named '${serviceName}'.`)
      const operation = this.#operations.get(name)
      assert(
        operation?.isChange === isChange,
        'a route runs changes, and nothing else, with `change`',
      )
      assert(user.canChange || !isChange, 'a change needs its permission')
      const parameters = isChange ? { ...given, actor: user.name } : given
      const result = await this.#withSlot(slots, user, async () => {
        assertNeedsNoCode(name, parameters)
        const opened = await this.#openVerified(work)
        const database = isChange ? opened : withReadTimeout(opened)
        const keyring = this.#keyring
        await keyring.load(this.#world.timers)
        const target = { work, keyring, world: this.#world, database, databases: [database] }
        return runOperation(
          operation,
          { ...target, canReadPayloads: user.canReadPayloads },
          parameters,
        )
      })
      // The name determines the result type.
      return result as WorkResults[typeof name]
    }
  }

  async #withSlot<T>(slots: Semaphore, user: Viewer, work: () => Promise<T>): Promise<T> {
    await slots.acquire(WAIT_MS_MAX).catch(() => {
      throw new RequestError(503, 'The console is busy with other requests. Try again.')
    })
    try {
      return await outsideTransaction(work)
    } catch (error) {
      if (error instanceof RequestError) throw error
      if (isHoldfastError(error, 'HF_USAGE')) throw new RequestError(409, error.detail)
      const advice =
        slots === this.#changes ? ' The change may have been made. Check before you repeat it.' : ''
      throw new RequestError(502, describeFailure(error, user.canReadPayloads) + advice)
    } finally {
      slots.release()
    }
  }

  async #openVerified(work: Work): Promise<Database> {
    const database = await this.#open(work.db.schemaName)
    if (!this.#verified.has(work.name))
      await verifyFrameworkVersion(database, selectTables(WORK_TABLES, []))
    this.#verified.add(work.name)
    return database
  }

  #open(schema = 'public'): Promise<Database> {
    if (this.#isClosed) throw new RequestError(503, 'The console has been closed.')
    const pool = { poolSize: 2 * SLOTS, schemaName: schema === 'public' ? undefined : schema }
    const opened =
      this.#databases.get(schema) ??
      connectIdle('the console', this.#options, pool)
        .then((connections) => openApplicationDatabase(connections, this.#world))
        .catch((error: unknown) => {
          this.#databases.delete(schema)
          throw error
        })
    this.#databases.set(schema, opened)
    return opened
  }

  #createSlots(): Semaphore {
    return new Semaphore({
      name: 'console',
      slotsMax: SLOTS,
      waitersMax: WAITERS_MAX,
      timers: this.#world.timers,
    })
  }
}

/** The command line may search for longer. Here that would keep the other pages from loading. */
function withReadTimeout(database: Database): Database {
  return new DatabaseView(
    () => database,
    (options, work) =>
      database.transaction(
        { ...options, timeoutMs: Math.min(options.timeoutMs, READ_MS_MAX) },
        work,
      ),
  )
}
