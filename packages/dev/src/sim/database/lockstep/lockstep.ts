/**
 * Runs the sessions of a simulated server on a real PostgreSQL, one backend at a time (ADR 0087).
 *
 * Nothing is emulated: each session has its own backend, and PostgreSQL decides what it sees and
 * when it waits. The seed decides only which session takes the next step.
 *
 * Invariants:
 *   one-backend-runs-per-step: A step lasts until its statement ends or waits. No other backend runs meanwhile.
 *   granted-lock-awaits-next-step: A statement whose lock has been granted continues only when it is attempted again.
 *   commits-take-time: The commit of an application's writes takes time, during which they are invisible and their
 *     locks are held. So even two statements outside any transaction can overlap.
 */
import { RandomStream } from '../../kernel/prng.ts'
import { classifyStatement } from '../classify-statement.ts'
import { type AttemptOutcome, attemptAutocommit, type Engine } from '../engine.ts'
import type { ExecutionOutcome, QueryRunner } from '../execute.ts'
import type { Notification, Query } from '../postgres.ts'
import type { InjectedError } from '../sql-error.ts'
import { StoredRoutines } from '../stored-routines.ts'
import type { TransactionState } from '../transaction-state.ts'
import { findWireRequest } from '../wire-session.ts'
import type { Backend, Step, Wait } from './backend.ts'
import type { PrivateServer } from './private-server.ts'
import { findUncontrolled } from './virtual-functions.ts'

const UNBLOCKED_SQL = `select pid from unnest($1::int[]) as pid where pg_blocking_pids(pid) = '{}'`

/** A restored snapshot can have the prepared transaction that kept rows for a replica (`mvcc-snapshots.ts`). */
const ROLL_BACK_PINS_SQL = `select format('rollback prepared %L', gid) as text from pg_prepared_xacts where gid ~ '^hf_.*pin$'`

/** Matches statements that can lock a table against readers. */
const LOCKS_TABLES = /^\s*(?:alter|drop|truncate|lock|refresh|reindex|cluster|vacuum|do|call)\b/i

const CAN_BE_IN_TRANSACTION = /^\s*(?:insert|update|delete|merge|with|select)\b/i

const ROLLBACK: Query = { text: 'rollback', params: undefined }
const EMPTY: Query = { text: '', params: undefined }

/** Called before each statement. Its result is called if the statement ends without a wait, with its error if any. */
export type StatementWatcher = (query: Query) => (error?: unknown) => void

/** What the engine needs from the simulated server. */
export interface LockstepOptions {
  readonly server: PrivateServer
  /** Runs a statement outside all sessions. */
  readonly run: QueryRunner
  readonly random: RandomStream
  readonly nowUs: () => number
  /** The server's clock, in microseconds since the Unix epoch. */
  readonly wallUs: () => number
  /** Asks the server to attempt the statements that no longer wait, after `us`. */
  readonly wakeAfter: (us: number) => void
  readonly onNotification: (transaction: TransactionState, notification: Notification) => void
  /** Reports a statement whose result the seed does not determine. */
  readonly onUncontrolled: (query: Query, source: string) => void
  readonly watch: StatementWatcher | undefined
}

/** A session and its backend. */
interface Link {
  readonly transaction: TransactionState
  readonly backend: Backend
  transactionUs: number
  statementUs: number
  /** The statement that has started and not ended. */
  pending?: Pending | undefined
  /** True if the backend may have state that outlives the session. */
  isSpent: boolean
  isListening: boolean
  /** True if the open transaction may have locked a table against readers. */
  locksTables: boolean
  hasUserWrites: boolean
  changesSchema: boolean
}

interface Pending {
  readonly query: Query
  readonly wait: Wait
  readonly sinceUs: number
  isGranted: boolean
  interruption?: InjectedError
}

/** The sessions of one private server in one run. */
export class Lockstep implements Engine {
  readonly isExact = true
  readonly #options: LockstepOptions
  readonly #routines: StoredRoutines
  readonly #links = new Map<TransactionState, Link>()
  readonly #logins = new WeakMap<TransactionState, readonly Query[]>()
  /** Opening a backend costs as much as fifty statements, so they are reused as in a pool. */
  #unused: Backend[] = []

  constructor(options: LockstepOptions) {
    this.#options = options
    this.#routines = new StoredRoutines(options.run)
  }

