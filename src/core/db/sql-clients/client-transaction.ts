/**
 * Runs one of Holdfast's transactions in a transaction that the application's own client opens (ADR 0123). Jobs,
 * workflows, schedules, subscriptions and idempotent routes all use this implementation.
 *
 * The client acts as a connection pool, so deadlines, retries after conflicts and unknown outcomes are handled as for
 * any other transaction (`../create-database.ts`). The application's statements bypass Holdfast, so this module
 * assumes nothing about them: they may have failed, changed the role or used savepoints.
 *
 * Invariants:
 *   client-reaches-the-same-database: The application's code runs only if the client has reached the same database on
 *     the same server as Holdfast. Elsewhere a fence would find no lease, and Holdfast could not ask for the outcome of
 *     the commit.
 *   lost-client-connection-is-unreachable: If the client gets no connection or loses it, the error is
 *     HF_DB_UNREACHABLE, for which work waits.
 *   client-keeps-its-isolation-level: The isolation level is the client's own, unless the options ask for serializable.
 *   late-citus-stops-the-client: If Citus was installed after the database was opened, no transaction begins once a
 *     table is distributed.
 */
import { withTimeout } from '../../base/async/with-timeout.ts'
import { assert } from '../../base/errors/assert.ts'
import { HoldfastError, isHoldfastError } from '../../base/errors/error.ts'
import { afterMicrotasks } from '../../base/world/node.ts'
import { devHooks } from '../../base/world/dev-hooks.ts'
import { sleep } from '../../base/world/wait.ts'
import type { Timers, World } from '../../base/world/world.ts'
import type { ConnectionPool, Executor } from '../connection.ts'
import { openDatabase } from '../create-database.ts'
import type {
  ClientAdapter,
  ClientHandle,
  Database,
  Transaction,
  TransactionOptions,
} from '../database.ts'
import { assertNoCitusTables } from '../atomic-commit.ts'
import { HAS_CITUS } from '../distribution.ts'
import { DEFAULT_SCHEMA, qualify } from '../framework-schema.ts'
import { OVERDUE_MS_MAX } from '../pooled-connection.ts'
import {
  type RoutineCheck,
  type RoutineSettings,
  selectRoutineCheck,
  selectRoutineSettings,
  SessionRoutines,
} from '../session-routines.ts'
import { databaseError } from '../sqlstate.ts'
import {
  assertOutsideTransaction,
  captureTransaction,
  currentTransaction,
} from '../transaction-context.ts'
import { IDLE_MARGIN_MS, LOCK_MS_DEFAULT } from '../transaction.ts'
import { ABORTED_SQLSTATE, ClientConnection, type Place } from './client-connection.ts'
import { findServerError } from './client-errors.ts'
import { EndedByCallbackError, explainCommit, forbidCommit, OPEN_MARKER } from './commit-guard.ts'
import { isSqlClient } from './open-transaction.ts'
import { observeLoadedPg } from './pg-driver.ts'

/** What the transactions of a client need from Holdfast. */
export interface ClientHost {
  /** Holdfast's own connections. The client of a test has none, and believes the library. */
  readonly database: Database | undefined
  readonly world: Pick<World, 'clock' | 'timers' | 'random'>
  /** Receives an error that the client has thrown although it has committed, such as that of its own hook. */
  readonly onErrorAfterCommit: (error: unknown) => void
  /**
   * In a cluster, waits until the workers have finished the commit. Its status is only the coordinator's, and only the
   * client has seen the warning about a worker that missed it. If this throws, the error is HF_DB_COMMIT_UNKNOWN.
   */
  readonly awaitCommits?: (() => Promise<void>) | undefined
}

type Work<T> = (tx: Transaction, client: ClientHandle) => Promise<T>

/** Identifies one database on one running server. A replica and a copy have another start time. */
const IDENTITY = `current_database()::text || ' ' || extract(epoch from pg_postmaster_start_time())::text`

/**
 * Sets the limits of the transaction, and selects its `Setup`.
 *
 * - $1, $2, $3: the statement, lock and idle timeouts in milliseconds.
 * - $4: true if the transaction only reads.
 */
const SET_UP = `
  select ${IDENTITY} as identity,
    current_setting('role') as role,
    current_setting('transaction_isolation') as isolation,
    ${HAS_CITUS} as "hasCitus",
    -- A server that rejects writes assigns no ID.
    case when not $4::boolean and current_setting('transaction_read_only') = 'off'
      then pg_current_xact_id()::text
    end as id,
    case when $4::boolean then set_config('transaction_read_only', 'on', true) end as readonly,
    set_config('${OPEN_MARKER}', 'on', true) as marker,
    set_config('statement_timeout', $1::text, true) as statement,
    set_config('lock_timeout', $2::text, true) as lock,
    set_config('idle_in_transaction_session_timeout', $3::text, true) as idle`

