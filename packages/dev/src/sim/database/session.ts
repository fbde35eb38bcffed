/**
 * One connection to a simulated database server.
 *
 * Invariants:
 *   session-statements-keep-order: A session's statements take effect in the order in which they were sent.
 *   ended-session-runs-nothing-new: After a session ends, none of its statements take effect, except possibly the one
 *     in flight (which `terminate` returns to the server) and those pipelined with it.
 */
import type { Rows, RowMode, Connection, currentContext } from 'holdfast/internal'
import { never } from '../kernel/current-process.ts'
import type { Incarnation } from '../kernel/process.ts'
import type { Notification, Query } from './postgres.ts'
import { SessionSettings } from './session-settings.ts'
import type { Statement } from './statement.ts'
import { toWireResult, TransactionState } from './transaction-state.ts'
import {
  findWireRequest,
  isWireError,
  type TransactionStatus,
  type WireOutcome,
  type WireSession,
} from './wire-session.ts'
import { classifyStatement } from './classify-statement.ts'
import type { DriverCall } from './driver-call.ts'
import { attributeStatement } from './program-statements.ts'

const EMPTY_RESULT: Rows<unknown> = { rows: [], rowCount: 0 }

type Phase =
  | { readonly kind: 'waiting' }
  | { readonly kind: 'open' }
  | { readonly kind: 'ended'; readonly reason: Error | 'released' }

/** The part of the database server that a session uses. */
export interface SessionServer {
  readonly isPipelined: boolean
  send(session: Session, statement: Statement): void
  end(session: Session): void
  cancel(session: Session): void
  readonly nowUs: number
}

/** The session on which each program has received its latest result. */
const latestSessions = new WeakMap<Incarnation, Session>()

/** Calls `run` when the statement whose result a program has just received commits, and never if it rolls back. */
export function afterCommitOfLastStatement(client: Incarnation, run: () => void): void {
  const session = latestSessions.get(client)
  if (session === undefined || session.status === 'idle') run()
  else session.afterCommit.push(run)
}

/** A client's connection, together with the server's state for it. */
export class Session implements Connection, WireSession {
  readonly client: Incarnation
  readonly transaction: TransactionState = new TransactionState()
  readonly settings: SessionSettings = new SessionSettings()
  /** True once the transaction has run a statement that may have changed an application table. */
  mayHaveChanged = false
  /** True if the client is a program with its own driver. */
  readonly isUserManaged: boolean
  /** When the connection was opened, or last taken from the program's pool. */
  acquiredAtUs = 0
  isCheckedOut = false
  findCall: WireSession['findCall']
  /** The call of the program's driver that sent the current statement. */
  call: DriverCall | undefined
  /** These run if the open transaction commits. */
  readonly afterCommit: (() => void)[] = []
  /** The operation that acquired the connection or, with a program's driver, that sent the current statement. */
  context: ReturnType<typeof currentContext>
  /** Identifies the open transaction in the trace. */
  transactionNumber: number | undefined
  /** When the waiting statement took its snapshot, if it keeps that snapshot. */
  startedAtUs: number | undefined
  onNotification: ((notification: Notification) => void) | undefined
  /** Absent if the server does not support pipelining. */
  readonly runPipelined?: NonNullable<Connection['runPipelined']>
  readonly #server: SessionServer
  readonly #onOpen: (session: Session) => void
  readonly #inFlight: Statement[] = []
  readonly #broken = Promise.withResolvers<void>()
  #phase: Phase = { kind: 'waiting' }
  #busyUntilUs = 0

