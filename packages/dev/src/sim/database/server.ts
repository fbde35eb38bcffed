/**
 * A simulated database server, which runs statements on a real PostgreSQL at virtual times.
 *
 * The seed determines the number of connections: either one, like the embedded database of a small
 * deployment, or several, whose transactions are interleaved by `interleaver.ts`.
 *
 * Invariants:
 *   connections-are-granted-in-order: Connections are granted in FIFO order. The client bounds its wait for a
 *     connection. `blocked-statements.ts` bounds a statement's wait for the backend, after which the connection is
 *     lost.
 *   crash-rolls-back-the-transaction: When a process crashes, its transaction is rolled back. A statement that was
 *     already sent may still take effect, even a COMMIT.
 *   lost-connection-hides-the-outcome: A connection can be lost before a statement, which then has no effect, or after
 *     it has taken effect. The client cannot tell which (HF_DB_COMMIT_UNKNOWN for a commit).
 */
import { type ConnectionPool, currentContext, HoldfastError, sleep } from 'holdfast/internal'
import { never, runAs } from '../kernel/current-process.ts'
import { randomFor, RandomStream } from '../kernel/prng.ts'
import {
  chooseCommitUs,
  chooseConnectionsMax,
  chooseLatencyUs,
  isPipelined,
  shouldYield,
} from './server-parameters.ts'
import { DatabaseContext } from './server-clock.ts'
import {
  type BlockedStatement,
  replayFailedError,
  BlockedStatements,
} from './blocked-statements.ts'
import type { AttemptOutcome, Engine } from './engine.ts'
import type { EngineLimits } from './engine-limit.ts'
import { Interleaver } from './interleaver.ts'
import { Lockstep, type StatementWatcher } from './lockstep/lockstep.ts'
import { PrivateServer } from './lockstep/private-server.ts'
import { findColumnWithRealTime } from './lockstep/real-times.ts'
import type { FencingMonitor } from './fencing-monitor.ts'
import { maybePauseSender } from '../kernel/faults/pause-during-send.ts'
import type { Faults } from '../kernel/faults/fault.ts'
import { chooseStatementDelayUs } from './slow-statement.ts'
import type { Postgres, Query } from './postgres.ts'
import { type ClockError, EPOCH_MS, type Incarnation } from '../kernel/process.ts'
import type { Scheduler } from '../kernel/scheduler.ts'
import { ConnectionQueue } from './connection-queue.ts'
import { EmulationGaps } from './emulation-gaps.ts'
import { Replication } from './replication.ts'
import {
  chooseErrorQuery,
  connectionLossWeight,
  maybePauseLeaderStatement,
  pauseWeight,
} from './statement-faults.ts'
import { Notifications } from './notifications.ts'
import { CREATE_OWNER_SQL, FORCED_POLICIES_SQL, OWNER, RoleCatalog, SUPERUSER } from './roles.ts'
import { buildSetSql, withoutTimeoutParams, withoutTimeouts } from './session-settings.ts'
import { Session } from './session.ts'
import { buildRaiseSql, CANCELED, isRaised, LOCK_TIMEOUT } from './sql-error.ts'
import { ConnectionLostError, messageOf, type Statement, type RoundTrip } from './statement.ts'
import { findSender } from './statement-origin.ts'
import { describeStatement } from './describe-statement.ts'
import { classifyStatement } from './classify-statement.ts'
import {
  type ExecutionOutcome,
  type QueryRunner,
  createQueryRunner,
  WOULD_BLOCK,
} from './execute.ts'
import { type QueryResult, hashRows, toWireResult } from './transaction-state.ts'
import { isEarlyDeadlock, mayCatchLockTimeout } from './timeout-gaps.ts'
import { findWireRequest } from './wire-session.ts'

/** The maximum number of clients that may wait for a connection to one server. */
const WAITING_MAX = 1_000

/** The time to open a connection, in microseconds. */
const CONNECT_US = 100

/** How often a closing pool checks whether its connections have been released. */
const CLOSE_POLL_MS = 10

const IN_FAILED_TRANSACTION = '25P02'

const AS_OWNER = new Map([
  ['authorization', { text: `set session authorization ${OWNER}`, params: undefined }],
])

/** After a wait, PGlite runs the whole statement again, whereas PostgreSQL keeps its snapshot. */
const LOCK_WAIT = {
  reason: 'it waited for a lock',
  isUnreliable: false,
  coveredBy: 'postgres',
} as const

/** A statement that PostgreSQL rejected. */
export interface FailedStatement {
  readonly statement: string
  readonly code: string
  readonly message: string
  readonly atUs: number
}

/** Follows what a server executes, as its streaming replicas do. */
export interface ServerObserver {
  onStatement(session: Session, query: Query, isSuccess: boolean): void
  /** Called before a standby's snapshot is taken. The result is called when it is promoted. */
  onSnapshot(): () => void
}