  get isIdle(): boolean {
    for (const { locksTables } of this.#links.values()) if (locksTables) return false
    return true
  }

  hasEnded(transaction: TransactionState): boolean {
    return transaction.state === 'none'
  }

  logIn(transaction: TransactionState, settings: ReadonlyMap<string, Query>): void {
    this.#logins.set(transaction, [...settings.values()])
  }

  attemptOrDeadlock(transaction: TransactionState, query: Query): AttemptOutcome {
    const link = this.#links.get(transaction) ?? this.#connect(transaction)
    if (link.backend.isClosed) return { status: 'lost' }
    const isAutocommit = transaction.state === 'none' && link.pending === undefined
    if (isAutocommit && this.#writesUserData(query) && CAN_BE_IN_TRANSACTION.test(query.text))
      transaction.autocommit = {}
    return transaction.autocommit === undefined
      ? this.#attempt(link, query)
      : attemptAutocommit(transaction, query, (each) => this.#attempt(link, each))
  }

  onCommitHeld(): void {}

  readsIndirectly(text: string): boolean {
    return this.#routines.readsIndirectly(text)
  }

  isWaiting(transaction: TransactionState): boolean {
    const pending = this.#links.get(transaction)?.pending
    if (pending === undefined || pending.interruption !== undefined) return false
    const { wait, sinceUs, isGranted } = pending
    return wait.waitsFor === 'time' ? this.#options.nowUs() < sinceUs + wait.us : !isGranted
  }

  stopWaiting(transaction: TransactionState, error: InjectedError): boolean {
    const pending = this.#links.get(transaction)?.pending
    if (pending === undefined || !this.isWaiting(transaction)) return false
    pending.interruption = error
    return true
  }

  end(transaction: TransactionState): void {
    const link = this.#links.get(transaction)
    if (link === undefined) return
    const { backend } = link
    // A routine can catch the cancellation and wait again.
    while (link.pending !== undefined) this.#settle(link, link.pending.query, backend.interrupt())
    this.#links.delete(transaction)
    if (link.isSpent || backend.isClosed) backend.close()
    else {
      if (backend.status !== 'idle') backend.start(ROLLBACK)
      this.#unused.push(backend)
    }
    transaction.clear()
    this.#findGranted()
  }

  reset(): void {
    this.#links.clear()
    this.#unused = []
    this.#routines.invalidate()
    const { run } = this.#options
    for (const { text } of run({ text: ROLL_BACK_PINS_SQL, params: [] }).rows)
      run({ text: String(text), params: undefined })
  }

  preempt(): boolean {
    return this.isIdle
  }

  onBlockedOutside(): void {
    for (const link of this.#links.values()) link.locksTables ||= !isUnused(link)
  }

  clearSessionState(): void {}

  callsWritingRoutine(text: string): boolean {
    return this.#routines.callsWritingRoutine(text)
  }

  #connect(transaction: TransactionState): Link {
    const { server, random } = this.#options
    const reused = transaction.isUserManaged ? undefined : this.#unused.pop()
    const backend = reused ?? server.connect()
    const seed = { text: `set seed = ${random.bits() / 2 ** 33}`, params: undefined }
    if (reused === undefined)
      for (const query of [seed, ...(this.#logins.get(transaction) ?? [])]) backend.start(query)
    const flags = {
      isListening: false,
      locksTables: false,
      hasUserWrites: false,
      changesSchema: false,
    }
    const times = { transactionUs: 0, statementUs: 0 }
    const link = { transaction, backend, isSpent: transaction.isUserManaged, ...times, ...flags }
    this.#links.set(transaction, link)
    return link
  }

  #writesUserData({ text }: Query): boolean {
    const { isUserStatement, writes, callsFunction } = classifyStatement(text)
    return isUserStatement && (writes || (callsFunction && this.callsWritingRoutine(text)))
  }

  #attempt(link: Link, query: Query): AttemptOutcome {
    const { transaction, backend, pending } = link
    if (pending !== undefined && this.isWaiting(transaction)) return { status: 'blocked' }
    if (pending !== undefined) return this.#continue(link, pending)
    const info = classifyStatement(query.text)
    if (info.commits && link.hasUserWrites && backend.status === 'open') {
      link.hasUserWrites = false
      return { status: 'committing' }
    }
    this.#noteStart(link, query)
    this.#setMoment(link)
    const onEnd = this.#options.watch?.(query)
    const step = backend.start(query)
    if ('result' in step) onEnd?.()
    if ('error' in step) onEnd?.(step.error)
    return this.#settle(link, query, step)
  }

  #noteStart(link: Link, query: Query): void {
    const { transaction } = link
    const { text } = query
    const info = classifyStatement(text)
    link.statementUs = this.#options.wallUs()
    if (transaction.state === 'none') {
      link.transactionUs = link.statementUs
      transaction.beganAtUs = this.#options.nowUs()
    }
    link.isSpent ||= info.changesSettings || info.usesSessionLock || info.changesSchema
    link.isListening ||= findWireRequest(query)?.subscription !== undefined
    link.locksTables ||= LOCKS_TABLES.test(info.summary) || (info.isScript && info.changesSchema)
    link.changesSchema ||= info.changesSchema
    link.hasUserWrites ||= this.#writesUserData(query)
    transaction.hasWritten ||= info.writes
    transaction.isSerializable ||= info.isSerializable
    const uncontrolled = findUncontrolled(text)
    if (uncontrolled !== undefined) this.#options.onUncontrolled(query, uncontrolled)
  }

  #continue(link: Link, { query, wait, interruption }: Pending): AttemptOutcome {
    const { backend } = link
    this.#setMoment(link)
    const isInterrupted = interruption !== undefined || wait.waitsFor === 'time'
    const step = isInterrupted ? backend.interrupt() : backend.resume()
    // Every timeout reaches PostgreSQL as a cancellation.
    if (interruption !== undefined && 'error' in step && codeOf(step) === '57014')
      Object.assign(Object(step.error), { code: interruption.code, message: interruption.message })
    return this.#settle(link, query, step)
  }

  #setMoment({ transactionUs, statementUs }: Link): void {
    const { server, wallUs, random } = this.#options
    server.setMoment({ transactionUs, statementUs, clockUs: wallUs(), entropy: random.bits() })
  }

  /** Records how far a statement got, and finds out what that means for the other sessions. */
  #settle(link: Link, query: Query, step: Step): AttemptOutcome {
    const { transaction, backend } = link
    transaction.activeAtUs = this.#options.nowUs()
    transaction.isSleeping = 'waitsFor' in step && step.waitsFor === 'time'
    link.pending = undefined
    if ('waitsFor' in step) {
      const wait = step.waitsFor === 'time' ? { ...step, us: Math.ceil(step.us) + 1 } : step
      link.pending = { query, wait, sinceUs: transaction.activeAtUs, isGranted: false }
      if (wait.waitsFor === 'time') this.#options.wakeAfter(wait.us)
    } else if (backend.status === 'idle') this.#onTransactionEnd(link, query)
    else {
      transaction.state = 'open'
      transaction.isFailed = backend.status === 'failed'
    }
    this.#findGranted()
    if (backend.isClosed) return { status: 'lost' }
    return 'waitsFor' in step ? { status: 'blocked' } : step
  }

