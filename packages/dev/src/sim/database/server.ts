/**
 * A simulated database server: a real PostgreSQL whose statements take place at virtual instants.
 *
 * How many connections a server has is drawn from the seed: one, as the embedded database of a small
 * deployment, or several, whose transactions the engine interleaves (`engine.ts`).
 *
 * Invariants:
 *   D1. Connections are given first come, first served; a wait for one is bounded by the one who waits,
 *       a wait for the engine by `blocked-statements.ts`, after which the connection is lost.
 *   D2. When a process dies its transaction is rolled back, but a statement that was already sent may
 *       still take effect, COMMIT among them.
 *   D3. A lost connection is noticed by the client alone: lost before the statement, nothing happened;
 *       lost after it, it took effect (HF_DB_COMMIT_UNKNOWN, for a commit).
 */
import { HoldfastError, sleep } from 'holdfast/internal'
import { never, runAs } from '../current-process.ts'
import { chance } from '../prng.ts'
import {
  commitUs,
  connectionsMax,
  halfTripUs,
  isPipelined,
  makesRoom,
} from './server-parameters.ts'
import { DatabaseActor } from './server-clock.ts'
import { cannotGoOn, WaitingStatements } from './blocked-statements.ts'
import { Engine, type Outcome } from './interleaver.ts'
import { asleepUs } from '../faults/pause-during-send.ts'
import type { Faults } from '../faults/fault.ts'
import { slowerUs } from '../faults/slow-statement.ts'
import type { Postgres } from './postgres.ts'
import type { ClockError, Incarnation } from '../process/process.ts'
import type { Schedule } from '../time/scheduler.ts'
import { Lobby } from './connection-queue.ts'
import { failingInstead, weightOfLoss, weightOfPause } from './statement-faults.ts'
import { Session, type TextConnection, type TextConnections } from './session.ts'
import { type Blocked, ConnectionLost, messageOf, type Statement, type Trip } from './statement.ts'
import { traitsOf } from './classify-statement.ts'
import { type Run, runOn } from './execute.ts'
import { type Answer, digest, type Work } from './transaction-state.ts'

/** Connections that may wait for their turn at one server. */
const WAITING_MAX = 1_000

/** Time to open a connection, in µs. */
const CONNECT_US = 100

/** Between two looks whether the connections of somebody who stops are free, in ms. */
const CLOSING_MS = 10

/** The database server of one service. */
export class DatabaseServer {
  readonly name: string
  /** True if it takes several statements in one trip: about every other does. */
  readonly isPipelined: boolean
  readonly #seed: number
  readonly #schedule: Schedule
  readonly #faults: Faults
  readonly #postgres: Postgres
  readonly #actor: DatabaseActor
  readonly #clockError: ClockError
  readonly #committed: (ordinal: number, client: Incarnation) => void
  readonly #lobby: Lobby
  readonly #run: Run
  readonly #engine: Engine
  readonly #open = new Set<Session>()
  readonly #waiting: WaitingStatements
  readonly #connectionsMax: number
  readonly #halfTripUs: number
  readonly #peeked = new Map<string, { readonly commits: number; readonly rows: Answer['rows'] }>()
  #statements = 0
  #commits = 0
  #changes = 0
  /** True while a standby is promoted. */
  #isAway = false