  constructor(
    server: SessionServer,
    client: Incarnation,
    onOpen: (session: Session) => void,
    { isUserManaged }: { readonly isUserManaged: boolean },
  ) {
    this.#server = server
    this.client = client
    this.isUserManaged = isUserManaged
    this.transaction.isUserManaged = isUserManaged
    this.#onOpen = onOpen
    const sendPipeline: Session['runPipelined'] = async (statements, results) =>
      this.#sendPipeline(
        statements.map(({ text, params, rowMode }) => ({ text, params, shape: rowMode })),
        results,
      )
    if (server.isPipelined) this.runPipelined = sendPipeline
  }

  /**
   * Hands the connection to the client. A connection that broke while it was opening stays broken.
   */
  open(): void {
    if (this.#phase.kind === 'waiting') this.#phase = { kind: 'open' }
    this.#onOpen(this)
  }

  async query<Row = Record<string, unknown>>(
    text: string,
    params: readonly unknown[] = [],
    shape?: RowMode,
  ): Promise<Rows<Row>> {
    // As with any driver, the row type is the caller's unchecked claim.
    return (await this.#send({ text, params, shape })) as Rows<Row>
  }

  async exchange(queries: readonly Query[]): Promise<WireOutcome> {
    const results: Rows<unknown>[] = []
    const last = queries.at(-1)
    this.call = last && this.findCall?.(findWireRequest(last)?.describes ?? last.text)
    this.context = this.call?.context
    try {
      const explicit = queries.map((query) =>
        classifyStatement(query.text).begins
          ? this.settings.withDefaultIsolation(query)
          : attributeStatement(this.client, query, this.call),
      )
      await this.#sendPipeline(explicit, results)
      latestSessions.set(this.client, this)
      return { results: results.map(toWireResult) }
    } catch (error) {
      if (!isWireError(error)) throw error
      return { results: results.map(toWireResult), error }
    }
  }

  get status(): TransactionStatus {
    if (this.transaction.state === 'none') return 'idle'
    return this.transaction.isFailed ? 'failed' : 'open'
  }

  cancel(): void {
    this.#server.cancel(this)
  }

  onCheckout(): void {
    this.isCheckedOut = true
    this.acquiredAtUs = this.#server.nowUs
  }

  onCheckin(): void {
    this.isCheckedOut = false
  }

  get broken(): Promise<void> {
    return this.#broken.promise
  }

  async script(text: string): Promise<void> {
    await this.#send({ text, params: undefined })
  }

  release(): void {
    this.close()
  }

  close(): void {
    if (this.client.isDead || this.#phase.kind !== 'open') return
    // The server rolls back any transaction that the session left open.
    this.#server.end(this)
  }

  /** Returns when the next statement reaches the server, given a one-way latency of `tripUs`. */
  nextArrivalUs(nowUs: number, tripUs: number): number {
    return Math.max(nowUs, this.#busyUntilUs) + tripUs
  }

  /** Records a sent statement and the time at which its response will arrive. */
  enqueue(statement: Statement, backAtUs: number): void {
    this.#inFlight.push(statement)
    this.#busyUntilUs = backAtUs
  }

  /** Returns true if the statement has yet to be executed and the session is open. */
  isPending(statement: Statement): boolean {
    return this.#phase.kind === 'open' && this.#inFlight.includes(statement)
  }

  /** Returns true if the statement is first in the session's queue. */
  isNext(statement: Statement): boolean {
    return this.#inFlight[0] === statement
  }

  /** Puts the next statement of a pipeline at the head of the queue. */
  continuePipeline(statement: Statement): void {
    this.#inFlight.unshift(statement)
  }

  /** Removes the first statement from the queue so that it can be executed. */
  dequeue(): void {
    this.#inFlight.shift()
  }

  /** Returns a statement that could not be executed to the head of the queue. */
  requeue(statement: Statement): void {
    this.#inFlight.unshift(statement)
  }

  /** Ends the session and returns the first statement that was in flight. */
  terminate(): Statement | undefined {
    const [next] = this.#inFlight
    if (this.#phase.kind !== 'ended') this.#phase = { kind: 'ended', reason: 'released' }
    const pending = this.#inFlight.splice(0)
    // Promises of a crashed process must never settle.
    if (!this.client.isDead) for (const statement of pending) statement.reject(releasedError())
    return next
  }

  /** Breaks the connection. Pending and future statements fail with `error`. */
  fail(error: Error): void {
    for (const statement of this.#inFlight.splice(0)) statement.reject(error)
    this.#phase = { kind: 'ended', reason: error }
    this.#broken.resolve()
  }

  async #send(query: Query): Promise<Rows<unknown>> {
    const [rows = EMPTY_RESULT] = await this.#sendPipeline<unknown>([query])
    return rows
  }

  /** Sends the queries in one round trip. After a failure, `results` has the earlier results. */
  #sendPipeline<Row>(
    queries: readonly Query[],
    results: Rows<Row>[] = [],
  ): Promise<readonly Rows<Row>[]> {
    if (this.client.isDead) return never()
    const phase = this.#phase
    if (phase.kind === 'ended') {
      return Promise.reject(phase.reason === 'released' ? releasedError() : phase.reason)
    }
    const { promise, resolve, reject } = Promise.withResolvers<readonly Rows<Row>[]>()
    const onResult = (result: Rows<unknown>): void => {
      // As with any driver, the row type is the caller's unchecked claim.
      results.push(result as Rows<Row>)
      if (results.length === queries.length) resolve(results)
    }
    const first = queries.reduceRight<Statement | undefined>(
      (next, query) => ({ ...query, next, resolve: onResult, reject }),
      undefined,
    )
    if (first === undefined) resolve(results)
    else this.#server.send(this, first)
    return promise
  }
}

function releasedError(): Error {
  return new Error('the connection was released before the statement completed')
}