  #onTransactionEnd(link: Link, { text }: Query): void {
    link.transaction.clear()
    if (link.changesSchema) this.#routines.invalidate()
    Object.assign(link, { locksTables: false, hasUserWrites: false, changesSchema: false })
    const mayHaveNotified = !classifyStatement(text).isReadOnly
    for (const each of this.#links.values()) {
      if (!each.isListening) continue
      // An idle listener reads its notifications when it is signaled. Its response shows that it has.
      const isIdle = each !== link && each.pending === undefined && each.backend.status === 'idle'
      if (mayHaveNotified && isIdle) each.backend.start(EMPTY)
      for (const notification of each.backend.takeNotifications())
        this.#options.onNotification(each.transaction, notification)
    }
  }

  /** Marks the waiting statements that can continue (granted-lock-awaits-next-step). */
  #findGranted(): void {
    const links = [...this.#links.values()]
    const waiting = links.filter(({ pending }) => pending?.isGranted === false)
    const pids = waiting.flatMap(({ pending, backend }) =>
      pending?.wait.waitsFor === 'lock' ? [backend.pid] : [],
    )
    const { rows = [] } =
      pids.length > 0 ? this.#options.run({ text: UNBLOCKED_SQL, params: [pids] }) : {}
    for (const { pending, backend } of waiting) {
      if (pending === undefined) continue
      // PostgreSQL does not reliably say which transactions a safe snapshot is waiting for.
      pending.isGranted =
        pending.wait.waitsFor === 'snapshot'
          ? links.every((each) => each.pending?.wait.waitsFor === 'snapshot' || isUnused(each))
          : rows.some(({ pid }) => pid === backend.pid)
      if (pending.isGranted) this.#options.wakeAfter(0)
    }
  }
}

function isUnused({ backend, pending }: Link): boolean {
  return backend.status === 'idle' && pending === undefined
}

function codeOf(outcome: ExecutionOutcome): unknown {
  return 'error' in outcome ? Reflect.get(Object(outcome.error), 'code') : undefined
}