/** Lets the sweep follow and disturb statements. */
export interface StatementHooks {
  onStatement(session: Session, query: Query, hasWritten: boolean): void
  /** Receives the SQLSTATE of a failed statement. */
  onError?(code: string): void
  /** Can close the connection before a statement runs, or hold it until a promise resolves. It is then asked again. */
  onArrival?(session: Session, query: Query): 'disconnect' | Promise<void> | undefined
  /** Can hold the commit of a statement outside any transaction whose write depends on what it has read. */
  onConditionalWrite?(session: Session, query: Query): Promise<void> | undefined
  /** Called when a statement waits on PGlite. Unless it waits for a lock, PostgreSQL would have run it. */
  onBlocked?(session: Session, reason: { readonly forLock: boolean }): void
  /** Returns true to close the connection after a statement has run. */
  losesReply?(query: Query): boolean
}

/** The server of one database, which belongs to one service or is shared by several programs. */
export class DatabaseServer {
  readonly name: string
  /**
   * True if the server accepts several statements per round trip, as it does for about half of all
   * seeds.
   */
  readonly isPipelined: boolean
  readonly replication: Replication
  readonly roles: RoleCatalog = new RoleCatalog((text) =>
    this.isIdle ? this.peek(text) : undefined,
  )
  /** The service whose work the database holds. For that of programs, it becomes `worker` once one has a worker. */
  service: string
  observer: ServerObserver | undefined
  hooks: StatementHooks | undefined
  readonly #seed: number
  readonly #scheduler: Scheduler
  readonly #faults: Faults
  readonly #postgres: Postgres
  readonly #actor: DatabaseContext
  readonly #clockError: ClockError
  readonly #onCommit: (ordinal: number, client: Incarnation) => void
  readonly #limits: EngineLimits | undefined
  /** Cancels the timer that ends a session which stays idle. */
  readonly #idleTimers = new Map<Session, () => void>()
  readonly #fencing: FencingMonitor | undefined
  readonly #connectionQueue: ConnectionQueue
  readonly #run: QueryRunner
  readonly #engine: Engine
  readonly #open = new Set<Session>()
  readonly #lastFailures = new WeakMap<Incarnation, FailedStatement>()
  readonly #gaps = new EmulationGaps()
  readonly #blocked: BlockedStatements
  readonly #notifications: Notifications
  readonly #connectionsMax: number
  /** The open sessions that do not count against `#connectionsMax`. */
  readonly #extra = new Set<Session>()
  readonly #latencyUs: number
  readonly #peekCache = new Map<
    string,
    { readonly commits: number; readonly rows: QueryResult['rows'] }
  >()
  #statements = 0
  #commits = 0
  #transactions = 0
  #changes = 0
  #writes = 0
  #isUsed = false
  #connectsAsOwner = false
  /** True while a standby is being promoted. */
  #isUnreachable = false

  constructor(options: {
    readonly name: string
    readonly seed: number
    readonly scheduler: Scheduler
    readonly faults: Faults
    readonly postgres: Postgres
    readonly clockError: ClockError
    /** @defaultValue Determined by the seed. */
    readonly connectionsMax?: number | undefined
    /** Called when a commit takes effect, with its ordinal and the client that sent it. */
    readonly onCommit: (ordinal: number, client: Incarnation) => void
    readonly limits?: EngineLimits | undefined
    readonly fencing?: FencingMonitor
    /** True if commits wait for a standby. @defaultValue false */
    readonly isSynchronous?: boolean
    /** Observes the statements of sessions on a real server, where `wrapRunner` has no effect. */
    readonly watchStatement?: StatementWatcher | undefined
    /** Observes every statement that runs on the backend. */
    readonly wrapRunner?: ((run: QueryRunner, postgres: Postgres) => QueryRunner) | undefined
  }) {
    this.name = options.name
    this.service = options.name.split('/')[0] ?? options.name
    this.#seed = options.seed
    this.#scheduler = options.scheduler
    this.#faults = options.faults
    this.#postgres = options.postgres
    this.#onCommit = options.onCommit
    this.#limits = options.limits
    this.#fencing = options.fencing
    const { name, seed, scheduler, clockError, postgres } = options
    const isExact = postgres instanceof PrivateServer
    this.#clockError = clockError
    this.replication = new Replication(options)
    const cancel = (): void => options.postgres.cancel()
    this.#actor = new DatabaseContext(`db:${name}`, seed, scheduler, clockError, cancel)
    this.#connectionsMax = options.connectionsMax ?? chooseConnectionsMax(seed, name, isExact)
    this.#latencyUs = chooseLatencyUs(seed, name)
    this.isPipelined = isExact || isPipelined(seed, name)
    this.#notifications = new Notifications(scheduler, name, this.#latencyUs)
    this.#connectionQueue = new ConnectionQueue(scheduler, name)
    const run = createQueryRunner(options.postgres, this.#actor, seed)
    this.#run = isExact ? run : (options.wrapRunner?.(run, postgres) ?? run)
    this.#engine = isExact
      ? this.#createLockstep(postgres, options.watchStatement)
      : this.#createInterleaver()
    this.#blocked = new BlockedStatements(scheduler, { name, isExact }, (blocked) =>
      this.#executeOrWait(blocked),
    )
  }

