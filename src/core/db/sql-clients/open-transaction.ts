/**
 * Opens a transaction with the application's `db`, so that the application gets its library's transaction. `db` is a
 * client, or a function that runs a callback in a transaction.
 *
 * Invariants:
 *   failed-callback-takes-no-effect: After the callback has failed, none of its statements takes effect. The server
 *     aborts the transaction before the library sends ROLLBACK, and the gate refuses what follows that. The connection
 *     never returns to its pool inside a transaction.
 *   client-refuses-other-connections: The client refuses to use another connection inside a Holdfast transaction,
 *     because that write would commit again with each retry. With a function, this continues until the commit, because
 *     libraries such as nestjs-cls fall back to the client as soon as their transaction is over.
 *   callback-cannot-commit: The callback cannot commit (`commit-guard.ts`). After its attempt, or its ROLLBACK,
 *     `failed-callback-takes-no-effect` applies too.
 *   late-savepoint-rollback-commits-nothing: After the callback has returned, nothing commits if the application rolls
 *     back to a savepoint. That would undo Holdfast's record of the work, but keep the earlier writes, which a retry
 *     would repeat.
 *   function-calls-the-callback-once: A function begins the transaction, calls the callback once, and ends the
 *     transaction. Otherwise nothing commits.
 */
import { HoldfastError } from '../../base/errors/error.ts'
import { afterMicrotasks } from '../../base/world/node.ts'
import { currentActor } from '../../telemetry/context.ts'
import type { Executor } from '../connection.ts'
import { findServerError } from './client-errors.ts'
import { ClientSession } from './client-session.ts'
import {
  abortTransaction,
  allowCommit,
  EndedByCallbackError,
  explainCommit,
  notOpenError,
  openNestedError,
} from './commit-guard.ts'
import { RESTART } from './control-statements.ts'
import { runStatement } from './executor.ts'
import { findLibrary, LIBRARY_NAMES } from './find-library.ts'
import { openWithPrismaLimits, PrismaLimitsError } from './libraries/prisma.ts'
import type { ClientLimits, Library } from './library.ts'
import { observeBegin, type Opener } from './pg-driver.ts'
import { StatementGate } from './statement-gate.ts'

/** A transaction that `db` has opened. */
export interface ClientTransaction {
  /** The library's own object, for the application. */
  readonly tx: unknown
  /** Runs Holdfast's statements. It does not replace `hf.` with the name of the schema. */
  readonly executor: Executor
  readonly gate: StatementGate
  /** True once a function of `db` may have stopped directing the application's statements to this transaction. */
  readonly hasLeft: () => boolean
}

/** Returns true if the value is a client or a transaction of a supported library. */
export function isSqlClient(value: unknown): boolean {
  return findLibrary(value) !== undefined
}

/**
 * Runs `work` in a transaction of `db`, in which `work` must call `forbidCommit`. It resolves even if the server has
 * turned the COMMIT into a ROLLBACK.
 *
 * @throws HF_CONFIG_INVALID (effect none) if Holdfast cannot guard `db`, and any error of `work` or of the library.
 */
export async function openTransaction(
  db: unknown,
  limits: ClientLimits,
  work: (transaction: ClientTransaction) => Promise<void>,
): Promise<void> {
  const first = new Opening(db, limits, work)
  await first.run().catch((error: unknown) => {
    if (!first.lacksLimits) throw error
    return new Opening(db, limits, work).run()
  })
}

/** One call of the client or the function. */
class Opening implements Opener {
  /** See `PrismaLimitsError`. */
  lacksLimits = false
  readonly #db: unknown
  readonly #isFunction: boolean
  readonly #limits: ClientLimits
  readonly #work: (transaction: ClientTransaction) => Promise<void>
  #phase: 'opening' | 'working' | 'failed' | 'done' = 'opening'
  #hasLibraryEnded = false
  /** The error for a statement that a function of `db` has issued before or after its callback. */
  #refusal: HoldfastError | undefined
  #open: { readonly gate: StatementGate; readonly unchecked: Executor } | undefined

  constructor(
    db: unknown,
    limits: ClientLimits,
    work: (transaction: ClientTransaction) => Promise<void>,
  ) {
    this.#db = db
    // The clients of Knex and postgres.js are functions too.
    this.#isFunction = typeof db === 'function' && !isSqlClient(db)
    this.#limits = limits
    this.#work = work
  }

  get isOpening(): boolean {
    return this.#phase === 'opening' && !this.#hasLibraryEnded
  }