/** Like `SET_UP`, and also selects `settings`. $5 is `SessionRoutines.names`. */
const SET_UP_WITH_SETTINGS = `${SET_UP},
    ${selectRoutineSettings('$5::text')} as settings`

/** Like `SET_UP`, and also selects `checked`. The parameters from $5 on are `SessionRoutines.checkParams`. */
const SET_UP_WITH_CHECK = `${SET_UP},
    ${selectRoutineCheck(5)} as checked`

/** The routines of each `Target`. The client of a test has no target, and is the key itself. */
const knownRoutines = new WeakMap<object, SessionRoutines>()

function routinesOf(key: object): SessionRoutines {
  const routines = knownRoutines.get(key) ?? new SessionRoutines()
  knownRoutines.set(key, routines)
  return routines
}

/** Each `db` that has been used. */
const usedClients = new WeakSet<object>()

interface Setup {
  readonly identity: string
  readonly role: string
  readonly isolation: string
  readonly hasCitus: boolean
  readonly id: string | null
  readonly settings?: RoutineSettings
  readonly checked?: RoutineCheck
}

/** Selects the current role, and whether this is still the transaction of `SET_UP`. It then sets the role `$1`. */
const SWAP_ROLE = `
  select current_setting('role') as role,
    coalesce(current_setting('${OPEN_MARKER}', true) = 'on', false) as "isOpen",
    set_config('role', $1::text, true) as next`

/** Selects the status of the transaction `$1`, unless the server is no longer the one with the identity `$2`. */
const SELECT_STATUS = `select pg_xact_status($1::text::xid8) as status where ${IDENTITY} = $2`

/** The database as Holdfast's own connections have last seen it. */
interface Target extends Place {
  readonly identity: string
}

const targets = new WeakMap<Database, Target>()

async function readTarget(database: Database, timeoutMs: number): Promise<Target> {
  const target = await database.transaction({ timeoutMs, readOnly: true }, async (tx) => {
    const { rows } = await tx.query<Target>(`select ${IDENTITY} as identity`)
    return {
      identity: rows[0]?.identity ?? '',
      schema: tx.schema,
      address: currentTransaction()?.address,
    }
  })
  targets.set(database, target)
  return target
}

/** The pauses before the status of a transaction is read again. */
const STATUS_DELAYS_MS = [5, 25, 125, 625]

/**
 * Returns the status of a transaction whose COMMIT the client has finished. PostgreSQL reports the error of a COMMIT
 * before it marks the transaction as aborted, so the transaction can still be in progress for a moment.
 */
async function readStatus(
  database: Database,
  timers: Timers,
  { id, identity }: Setup,
): Promise<unknown> {
  for (let reads = 0; ; reads += 1) {
    const status = (await database.query(SELECT_STATUS, [id, identity])).rows[0]?.['status']
    const delayMs = STATUS_DELAYS_MS[reads]
    if (status !== 'in progress' || delayMs === undefined) return status
    await sleep(timers, delayMs)
  }
}

/**
 * Works like `Database.transaction`, and sets `tx.client`. The transaction uses none of Holdfast's connections, so
 * `options.share` does not apply.
 *
 * @param db - A client, or a function that runs a callback in a transaction.
 * @throws HF_CONFIG_INVALID (effect none) if Holdfast cannot guard `db`, or if it leads to another database
 * (client-reaches-the-same-database).
 */
export function transactThrough<T>(
  db: unknown,
  host: ClientHost,
  options: TransactionOptions,
  work: Work<T>,
): Promise<T> {
  assertOutsideTransaction('the database')
  const pool = new ClientPool(db, host, options)
  return openDatabase(pool, host.world).transaction({ ...options, share: undefined }, (tx) =>
    pool.run(tx, work),
  )
}

/** Opens the attempts of one transaction, one at a time. */
class ClientPool implements ConnectionPool {
  readonly exclusive = false
  readonly #db: unknown
  readonly #host: ClientHost
  readonly #options: TransactionOptions
  #current: { readonly connection: ClientConnection; readonly setup: Setup } | undefined

  constructor(db: unknown, host: ClientHost, options: TransactionOptions) {
    this.#db = db
    this.#host = host
    this.#options = options
  }