  #createLockstep(server: PrivateServer, watch: StatementWatcher | undefined): Engine {
    const scheduler = this.#scheduler
    return new Lockstep({
      server,
      watch,
      run: this.#run,
      random: new RandomStream(this.#seed, `sessions ${this.name}`),
      nowUs: () => scheduler.nowUs,
      wallUs: () => (EPOCH_MS + this.#clockError.offsetMs) * 1_000 + scheduler.nowUs,
      wakeAfter: (afterUs) =>
        void scheduler.at({ afterUs, label: `wake ${this.name}`, run: () => this.#unblock() }),
      onNotification: (transaction, notification) => {
        for (const session of this.#open)
          if (session.transaction === transaction)
            this.#notifications.deliver(session, notification)
      },
      onUncontrolled: (query, source) =>
        this.#reportUnreliable(query, `the seed does not control ${source}`),
    })
  }

  #createInterleaver(): Engine {
    return new Interleaver({
      run: this.#run,
      nowUs: () => this.#scheduler.nowUs,
      isInTransaction: () => this.#postgres.isInTransaction,
      shouldYield: () => shouldYield(this.#seed, this.name, this.#statements),
      note: (detail) => this.#scheduler.note(this.#actor.name, 'engine', detail),
    })
  }

  /** The server's wall clock, which faults can make jump. */
  get wallClock(): { readonly name: string; jump(ms: number): void } {
    const { name } = this.#actor
    const jump = (ms: number): void => {
      this.#clockError.offsetMs += ms
      this.#scheduler.note(name, 'jump', `${ms.toFixed(0)} ms`)
    }
    return { name, jump }
  }

  /**
   * True while no transaction is open on the backend. Committed data can be inspected only then.
   */
  get isIdle(): boolean {
    return this.#engine.isIdle
  }

  get nowUs(): number {
    return this.#scheduler.nowUs
  }

  /** False during a failover or after a crash. */
  get isReachable(): boolean {
    return !this.#isUnreachable
  }

  /** True while any transaction has uncommitted writes, even if it is suspended. */
  get hasUncommittedWrites(): boolean {
    return [...this.#open].some(({ transaction }) => transaction.hasWritten)
  }

  /**
   * Tries to suspend the backend's owner. Returns true if no transaction is open on the backend
   * afterward.
   */
  tryMakeIdle(): boolean {
    const isIdle = this.#engine.preempt()
    this.#engine.clearSessionState()
    return isIdle
  }

  /** Runs a query outside the simulation, without taking virtual time. */
  peek(text: string, params: readonly unknown[] = []): Record<string, unknown>[] {
    return this.runUnobserved({ text, params }).rows
  }

  /** Like `peek`, for any query or script. */
  runUnobserved(query: Query): QueryResult {
    this.#engine.clearSessionState()
    try {
      return this.#run(query)
    } catch (error) {
      if (error === WOULD_BLOCK) this.#engine.onBlockedOutside()
      throw error
    }
  }

  /** Like `peek`, but caches the rows until the next commit. */
  peekCommitted(text: string): readonly Record<string, unknown>[] {
    const cached = this.#peekCache.get(text)
    if (cached?.commits === this.#commits) return cached.rows
    const rows = this.peek(text)
    this.#peekCache.set(text, { commits: this.#commits, rows })
    return rows
  }

  /**
   * If a table forces row-level security, makes later connections use an ordinary role, to which the
   * policies apply. The simulated replicas and shards need the superuser.
   */
  applyForcedPolicies(): void {
    this.#connectsAsOwner = this.peek(FORCED_POLICIES_SQL).length > 0
    if (this.#connectsAsOwner) this.runUnobserved({ text: CREATE_OWNER_SQL, params: undefined })
  }

  /** Reports a limit if the real clock has reached the data. It reads every table, so call it only after a failure. */
  checkStoredTimes(): void {
    const column = this.#engine.isExact ? findColumnWithRealTime(this.#run) : undefined
    if (column === undefined) return
    const reason = 'it holds the real time, which the seed does not control'
    this.#limits?.add({ subject: `\`${column}\``, reason, isUnreliable: true, coveredBy: 'pglite' })
  }

  /** True if the table exists. Call it only while no transaction is open. */
  hasTable(name: string): boolean {
    return this.peek('select where to_regclass($1) is not null', [name]).length > 0
  }

  /** Like `peek`, for a statement that may change tables. */
  write(text: string, params: readonly unknown[] = []): Record<string, unknown>[] {
    const rows = this.peek(text, params)
    this.#commits += 1
    return rows
  }

  /** Returns the simulated time at which the server's clock shows `wallMs`, unless it jumps. */
  toSimulatedUs(wallMs: number): number {
    return Math.ceil((wallMs - EPOCH_MS - this.#clockError.offsetMs) * 1_000)
  }

  /** Numbers the following statements and commits from `Faults.firstOrdinal`. */
  renumber(): void {
    this.#statements = Math.max(this.#statements, this.#faults.firstOrdinal)
    this.#commits = Math.max(this.#commits, this.#faults.firstOrdinal)
  }

  /** Counts the connections that a process holds or is waiting for, except those of a program's own driver. */
  countConnections(client: Incarnation): number {
    const sessions = [...this.#open, ...this.#connectionQueue.sessions]
    return sessions.filter(
      (session) =>
        session.client === client && !(session.isUserManaged && client.process.isProgram),
    ).length
  }

  /**
   * Counts the connections that a process acquired after `sinceUs` and has not used for
   * `unusedMs`, although they are checked out of its pool or in a transaction.
   */
  countUnusedConnections(
    client: Incarnation,
    { sinceUs, unusedMs }: { readonly sinceUs: number; readonly unusedMs: number },
  ): number {
    const beforeUs = this.#scheduler.nowUs - unusedMs * 1_000
    return [...this.#open].filter(
      (each) =>
        each.client === client &&
        each.isUserManaged &&
        (each.isCheckedOut || each.status !== 'idle') &&
        Math.max(each.acquiredAtUs, each.transaction.beganAtUs) > sinceUs &&
        Math.max(each.acquiredAtUs, each.transaction.activeAtUs) <= beforeUs,
    ).length
  }

  /** The number of commits so far. Committed data changes only when this number does. */
  get commits(): number {
    return this.#commits
  }

  /** True once a process has asked for a connection. */
  get isUsed(): boolean {
    return this.#isUsed
  }

  /** The number of commits that may have changed an application table. */
  get changes(): number {
    return this.#changes
  }

  /** The number of statements that have changed the application's rows, whether or not they committed. */
  get writes(): number {
    return this.#writes
  }

  /** Returns the last error that a process got from PostgreSQL, other than for an aborted transaction. */
  findLastFailure(client: Incarnation): FailedStatement | undefined {
    return this.#lastFailures.get(client)
  }

  /** Ends the sessions of a crashed process. */
  onCrash(client: Incarnation): void {
    this.#connectionQueue.onCrash(client)
    for (const session of this.#open) if (session.client === client) this.end(session)
  }

  /** Takes a snapshot of the committed data. Returns a function that restores it. */
  async takeSnapshot(): Promise<() => Promise<void>> {
    const onRestore = this.observer?.onSnapshot()
    const snapshot = await runAs(this.#actor, async () => this.#postgres.takeSnapshot([]))
    return async () => {
      await runAs(this.#actor, async () => this.#postgres.restore(snapshot))
      this.#engine.reset()
      this.#fencing?.reset()
      onRestore?.()
      // Invalidate cached reads.
      this.#commits += 1
      this.#changes += 1
    }
  }

  /** Breaks all connections and accepts no new ones until `acceptConnections` is called. */
  disconnectAll(): void {
    this.#isUnreachable = true
    for (const session of this.#open) {
      session.fail(new ConnectionLostError())
      this.end(session)
    }
  }

  /** Starts accepting connections again. */
  acceptConnections(): void {
    this.#isUnreachable = false
    for (let free = this.#connectionsMax - this.#open.size; free > 0; free -= 1) this.#connectNext()
  }

  /** Ends a session. A statement that was in flight may still take effect. */
  end(session: Session): void {
    // Delete it first, so that a crash triggered by this commit does not end the session twice.
    if (!this.#open.delete(session)) return
    this.#extra.delete(session)
    this.#cancelIdleTimer(session)
    const isExecuted = randomFor(this.#seed, `${this.name} cut off`, this.#statements) < 0.5
    const pending = session.terminate()
    if (isExecuted) this.#executeInFlight(session, pending)
    this.#notifications.end(session)
    this.#gaps.end(session)
    this.#engine.end(session.transaction)
    this.#unblock()
    this.#connectNext()
  }

  /** Fails the session's statement if it is waiting for a lock. Otherwise the request is too late. */
  cancel(session: Session): void {
    if (!this.#engine.stopWaiting(session.transaction, CANCELED)) return
    this.#blocked.replace(session, { text: buildRaiseSql(CANCELED), params: undefined })
  }

  /**
   * Executes a statement and those pipelined after it, stopping at the first that does not succeed.
   */
  #executeInFlight(session: Session, first: Statement | undefined): void {
    let next = first
    while (next !== undefined) {
      const outcome = this.#attempt(session, next)
      if (!('status' in outcome) || outcome.status !== 'committing')
        next = 'result' in outcome ? next.next : undefined
    }
  }

  /** Sends a statement over the session's connection. */
  send(session: Session, statement: Statement): void {
    const ordinal = this.#statements++
    const oneWayUs = (direction: string): number =>
      this.#latencyUs * (1 + randomFor(this.#seed, `${direction} ${this.name}`, ordinal))
    const edge = `${session.client.process.name}>db`
    const mayHoldLease = session.isUserManaged && classifyStatement(statement.text).writes
    const pause = { edge, ordinal, weight: pauseWeight(statement), mayHoldLease }
    const pausedUs =
      maybePauseLeaderStatement(session.client, this.#faults, { statement, ordinal }) ||
      maybePauseSender(session.client, this.#faults, pause)
    const extraUs =
      pausedUs + chooseStatementDelayUs(this.#seed, this.#faults, this.name, { ordinal })
    const arrivesAtUs = session.nextArrivalUs(this.#scheduler.nowUs, oneWayUs('there') + extraUs)
    const responseUs = oneWayUs('back')
    session.enqueue(statement, arrivesAtUs + responseUs)
    const run = (): void => this.#execute(session, statement, { ordinal, responseUs })
    const label = `statement ${this.name}#${ordinal}`
    this.#scheduler.at({ afterUs: arrivesAtUs - this.#scheduler.nowUs, label, run })
  }

  /**
   * Acquires a connection for a process. `isUserManaged` is true for a program's own driver.
   *
   * @throws HF_DB_UNREACHABLE if no connection becomes available within `waitMsMax`.
   */
  acquire(
    client: Incarnation,
    waitMsMax: number,
    isUserManaged: boolean,
    startup?: ReadonlyMap<string, string>,
  ): Promise<Session> {
    this.#isUsed = true
    if (this.#connectionQueue.sessions.length >= WAITING_MAX) {
      throw unreachableError(
        this.name,
        `${WAITING_MAX} clients are already waiting for a connection`,
      )
    }
    const { promise, resolve, reject } = Promise.withResolvers<Session>()
    const session = new Session(this, client, resolve, { isUserManaged })
    session.context = currentContext()
    if (!isUserManaged) this.#logIn(session, startup)
    const onTimeout = (): void =>
      reject(unreachableError(this.name, `no connection became available within ${waitMsMax} ms`))
    if (this.#hasFreeConnection) this.#connect(session)
    else this.#connectionQueue.enqueue(session, waitMsMax, onTimeout)
    return promise
  }

  /** Opens a connection for the application's own pool in the test kit, where the limit stands for a service's pool. */
  acquireExtra(client: Incarnation): Promise<Session> {
    this.#isUsed = true
    const { promise, resolve } = Promise.withResolvers<Session>()
    const session = new Session(this, client, resolve, { isUserManaged: true })
    this.#extra.add(session)
    this.#connect(session)
    return promise
  }

  /** A program logs in through the wire protocol instead. */
  #logIn(
    { settings, transaction }: Session,
    startup: ReadonlyMap<string, string> = new Map(),
  ): void {
    this.roles.refresh()
    settings.defaults = new Map([...this.roles.findDefaults(SUPERUSER), ...startup])
    const queries = new Map(this.#connectsAsOwner ? AS_OWNER : [])
    for (const [name, value] of settings.defaults)
      queries.set(name, { text: withoutTimeouts(buildSetSql(name, value)), params: undefined })
    this.#engine.logIn(transaction, queries)
  }

  /** True if a connection is available, which implies that the queue is empty. */
  get #hasFreeConnection(): boolean {
    return !this.#isUnreachable && this.#open.size - this.#extra.size < this.#connectionsMax
  }

  #connectNext(): void {
    if (!this.#hasFreeConnection) return
    const first = this.#connectionQueue.dequeue()
    if (first !== undefined) this.#connect(first)
  }

  #connect(session: Session): void {
    this.#open.add(session)
    session.acquiredAtUs = this.#scheduler.nowUs
    const run = (): void => session.open()
    const label = `connected ${this.name}`
    this.#scheduler.at({ afterUs: CONNECT_US, actor: session.client, label, run })
  }

  #execute(session: Session, statement: Statement, trip: RoundTrip): void {
    if (!session.isPending(statement)) return
    this.#cancelIdleTimer(session)
    const isDescription = findWireRequest(statement)?.describes !== undefined
    const fate = isDescription ? undefined : this.hooks?.onArrival?.(session, statement)
    if (fate instanceof Promise) {
      if (classifyStatement(statement.text).commits && session.isNext(statement)) {
        this.#engine.onCommitHeld(session.transaction)
        this.#unblock()
      }
      const run = (): void => this.#execute(session, statement, trip)
      return void fate.then(() =>
        this.#scheduler.at({ afterUs: 0, label: `held statement ${this.name}`, run }),
      )
    }
    const weight = connectionLossWeight(statement)
    if (
      fate === 'disconnect' ||
      this.#faults.maybeInject('db-connection-lost', `before ${this.name}`, trip.ordinal, weight)
    ) {
      return this.#dropConnection(session, statement, trip)
    }
    const replacement = chooseErrorQuery(statement, {
      faults: this.#faults,
      seed: this.#seed,
      server: this.name,
      ordinal: trip.ordinal,
      isSerializable: session.transaction.isSerializable,
    })
    this.#executeOrWait({ session, statement, replacement, trip, sinceUs: this.#scheduler.nowUs })
  }

  #executeOrWait(blocked: BlockedStatement): void {
    const { session, statement, trip } = blocked
    if (!session.isNext(statement)) return this.#block(blocked)
    // Dequeue it first, so that it does not run again if it triggers a crash of its client.
    session.dequeue()
    const outcome = this.#attempt(session, blocked.replacement ?? statement)
    if ('status' in outcome) {
      session.requeue(statement)
      if (outcome.status === 'lost')
        return this.#dropConnection(
          session,
          statement,
          trip,
          this.#engine.isExact ? undefined : replayFailedError(),
        )
      if (outcome.status === 'blocked') return this.#block(blocked)
      return this.#commitSlowly(blocked)
    }
    if (!('result' in outcome) || statement.next === undefined)
      return this.#reply(session, statement, { ...trip, outcome })
    statement.resolve(outcome.result)
    session.continuePipeline(statement.next)
    this.#continuePipeline(session, statement.next, { ...trip, ordinal: this.#statements++ })
  }

  /** Lets other sessions run during a commit, while its writes are invisible and its locks are held. */
  #commitSlowly(blocked: BlockedStatement): void {
    const { session, statement, trip } = blocked
    const finish = (): void =>
      this.#blocked.retryAfter(blocked, chooseCommitUs(this.#seed, this.name, trip.ordinal))
    this.#unblock()
    if (this.hooks?.onConditionalWrite === undefined || !session.transaction.autocommit)
      return finish()
    const isConditional =
      classifyStatement(statement.text).isUnsafeToReplay ||
      this.#engine.readsIndirectly(statement.text)
    const held = isConditional ? this.hooks.onConditionalWrite(session, statement) : undefined
    if (held === undefined) finish()
    else void held.then(finish)
  }

  /** Statements that were sent together still run one by one, so another session can come between them. */
  #continuePipeline(session: Session, statement: Statement, trip: RoundTrip): void {
    const run = (): void => this.#execute(session, statement, trip)
    if (!this.#engine.isExact || session.isUserManaged || findSender(statement) === undefined)
      return run()
    const afterUs =
      this.#latencyUs * randomFor(this.#seed, `pipelined ${this.name}`, trip.ordinal) +
      chooseStatementDelayUs(this.#seed, this.#faults, this.name, { ...trip, isPipelined: true })
    this.#scheduler.at({ afterUs, label: `statement ${this.name}#${trip.ordinal}`, run })
  }

  #reply(
    session: Session,
    statement: Statement,
    {
      outcome,
      ...trip
    }: RoundTrip & { readonly outcome: Exclude<AttemptOutcome, { status: unknown }> },
  ): void {
    if (session.client.isDead) return
    const weight = connectionLossWeight(statement)
    if (
      this.hooks?.losesReply?.(statement) === true ||
      this.#faults.maybeInject('db-connection-lost', `after ${this.name}`, trip.ordinal, weight)
    ) {
      return this.#dropConnection(session, statement, trip)
    }
    const run = (): void =>
      'error' in outcome ? statement.reject(outcome.error) : statement.resolve(outcome.result)
    this.#watchIdleSession(session)
    const afterUs = trip.responseUs + this.#actor.sleptUs
    const label = `reply ${this.name}#${trip.ordinal}`
    this.replication.respond(session, {
      send: () => void this.#scheduler.at({ afterUs, actor: session.client, label, run }),
      fail: () => this.#dropConnection(session, statement, trip),
    })
  }

  /** Blocks a statement until another transaction ends or the wait times out. */
  #block(blocked: BlockedStatement): void {
    // A transaction that waits for a lock has been suspended, so other statements can now use the
    // backend.
    const { session, statement, trip } = blocked
    const forLock = this.#engine.isWaiting(session.transaction)
    const timeout = this.#blocked.checkTimeout(blocked, { forLock })
    if (timeout instanceof ConnectionLostError)
      return this.#dropConnection(session, statement, trip, timeout)
    if (timeout !== undefined) {
      const peek = (text: string) => (this.isIdle || this.#engine.isExact ? this.peek(text) : [])
      if (timeout === LOCK_TIMEOUT && mayCatchLockTimeout(statement.text, peek))
        this.#reportUnreliable(statement, 'its routine cannot catch a simulated lock timeout')
      this.#engine.stopWaiting(session.transaction, timeout)
      const replacement = { text: buildRaiseSql(timeout), params: undefined }
      const sinceUs = this.#scheduler.nowUs
      return this.#executeOrWait({ ...blocked, replacement, sinceUs })
    }
    if (
      forLock &&
      !this.#engine.isExact &&
      (session.isUserManaged || findSender(statement) !== undefined)
    )
      this.#limits?.add({ subject: quote(statement.text), ...LOCK_WAIT })
    if (forLock) this.#unblock()
    if (!this.#engine.isExact) this.hooks?.onBlocked?.(session, { forLock })
    this.#blocked.add(blocked, { forLock })
  }

  #reportUnreliable({ text }: Query, reason: string, coveredBy?: 'postgres'): void {
    const limit = { subject: quote(text), reason, isUnreliable: true }
    this.#limits?.add({ ...limit, ...(coveredBy && { coveredBy }) })
  }

  /** Reports a statement that could not have had its outcome on PostgreSQL. */
  #checkEmulation(session: Session, query: Query): void {
    const timeoutUs = session.settings.readMs('statement_timeout') * 1_000 || Infinity
    const gap =
      this.#gaps.onStatement(session, query.text) ??
      (this.#actor.sleptUs > timeoutUs ? 'statement_timeout did not end its sleep' : undefined)
    if (gap !== undefined) this.#reportUnreliable(query, gap, 'postgres')
  }

  /** Holdfast runs a service's transaction again, and its background work until it succeeds. */
  #reportInvented({ isUserManaged, context }: Session, query: Query, reason: string): void {
    const limit = {
      subject: quote(query.text),
      reason,
      isUnreliable: true,
      coveredBy: 'postgres',
    } as const
    if (isUserManaged) return this.#limits?.add(limit)
    if (findSender(query) !== undefined) this.#limits?.add({ ...limit, isUnreliable: false })
    if (context !== undefined && context.background === undefined)
      this.#limits?.addIfRequestFails(context.trace.traceId, limit)
  }

  /** Starts the timer of `idle_in_transaction_session_timeout` and its relatives, in virtual time. */
  #watchIdleSession(session: Session): void {
    const { settings, transaction, status } = session
    const elapsedMs = (this.#scheduler.nowUs - transaction.beganAtUs) / 1_000
    const limitsMs =
      status === 'idle'
        ? [settings.readMs('idle_session_timeout') || Infinity]
        : [
            settings.readMs('idle_in_transaction_session_timeout') || Infinity,
            (settings.readMs('transaction_timeout') || Infinity) - elapsedMs,
          ]
    const afterUs = Math.min(...limitsMs) * 1_000
    if (afterUs === Infinity) return
    const run = (): void => {
      session.fail(new ConnectionLostError())
      this.end(session)
    }
    const label = `idle timeout ${this.name}`
    this.#idleTimers.set(session, this.#scheduler.at({ afterUs, label, run, recurs: 'poll' }))
  }

  #cancelIdleTimer(session: Session): void {
    this.#idleTimers.get(session)?.()
    this.#idleTimers.delete(session)
  }

  #unblock(): void {
    this.#blocked.wake(({ session }) => !this.#engine.isWaiting(session.transaction))
  }

  #dropConnection(
    session: Session,
    statement: Statement,
    { responseUs }: RoundTrip,
    error = new ConnectionLostError(),
  ): void {
    if (error.limit !== undefined) this.#reportInvented(session, statement, error.limit)
    if (session.isNext(statement)) session.dequeue()
    session.fail(error)
    this.end(session)
    const label = `connection lost ${this.name}`
    const run = (): void => statement.reject(error)
    this.#scheduler.at({ afterUs: responseUs, actor: session.client, label, run })
  }

  /** Attempts a statement immediately, and reports the commit if it causes one. */
  #attempt(session: Session, statement: Query): AttemptOutcome {
    const { text } = statement
    const query = withoutTimeoutParams(this.replication.rewrite(statement))
    const wasFailed = session.status === 'failed'
    const outcome = this.#engine.attemptOrDeadlock(session.transaction, query)
    if ('status' in outcome) {
      if (this.#engine.isExact) session.startedAtUs ??= this.#scheduler.nowUs
      return outcome
    }
    const { startedAtUs = this.#scheduler.nowUs } = session
    session.startedAtUs = undefined
    if ('error' in outcome) this.#onError(session, statement, outcome)
    if (findWireRequest(statement)?.describes !== undefined) return outcome
    if (!this.#engine.isExact) this.#checkEmulation(session, statement)
    const rowCount = 'result' in outcome ? outcome.result.rowCount : undefined
    this.replication.onStatement(session, text, rowCount)
    const unreadable = 'result' in outcome ? session.settings.record(statement) : undefined
    if (unreadable !== undefined)
      this.#reportUnreliable(
        statement,
        `its ${unreadable} is not a plain duration, and was ignored`,
      )
    if (session.status === 'idle')
      session.settings.endTransaction({
        isCommitted: 'result' in outcome && !classifyStatement(text).rollsBack,
      })
    if (classifyStatement(query.text).isUserStatement) session.mayHaveChanged = true
    this.#note(session, statement, outcome, startedAtUs)
    this.#fencing?.onStatement(session, statement, 'result' in outcome ? outcome.result : undefined)
    this.observer?.onStatement(session, statement, 'result' in outcome)
    const hasWritten =
      Boolean(rowCount) && (classifyStatement(text).changesRows || this.#callsUserRoutine(text))
    if (hasWritten) this.#writes += 1
    if (session.isUserManaged) {
      const result = 'result' in outcome ? toWireResult(outcome.result) : undefined
      this.#notifications.onStatement(session, statement, result)
      for (const each of this.#postgres.takeNotifications()) this.#notifications.publish(each)
      this.roles.onStatement(text)
    }
    if (session.status === 'idle') {
      const isCommitted = 'result' in outcome && !wasFailed && !classifyStatement(text).rollsBack
      for (const run of session.afterCommit.splice(0)) if (isCommitted) run()
    }
    if (this.#engine.hasEnded(session.transaction))
      this.#onTransactionEnd(text, session, 'result' in outcome)
    this.hooks?.onStatement(session, statement, hasWritten)
    return outcome
  }

  #onError(
    session: Session,
    query: Query,
    { error, invented }: Extract<AttemptOutcome, { error: unknown }>,
  ): void {
    if (invented !== undefined) return this.#reportInvented(session, query, invented)
    const code = String(Reflect.get(Object(error), 'code'))
    this.hooks?.onError?.(code)
    const failure = {
      statement: quote(query.text),
      code,
      message: messageOf(error),
      atUs: this.nowUs,
    }
    // Holdfast runs a service's transaction again after either error.
    if (session.isUserManaged && !isRaised(query) && isEarlyDeadlock(code, session.settings))
      this.#reportUnreliable(query, 'its timeout would have preceded the detection of its deadlock')
    if (code !== IN_FAILED_TRANSACTION) this.#lastFailures.set(session.client, failure)
  }

  #callsUserRoutine(text: string): boolean {
    const { isUserStatement, callsFunction } = classifyStatement(text)
    return isUserStatement && callsFunction && this.#engine.callsWritingRoutine(text)
  }

  /** Called when a statement leaves no transaction open on the backend. */
  #onTransactionEnd(text: string, session: Session, isSuccess: boolean): void {
    const { mayHaveChanged, client } = session
    session.mayHaveChanged = false
    this.#unblock()
    if (
      !isSuccess ||
      (classifyStatement(text).commitsNothing && !this.#engine.callsWritingRoutine(text))
    )
      return
    if (mayHaveChanged) this.#changes += 1
    this.#onCommit(this.#commits++, client)
  }

  #note(session: Session, query: Query, outcome: ExecutionOutcome, startedAtUs: number): void {
    const transaction = (session.transactionNumber ??= this.#transactions++)
    if (session.status === 'idle') session.transactionNumber = undefined
    const result =
      'error' in outcome
        ? `failed: ${messageOf(outcome.error)}`
        : `${outcome.result.rowCount} ${hashRows(outcome.result.rows)}`
    const detail = `${classifyStatement(query.text).summary} -> ${result}`
    this.#scheduler.note(this.#actor.name, 'sql', detail, () =>
      describeStatement(session, query, {
        transaction,
        startedAtUs,
        result,
        rowCount: 'error' in outcome ? undefined : outcome.result.rowCount,
      }),
    )
  }
}

/** Creates the connection pool of Holdfast in one process. `startup` has the settings of its sessions. */
export function createConnectionPool(
  server: DatabaseServer,
  client: Incarnation,
  startup?: ReadonlyMap<string, string>,
): ConnectionPool {
  let isClosed = false
  return {
    exclusive: false,
    acquire: async (waitMsMax) => {
      if (client.isDead) return never()
      if (isClosed) throw unreachableError(server.name, 'the connection pool is closed')
      return server.acquire(client, waitMsMax, false, startup)
    },
    close: async () => {
      isClosed = true
      // As a real pool does, wait for connections that are still in use, for example by a late
      // rollback.
      while (server.countConnections(client) > 0) await sleep(client.world.timers, CLOSE_POLL_MS)
    },
  }
}

function quote(text: string): string {
  return `\`${classifyStatement(text).summary}\``
}

function unreachableError(name: string, reason: string): HoldfastError {
  return new HoldfastError('HF_DB_UNREACHABLE', {
    detail: `cannot connect to the database of '${name}': ${reason}`,
  })
}