  noteRefusal(error: HoldfastError): void {
    if (this.#phase === 'opening' || this.#phase === 'done') this.#refusal = error
  }

  async run(): Promise<void> {
    try {
      await observeBegin(this, () => this.#transact())
      await this.#assertEnded()
    } catch (error) {
      if (this.#refusal !== undefined && findServerError(error) === undefined) throw this.#refusal
      throw error instanceof PrismaLimitsError ? joinedError() : explainCommit(error)
    } finally {
      this.#hasLibraryEnded = true
      this.#open?.gate.end()
    }
  }

  async #transact(): Promise<unknown> {
    const db = this.#db
    if (!this.#isFunction) {
      const library = guardClient(db)
      return library.transact(db, (tx) => this.#callback(library, tx), this.#limits)
    }
    const callback = async (tx: unknown, client?: unknown): Promise<void> =>
      this.#callback(guardTransaction(tx, client), tx)
    const context = { tenant: currentActor()?.tenant }
    return openWithPrismaLimits(this.#limits, () =>
      Reflect.apply(Object(db), undefined, [callback, context]),
    )
  }

  async #callback(library: Library, own: unknown): Promise<void> {
    if (!this.isOpening) throw functionError('has called its callback twice, or too late')
    this.#phase = 'working'
    this.#refusal = undefined
    const send = library.sender(own)
    const gate = new StatementGate(library.name, new ClientSession(this.#isFunction, this))
    const unchecked: Executor = { query: (text, params = []) => runStatement(send, text, params) }
    const executor: Executor = {
      query: async (text, params) => {
        if (this.#hasLibraryEnded) throw notOpenError(library.name)
        if (gate.hasEnded) throw new EndedByCallbackError()
        return unchecked.query(text, params)
      },
    }
    const hasLeft = (): boolean =>
      this.#isFunction && (this.#phase !== 'working' || this.#hasLibraryEnded)
    this.#open = { gate, unchecked }
    try {
      const { tx, hasOpenNested } = await library.gate(own, gate)
      await this.#work({ tx, executor, gate, hasLeft })
      if (hasOpenNested?.() === true) throw openNestedError()
      gate.seal()
      await allowCommit(executor, gate.session.cleanup())
      this.#phase = 'done'
    } catch (error) {
      this.lacksLimits = error instanceof PrismaLimitsError
      // postgres.js gives up when it notices a lost connection, and throws an uncaught error if it then has to write.
      // Its callback must therefore never end, because that would send a ROLLBACK.
      await new Promise<void>((resolve) =>
        afterMicrotasks(() => this.#hasLibraryEnded || resolve()),
      )
      if ((await abortTransaction(unchecked)) === 'aborted' && gate.session.mayHoldLocks)
        await releaseLocks(library, own)
      this.#phase = 'failed'
      throw error
    }
  }

  /**
   * Checks a library or a function that has reported success (callback-cannot-commit,
   * function-calls-the-callback-once).
   */
  async #assertEnded(): Promise<void> {
    const open = this.#open
    // The sender refuses the statement without a round trip if the transaction has ended.
    if (
      open !== undefined &&
      !open.gate.hasEnded &&
      (await abortTransaction(open.unchecked)) === 'aborted'
    )
      throw joinedError()
    if (this.#phase === 'done') return
    // Knex reports success as soon as the callback has rolled back.
    throw this.#isFunction
      ? functionError('has returned without the outcome of its callback')
      : new EndedByCallbackError()
  }
}

/** Releases the advisory locks of a session whose transaction is aborted, which a rollback would keep. */
async function releaseLocks(library: Library, tx: unknown): Promise<void> {
  // A sender refuses statements after a rollback, so each statement gets a new one.
  const executor: Executor = {
    query: async (text) => runStatement(library.sender(tx), text, []),
  }
  try {
    await executor.query(RESTART)
    await executor.query('select pg_advisory_unlock_all()::text as unlocked')
  } catch {
    // If the connection is lost, so are its locks. If it does not answer, `abortTransaction` closes it.
  }
  await abortTransaction(executor)
}

/** Returns the library of a client, and guards the client (client-refuses-other-connections). */
function guardClient(client: unknown): Library {
  const library = findLibrary(client)
  if (library?.kindOf(client) !== 'client')
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: `\`db\` is ${library ? `a single connection or a transaction of ${library.name}` : 'not a client that Holdfast knows'}`,
      fix: `Pass the object that has the pool, such as a PrismaClient, a DataSource or a pg.Pool. The libraries are ${LIBRARY_NAMES}.`,
    })
  library.guard(client)
  return library
}

/**
 * Returns the library of the transaction that a function has opened, and guards its client
 * (client-refuses-other-connections).
 */
function guardTransaction(tx: unknown, client: unknown): Library {
  const library = findLibrary(tx)
  if (library?.kindOf(tx) !== 'transaction')
    throw functionError(`has not passed a transaction of one of these libraries: ${LIBRARY_NAMES}`)
  if (library.guardsFromTransaction === true) library.guard(tx)
  else if (client !== undefined) guardClient(client)
  else
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: `the function of \`db\` has passed a ${library.name} transaction without its client, so Holdfast could not refuse a write that bypasses the transaction`,
      fix: 'Pass both, as in `(work) => client.transaction((tx) => work(tx, client))`.',
    })
  return library
}

function joinedError(): HoldfastError {
  return functionError('has joined an enclosing transaction, or has not ended its own')
}

function functionError(problem: string): HoldfastError {
  return new HoldfastError('HF_CONFIG_INVALID', {
    detail: `the function of \`db\` ${problem}`,
    fix: 'Make it begin a new transaction, await the callback once, and then commit or roll back, as `(work) => prisma.$transaction(work)` does.',
  })
}
