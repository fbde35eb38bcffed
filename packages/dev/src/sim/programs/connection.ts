/**
 * A replacement for the `Connection` class of `pg` that talks to the simulated database server.
 *
 * `pg` sends protocol commands to its connection and receives protocol messages from it. Replacing
 * only this layer means that `pg` itself provides everything that programs rely on (queues, pools,
 * events, timeouts and result shapes), so none of it has to be imitated.
 *
 * Invariants:
 *   C1. A connection that is returned to the pool normally must have no open transaction. Otherwise
 *       a violation is reported.
 *   C2. A server error is reported as a server error. Any other failure means that the connection
 *       is lost, which `pg` reports to each statement and to the client's `error` listeners.
 */
import { EventEmitter } from 'node:events'
import type { TextResult } from '../database/postgres.ts'
import type { TextConnection } from '../database/session.ts'
import { ConnectionLostError } from '../database/statement.ts'
import { driver } from '../patch/pg-driver.ts'
import type { ProcessEnvironment } from './process-environment.ts'

/**
 * The timeout for waits that the program does not limit: the longest delay that a timer supports,
 * in ms.
 */
const WAIT_MS_MAX = 2_147_483_647

/** The parameters that `pg` passes to `bind`. */
interface Binding {
  readonly statement?: string
  readonly values?: readonly unknown[]
  readonly valueMapper: (value: unknown) => unknown
}

/**
 * The value of `#bound` when nothing is bound: after the statement has been sent, or when `pg`
 * could not serialize its parameters.
 */
const EMPTY_STATEMENT: { readonly text: string; readonly params: readonly unknown[] } = {
  text: '',
  params: [],
}

/** A connection to the simulated database. Its members have the names that `pg` expects. */
export class Connection extends EventEmitter {
  readonly parsedStatements: Readonly<Record<string, string>> = {}
  readonly submittedNamedStatements: Readonly<Record<string, string>> = {}
  readonly stream: { readonly destroy: (error?: Error) => void } = {
    destroy: (error) => {
      if (error !== undefined && !this.#isClosed) this.emit('error', error)
      this.end()
    },
  }
  /** Makes `pg` always call `end` on this connection. */
  readonly _connecting = true
  /** True once the connection has been returned to its pool without an error. */
  isReturned = false
  readonly #environment: ProcessEnvironment
  readonly #statementTexts = new Map<string | undefined, string>()
  #bound = EMPTY_STATEMENT
  #backend: TextConnection | undefined
  #inFlight = 0
  #isClosed = false

  constructor(environment: ProcessEnvironment) {
    super()
    this.#environment = environment
  }

  connect(_port: number, host?: string): void {
    this.#environment
      .getPool(host)
      .acquire(WAIT_MS_MAX)
      .then(
        (backend) => this.#onAcquired(backend),
        (error: unknown) => this.emit('error', error),
      )
  }

  /** Runs a simple query, which has no parameters and may contain several statements. */
  query(text: string): void {
    // A single statement is prepared, which is much faster and gives the same result.
    void this.#runStatement(text, /;\s*\S/.test(text) ? undefined : [])
  }

  parse({ name, text }: { readonly name?: string; readonly text: string }): void {
    this.#statementTexts.set(name, text)
  }

  bind({ statement, values = [], valueMapper }: Binding): void {
    const text = this.#statementTexts.get(statement) ?? ''
    this.#bound = { text, params: values.map((value) => valueMapper(value)) }
  }

  describe(): void {}

  execute(): void {}

  close(): void {}

  sync(): void {
    const { text, params } = this.#bound
    this.#bound = EMPTY_STATEMENT
    void this.#runStatement(text, params)
  }

  ref(): void {}

  unref(): void {}

  end(): void {
    if (this.#isClosed) return
    // Disconnecting during a transaction is a deliberate rollback, so it is not reported as a
    // violation (C1).
    this.#backend?.release({ broken: !this.isReturned })
    this.#markClosed()
  }

  /** True while a statement is in flight. The connection emits `idle` when none is left. */
  get isBusy(): boolean {
    return !this.#isClosed && this.#inFlight > 0
  }

  async #onAcquired(backend: TextConnection): Promise<void> {
    if (this.#isClosed) return backend.release({ broken: true })
    this.#backend = backend
    this.emit('readyForQuery', {})
    await backend.broken
    // If a statement is in flight, its failure reports the lost connection instead.
    if (this.#inFlight === 0) this.#markClosed()
  }

  async #runStatement(text: string, params: readonly unknown[] | undefined): Promise<void> {
    this.#inFlight += 1
    const [outcome] = await Promise.allSettled([this.#backend?.texts(text, params)])
    if (this.#isClosed) return
    if (outcome.status === 'fulfilled')
      for (const result of outcome.value ?? []) this.#emitResult(text, result)
    else if (outcome.reason instanceof driver.DatabaseError)
      this.emit('errorMessage', outcome.reason)
    else {
      // `pg` reports a closed connection with its own message, which would hide this one.
      if (outcome.reason instanceof ConnectionLostError && outcome.reason.isSimulatorLimit)
        this.emit('error', outcome.reason)
      return this.#markClosed()
    }
    this.emit('readyForQuery', {})
    // By now `pg` has sent the next statement in its queue, if there was one.
    this.#inFlight -= 1
    if (this.#inFlight === 0) this.emit('idle')
  }

  #emitResult(text: string, { columns = [], rows, tag }: TextResult): void {
    const fields = columns.map(({ name, type }) => ({ name, dataTypeID: type }))
    if (fields.length > 0) this.emit('rowDescription', { fields })
    for (const row of rows) this.emit('dataRow', { fields: row })
    // Transaction control statements may complete before they reach PostgreSQL, and then have no
    // command tag.
    const command = tag ?? /\w+/.exec(text)?.[0].toUpperCase()
    if (command) this.emit('commandComplete', { text: command })
  }

  #markClosed(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    // The events are deferred because `pg` adds its `end` listener only after it disconnects.
    void Promise.resolve()
      .then(() => this.emit('end'))
      .then(() => this.emit('idle'))
  }
}