  async acquire(waitMsMax: number): Promise<ClientConnection> {
    const { database, world, onErrorAfterCommit } = this.#host
    const delay = devHooks.beforeClientTransaction?.()
    if (delay !== undefined) await delay
    const target = database && (targets.get(database) ?? (await readTarget(database, waitMsMax)))
    const timeoutMs = this.#options.timeoutMs + OVERDUE_MS_MAX
    const limits = { connectTimeoutMs: waitMsMax, timeoutMs }
    if (!usedClients.has(Object(this.#db))) observeLoadedPg()
    usedClients.add(Object(this.#db))
    const connection = new ClientConnection(
      this.#db,
      limits,
      target ?? { schema: DEFAULT_SCHEMA, address: undefined },
      database?.clientAdapter,
    )
    let setup: Setup
    try {
      setup = await withTimeout(world.timers, waitMsMax, this.#setUp(connection, target))
    } catch (error) {
      connection.release()
      throw explainBegin(error)
    }
    connection.onErrorAfterCommit = onErrorAfterCommit
    if (setup.id !== null) connection.awaitCommits = this.#host.awaitCommits
    this.#current = { connection, setup }
    if (database === undefined) return connection
    if (setup.identity !== target?.identity) {
      // An embedded database has only one connection, which Holdfast now needs.
      connection.release()
      const { identity } = await readTarget(database, waitMsMax)
      // The server has restarted or failed over since Holdfast last looked.
      if (identity === setup.identity) return this.acquire(waitMsMax)
      throw otherDatabaseError(setup.identity, identity)
    }
    if (setup.id === null && this.#options.readOnly !== true) {
      connection.release()
      throw await readOnlyError(database)
    }
    if (setup.hasCitus && database.wasOpenedWithoutCitus === true)
      await assertNoCitusTables(database).catch((error: unknown) => {
        connection.release()
        throw error
      })
    if (database.clientAdapter !== undefined)
      await this.#adapt(database.clientAdapter, connection, setup, waitMsMax)
    if (database.isServer === true && setup.id !== null)
      connection.readStatus = () => readStatus(database, world.timers, setup)
    return connection
  }

  async close(): Promise<void> {}

  /** Runs `work` in the transaction that was acquired last. */
  async run<T>(tx: Transaction, work: Work<T>): Promise<T> {
    const scope = currentTransaction()
    assert(this.#current !== undefined && scope !== undefined, 'each attempt has a connection')
    const { connection, setup } = this.#current
    const opened = await connection.opened
    // Holdfast otherwise ends a transaction only if it has sent a statement itself.
    await tx.queryAll([])
    let resumed: Promise<void> | undefined
    const client: ClientHandle = {
      tx: opened.tx,
      isolation: setup.isolation,
      onStatement: (listener) => opened.gate.listen(listener),
      afterCallback() {
        opened.gate.noteReturn()
        return (resumed ??= restoreRole(connection, setup))
      },
    }
    tx.client = client
    scope.client = { isDetached: () => opened.hasLeft() && !connection.hasCommitted }
    const inTransaction = captureTransaction()
    try {
      await forbidCommit(connection)
      // A library can keep its current transaction in the async context, as nestjs-cls does.
      const value = await opened.inCallback(() => inTransaction(() => work(tx, client)))
      await client.afterCallback()
      return value
    } catch (error) {
      throw await explainFailure(connection, explainCommit(error))
    }
  }

  async #adapt(
    adapter: ClientAdapter,
    connection: ClientConnection,
    { isolation }: Setup,
    waitMsMax: number,
  ): Promise<void> {
    const { lockTimeoutMs = LOCK_MS_DEFAULT, readOnly = false } = this.#options
    const isFromFunction = !isSqlClient(this.#db)
    const executor: Executor = {
      query: (text, params) => connection.query(qualify(text, connection.schema), params),
    }
    try {
      await withTimeout(
        this.#host.world.timers,
        waitMsMax,
        adapter.setUp(executor, { isolation, readOnly, lockTimeoutMs, isFromFunction }),
      )
    } catch (error) {
      connection.release()
      throw explainBegin(error)
    }
  }

  async #setUp(connection: ClientConnection, target: Target | undefined): Promise<Setup> {
    const { timeoutMs, lockTimeoutMs = LOCK_MS_DEFAULT, readOnly = false } = this.#options
    if (this.#options.isolation === 'serializable')
      await connection.query('set transaction isolation level serializable')
    const idleMs = devHooks.isDebugging?.() === true ? 0 : timeoutMs + IDLE_MARGIN_MS
    const timeouts = [timeoutMs, lockTimeoutMs, idleMs].map((ms) => String(Math.ceil(ms)))
    const params = [...timeouts, readOnly]
    const nowMs = this.#host.world.clock.monotonicMs()
    const routines = routinesOf(target ?? Object(this.#db))
    let text = SET_UP
    if (routines.isCheckDue(nowMs)) {
      text = SET_UP_WITH_CHECK
      params.push(...routines.checkParams())
    } else if (routines.names !== '') {
      text = SET_UP_WITH_SETTINGS
      params.push(routines.names)
    }
    const [setup] = (await connection.query<Setup>(text, params)).rows
    assert(setup !== undefined, 'the statement returns one row')
    const { identity, checked, settings = checked?.settings } = setup
    // A client that has reached another database says nothing about the target.
    if (checked !== undefined && identity === (target?.identity ?? identity))
      routines.noteCheck(checked, nowMs)
    connection.session?.noteRole(setup.role)
    if (settings) connection.session?.noteRoutines(settings)
    return setup
  }
}

/** The application may have switched to a role that cannot write Holdfast's tables. Deferred triggers expect that role. */
async function restoreRole(connection: ClientConnection, setup: Setup): Promise<void> {
  const { rows } = await connection
    .query<{ role: string; isOpen: boolean }>(SWAP_ROLE, [setup.role])
    .catch(explainAborted)
  const [{ role, isOpen } = { role: '', isOpen: false }] = rows
  if (!isOpen) throw new EndedByCallbackError()
  if (role !== setup.role) connection.beforeCommit = () => connection.query(SWAP_ROLE, [role])
}

/** The classes of SQLSTATE for a mistake in a statement, such as one with which a function of `db` sets a role. */
const MISTAKE = /^(?:22|25001|42|P0)/

/** Libraries do not put a password into the error of a connection. */
function explainBegin(cause: unknown): HoldfastError {
  if (isHoldfastError(cause, 'HF_CONFIG_INVALID')) return cause
  const reported = findServerError(cause)
  if (reported !== undefined && MISTAKE.test(reported.code)) return databaseError(reported)
  const reason = String(Object(reported ?? cause).message ?? cause)
  return new HoldfastError('HF_DB_UNREACHABLE', {
    detail: `\`db\` could not begin a transaction: ${reason.trim() || String(Object(cause).code)}`,
    fix: 'Check that the client is connected, and that its pool has a free connection.',
    effect: 'none',
    cause,
  })
}

function otherDatabaseError(found: string, own: string): HoldfastError {
  const [foundName, ownName] = [found, own].map((each) => each.slice(0, each.lastIndexOf(' ')))
  const place =
    foundName === ownName ? 'another server, such as a replica' : `the database '${foundName}'`
  return new HoldfastError('HF_CONFIG_INVALID', {
    detail: `\`db\` is connected to ${place}, but Holdfast uses '${ownName}' on its own server, so the two cannot commit together`,
    fix: 'Give `db` and Holdfast the same database on the primary.',
  })
}

/** A server that rejects Holdfast's writes too is an outage, and not a mistake. */
async function readOnlyError(database: Database): Promise<HoldfastError> {
  const text = `select where current_setting('transaction_read_only') = 'on'`
  if ((await database.query(text)).rowCount > 0)
    return new HoldfastError('HF_DB_READ_ONLY', { detail: 'the server rejects all writes' })
  return new HoldfastError('HF_CONFIG_INVALID', {
    detail: 'the transactions of `db` are read-only',
    fix: 'Pass a client that can write.',
  })
}

/** The errors that say nothing about the work itself, or that mean its timeout. */
const TRANSIENT = /^HF_DB_(?:CONFLICT|TIMEOUT|LOCK_TIMEOUT|READ_ONLY|FULL|UNREACHABLE)$/

/**
 * Converts the error of a callback if the database has caused it (lost-client-connection-is-unreachable). The
 * application can catch any other as it is.
 */
async function explainFailure(connection: ClientConnection, thrown: unknown): Promise<unknown> {
  // postgres.js must first report a lost connection, because it throws an uncaught error if it has to write to one.
  await new Promise<void>((resolve) => afterMicrotasks(resolve))
  if (isHoldfastError(thrown) && thrown.code !== 'HF_DB_OUTSIDE_TRANSACTION') return thrown
  const reported = connection.findServerError(thrown)
  const converted = reported && databaseError(reported)
  if (converted !== undefined && TRANSIENT.test(converted.code)) return converted
  // Only the connection can tell its own loss from a network error of the application's code.
  const failure = await connection.query('select 1').then(() => undefined, databaseError)
  return failure?.code === 'HF_DB_UNREACHABLE' ? failure : thrown
}

function explainAborted(cause: unknown): never {
  if (Object(cause).code !== ABORTED_SQLSTATE) throw databaseError(cause)
  throw new HoldfastError('HF_DB_STATEMENT_FAILED', {
    detail: 'a statement has failed and its error was ignored, so the transaction cannot commit',
    fix: 'Let the error end the callback, or run that statement in a nested transaction of your library.',
    data: { sqlState: ABORTED_SQLSTATE },
    cause,
  })
}