  constructor(options: {
    readonly name: string
    readonly seed: number
    readonly schedule: Schedule
    readonly faults: Faults
    readonly postgres: Postgres
    readonly clockError: ClockError
    /** @defaultValue drawn from the seed */
    readonly connectionsMax?: number
    /** Hears of the nth commit and of whose it was, at the moment when it took effect. */
    readonly committed: (ordinal: number, client: Incarnation) => void
  }) {
    this.name = options.name
    this.#seed = options.seed
    this.#schedule = options.schedule
    this.#faults = options.faults
    this.#postgres = options.postgres
    this.#committed = options.committed
    const { name, seed, schedule, clockError } = options
    this.#clockError = clockError
    const cancel = (): void => options.postgres.cancel()
    this.#actor = new DatabaseActor(`db:${name}`, seed, schedule, clockError, cancel)
    this.#connectionsMax = options.connectionsMax ?? connectionsMax(seed, name)
    this.#halfTripUs = halfTripUs(seed, name)
    this.isPipelined = isPipelined(seed, name)
    this.#lobby = new Lobby(schedule, name)
    this.#waiting = new WaitingStatements(schedule, name, (blocked) => this.#executeOrWait(blocked))
    this.#run = runOn(options.postgres, this.#actor, seed)
    this.#engine = new Engine({
      run: this.#run,
      nowUs: () => this.#schedule.nowUs,
      isInTransaction: () => this.#postgres.isInTransaction,
      isGenerous: () => makesRoom(seed, name, this.#statements),
      note: (what) => this.#schedule.note(this.#actor.name, 'engine', what),
    })
  }

  /** The server's wall clock, which may be set. */
  get wallClock(): { readonly name: string; jump(ms: number): void } {
    const { name } = this.#actor
    const jump = (ms: number): void => {
      this.#clockError.offsetMs += ms
      this.#schedule.note(name, 'jump', `${ms.toFixed(0)} ms`)
    }
    return { name, jump }
  }

  /** True between transactions: only then can somebody else read what is committed. */
  get isAtRest(): boolean {
    return !this.#postgres.isInTransaction
  }

  /** True while a transaction has written and not ended, whether it has the engine or not. */
  get isWrittenTo(): boolean {
    return [...this.#open].some(({ turn }) => turn.hasWritten)
  }

  /** True if nobody is in a transaction, after asking whoever has the engine to make room. */
  comesToRest(): boolean {
    const isAtRest = this.#engine.makeRoom()
    this.#engine.tidy()
    return isAtRest
  }

  /** Reads, without any time passing and without being part of the world. */
  peek(text: string, params: readonly unknown[] = []): Record<string, unknown>[] {
    this.#engine.tidy()
    return this.#run({ text, params }).rows
  }

  /** The same, remembered until the next commit. */
  peekCommitted(text: string): readonly Record<string, unknown>[] {
    const known = this.#peeked.get(text)
    if (known?.commits === this.#commits) return known.rows
    const rows = this.peek(text)
    this.#peeked.set(text, { commits: this.#commits, rows })
    return rows
  }

  /** Connections that a process holds, or waits for. */
  heldBy(client: Incarnation): number {
    const sessions = [...this.#open, ...this.#lobby.sessions]
    return sessions.filter((session) => session.client === client).length
  }

  /** The connections that a process took after this moment, lends on, and has not used for so long. */
  keptBy(
    client: Incarnation,
    { sinceUs, unusedMs }: { readonly sinceUs: number; readonly unusedMs: number },
  ): number {
    const beforeUs = this.#schedule.nowUs - unusedMs * 1_000
    return [...this.#open].filter(
      (each) =>
        each.client === client &&
        each.isLentOn &&
        each.openedAtUs > sinceUs &&
        Math.max(each.openedAtUs, each.turn.activeAtUs) <= beforeUs,
    ).length
  }

  /** Commits so far; what is committed has not changed while this has not. */
  get commits(): number {
    return this.#commits
  }

  /** Commits so far that may have changed a table of the user's. */
  get changes(): number {
    return this.#changes
  }

  /** The connections of a dead process break. */
  died(client: Incarnation): void {
    this.#lobby.died(client)
    for (const session of this.#open) if (session.client === client) this.end(session)
  }

  /** Remembers what is committed now. The result goes back to it. */
  async remembered(): Promise<() => Promise<void>> {
    const kept = await runAs(this.#actor, async () => this.#postgres.keep([]))
    return async () => {
      await runAs(this.#actor, async () => this.#postgres.restore(kept))
      this.#engine.forget()
      // Whoever has read anything has to read it again.
      this.#commits += 1
      this.#changes += 1
    }
  }

  /** Breaks every connection, and gives none until `takeConnections`. */
  breakAll(): void {
    this.#isAway = true
    for (const session of this.#open) {
      session.lost(new ConnectionLost())
      this.end(session)
    }
  }

  /** Gives connections again. */
  takeConnections(): void {
    this.#isAway = false
    for (let free = this.#connectionsMax - this.#open.size; free > 0; free -= 1) this.#next()
  }

  /** Ends a session; what it sent last may still take effect. */
  end(session: Session): void {
    // First, so that a crash on this very commit does not end the session a second time.
    if (!this.#open.delete(session)) return
    const isExecuted = chance(this.#seed, `${this.name} cut off`, this.#statements) < 0.5
    const pending = session.cutOff()
    if (isExecuted) this.#finish(session, pending)
    this.#engine.end(session.turn)
    this.#unblock()
    this.#next()
  }

  /** Executes a statement, and what was sent together with it, as far as each succeeds. */
  #finish(session: Session, first: Statement | undefined): void {
    let next = first
    while (next !== undefined) {
      const outcome = this.#attempt(session, next)
      if (!('not' in outcome) || outcome.not !== 'yet')
        next = 'answer' in outcome ? next.next : undefined
    }
  }

  /** Sends a statement over the session's connection. */
  send(session: Session, statement: Statement): void {
    const ordinal = this.#statements++
    const half = (way: string): number =>
      this.#halfTripUs * (1 + chance(this.#seed, `${way} ${this.name}`, ordinal))
    const edge = `${session.client.process.name}>db`
    const pause = { edge, ordinal, weight: weightOfPause(statement) }
    const pausedUs = asleepUs(session.client, this.#faults, pause)
    const moreUs = pausedUs + slowerUs(this.#seed, this.#faults, this.name, ordinal)
    const thereUs = session.busyUntil(this.#schedule.nowUs, half('there') + moreUs)
    const backUs = half('back')
    session.sent(statement, thereUs + backUs)
    const run = (): void => this.#execute(session, statement, { ordinal, backUs })
    const label = `statement ${this.name}#${ordinal}`
    this.#schedule.at({ afterUs: thereUs - this.#schedule.nowUs, label, run })
  }

  /**
   * Gives a process a connection. What is open when it is given back is a failure if it `isLentOn`, as by `pg`.
   *
   * @throws HF_DB_UNREACHABLE if none is free within this time
   */
  acquire(client: Incarnation, waitMsMax: number, isLentOn: boolean): Promise<TextConnection> {
    if (this.#lobby.sessions.length >= WAITING_MAX) {
      throw unreachable(this.name, `${WAITING_MAX} others wait for a connection`)
    }
    const { promise, resolve, reject } = Promise.withResolvers<TextConnection>()
    const session = new Session(this, client, resolve, { isLentOn })
    const gaveUp = (): void =>
      reject(unreachable(this.name, `no connection was free within ${waitMsMax} ms`))
    if (this.#isFree) this.#connect(session)
    else this.#lobby.enter(session, waitMsMax, gaveUp)
    return promise
  }

  /** True if somebody can have a connection now. Then nobody waits for one. */
  get #isFree(): boolean {
    return !this.#isAway && this.#open.size < this.#connectionsMax
  }

  #next(): void {
    if (!this.#isFree) return
    const first = this.#lobby.next()
    if (first !== undefined) this.#connect(first)
  }

  #connect(session: Session): void {
    this.#open.add(session)
    session.openedAtUs = this.#schedule.nowUs
    const run = (): void => session.open()
    const label = `connected ${this.name}`
    this.#schedule.at({ afterUs: CONNECT_US, actor: session.client, label, run })
  }

  #execute(session: Session, statement: Statement, trip: Trip): void {
    if (!session.awaits(statement)) return
    const weight = weightOfLoss(statement)
    if (this.#faults.fires('connection-lost', `before ${this.name}`, trip.ordinal, weight)) {
      return this.#lose(session, statement, trip)
    }
    const instead = failingInstead(statement, {
      faults: this.#faults,
      seed: this.#seed,
      server: this.name,
      ordinal: trip.ordinal,
      isStrict: session.turn.isStrict,
    })
    this.#executeOrWait({ session, statement, instead, trip, sinceUs: this.#schedule.nowUs })
  }

  #executeOrWait(blocked: Blocked): void {
    const { session, statement, trip } = blocked
    if (!session.isNext(statement)) return this.#block(blocked)
    // Taken before it runs: should its client die of it, it must not be executed a second time.
    session.took()
    const outcome = this.#attempt(session, blocked.instead ?? statement)
    if ('not' in outcome) {
      session.putBack(statement)
      if (outcome.not === 'lost') return this.#lose(session, statement, trip, cannotGoOn())
      if (outcome.not === 'busy') return this.#block(blocked)
      this.#unblock()
      return this.#waiting.later(blocked, commitUs(this.#seed, this.name, trip.ordinal))
    }
    if (!('answer' in outcome) || statement.next === undefined)
      return this.#reply(session, statement, { ...trip, outcome })
    statement.resolve(outcome.answer)
    session.goesOnWith(statement.next)
    this.#execute(session, statement.next, { ...trip, ordinal: this.#statements++ })
  }

  #reply(
    session: Session,
    statement: Statement,
    { outcome, ...trip }: Trip & { readonly outcome: Exclude<Outcome, { not: unknown }> },
  ): void {
    if (session.client.isDead) return
    const weight = weightOfLoss(statement)
    if (this.#faults.fires('connection-lost', `after ${this.name}`, trip.ordinal, weight)) {
      return this.#lose(session, statement, trip)
    }
    const run = (): void =>
      'error' in outcome ? statement.reject(outcome.error) : statement.resolve(outcome.answer)
    this.#schedule.at({
      afterUs: trip.backUs + this.#actor.sleptUs,
      actor: session.client,
      label: `reply ${this.name}#${trip.ordinal}`,
      run,
    })
  }

  /** The statement waits until somebody's transaction ends, or for as long as it may. */
  #block(blocked: Blocked): void {
    // Whoever waits for a lock has made room, so that the others can have the engine.
    const { session, statement, trip } = blocked
    const forLock = this.#engine.isWaiting(session.turn)
    const gaveUp = this.#waiting.gaveUp(blocked, { forLock })
    if (gaveUp !== undefined) return this.#lose(session, statement, trip, gaveUp)
    if (forLock) this.#unblock()
    this.#waiting.add(blocked, { forLock })
  }

  #unblock(): void {
    this.#waiting.wake(({ session }) => !this.#engine.isWaiting(session.turn))
  }

  #lose(
    session: Session,
    statement: Statement,
    { backUs }: Trip,
    error = new ConnectionLost(),
  ): void {
    if (session.isNext(statement)) session.took()
    session.lost(error)
    this.end(session)
    const label = `connection lost ${this.name}`
    const run = (): void => statement.reject(error)
    this.#schedule.at({ afterUs: backUs, actor: session.client, label, run })
  }

  /** Executes a statement, here and now, and tells of the commit if it was one. */
  #attempt(session: Session, statement: Work): Outcome {
    const { text } = statement
    const outcome = this.#engine.attemptOrRefuse(session.turn, statement)
    if ('not' in outcome) return outcome
    if (traitsOf(text).isOfUser) session.mayHaveChanged = true
    if ('error' in outcome) this.#note(text, `failed: ${messageOf(outcome.error)}`)
    else this.#note(text, `${outcome.answer.rowCount} ${digest(outcome.answer.rows)}`)
    if (this.isAtRest) this.#ended(text, session, 'answer' in outcome)
    return outcome
  }

  /** No transaction is open any more. */
  #ended(text: string, session: Session, isDone: boolean): void {
    const { mayHaveChanged, client } = session
    session.mayHaveChanged = false
    this.#unblock()
    if (!isDone || (traitsOf(text).commitsNothing && !this.#engine.callsCode(text))) return
    if (mayHaveChanged) this.#changes += 1
    this.#committed(this.#commits++, client)
  }

  #note(text: string, outcome: string): void {
    this.#schedule.note(this.#actor.name, 'sql', `${traitsOf(text).words} -> ${outcome}`)
  }
}

/** A server's connections, for one process. What is open is a failure where they are lent on, as by `pg`. */
export function connectionsOf(
  server: DatabaseServer,
  client: Incarnation,
  { areLentOn }: { readonly areLentOn: boolean },
): TextConnections {
  let isClosed = false
  return {
    exclusive: false,
    acquire: async (waitMsMax) => {
      if (client.isDead) return never()
      if (isClosed) throw unreachable(server.name, 'its connections were closed')
      return server.acquire(client, waitMsMax, areLentOn)
    },
    close: async () => {
      isClosed = true
      // As on PostgreSQL: what is still in use, such as a late rollback, is waited for.
      // oxlint-disable-next-line no-await-in-loop -- one look after another.
      while (server.heldBy(client) > 0) await sleep(client.world.timers, CLOSING_MS)
    },
  }
}

/** Why a process has no connection to the server with this name. */
function unreachable(name: string, why: string): HoldfastError {
  return new HoldfastError('HF_DB_UNREACHABLE', { detail: `database of '${name}': ${why}` })
}
