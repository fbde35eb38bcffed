/**
 * Sends the steps of a generated workload in one run, and reads the data after each.
 *
 * Invariants:
 *   P1. Two runs of a seed that make the same moves are identical up to the first move that differs.
 *       So runs can start "from the same state", including the memory of every process.
 *   P2. The latencies of a move do not depend on earlier moves, so shrinking can remove those.
 *   P3. Requests are sent only on the simulated network.
 */
import { assert, isHoldfastError, openDatabase, type System } from 'holdfast/internal'
import {
  type Layouts,
  listChanges,
  type RowChange,
  type Snapshot,
  SnapshotReader,
} from '../../checks/data/snapshot.ts'
import type { RawRequest, WorkloadContext } from '../../cluster/workload.ts'
import { createConnectionPool } from '../../database/server.ts'
import { CLIENT } from '../../kernel/process.ts'
import { Choices } from '../../requests/choices.ts'
import type { DirectedFault } from '../../requests/directed-fault.ts'
import { KnownValues } from '../../requests/known-values.ts'
import type { GenerateOptions } from '../../requests/options.ts'
import { formatStatus, NO_REPLY, type Reply, toReply } from '../../requests/reply.ts'
import { Session } from '../../requests/session.ts'
import { listLeaves } from '../../requests/json-leaves.ts'
import { formatReference, resolveReferences, type Step } from '../../requests/step.ts'
import { createUsers } from '../../requests/users.ts'
import type { RunControls } from '../driver.ts'
import { Activity, type ActivityObserver } from './activity.ts'
import { Disturbance } from './disturbance.ts'
import { type Database, promote } from './promote.ts'

/** Steps that are sent together, after which the system gets time to finish its work. */
export interface Move {
  readonly steps: readonly Step[]
  /** By default, the system also finishes its work between the steps. */
  readonly pace?: 'concurrent' | 'back-to-back'
  readonly faults?: readonly DirectedFault[]
  /** True if the client sends a request again that a fault has made fail. */
  readonly isRetried?: boolean
  /** The attack that it carries out. */
  readonly name?: string
}

/** A step as it was sent. */
export interface Sent {
  readonly step: Step
  readonly input: unknown
  readonly reply: Reply
  readonly attempts: number
}

/** The result of a move. */
export interface Turn {
  readonly sent: readonly Sent[]
  readonly before: Snapshot
  readonly after: Snapshot
  readonly changes: readonly RowChange[]
  readonly activity: Activity
  readonly faults: readonly DirectedFault[]
  /** The number of workflows, jobs and events that wait for a timer. Infinity if the system is still busy. */
  readonly backlog: number
  readonly endedAtUs: number
}

/** A step that was sent by itself and without faults. Other runs are compared with it. */
export interface Baseline extends Sent {
  readonly turn: Turn
}

/** True if a step succeeded and changed something. */
export function hasEffect({ reply, turn }: Baseline): boolean {
  const { changes, activity } = turn
  return (
    reply.kind === 'ok' &&
    (changes.length > 0 || activity.hasJobs || activity.workflowEvents.length > 0)
  )
}

/** What the runs of one seed share. */
export interface PlayerContext {
  readonly seed: number
  readonly system: System
  readonly layouts: Layouts
  /** Receives the tables that turn out to be incomparable. */
  readonly ignored: Set<string>
  /** The first value of each reference. It stands in when a step does not produce it again. */
  readonly firstValues: Map<string, string | number>
}

/** Work that is due within `horizonMs` counts as part of the request. */
const SETTLE = { pollMs: 40, horizonMs: 5_000, maxMs: 40_000 }
/** The background work of a program is invisible, so its data must have been unchanged for this long. */
const PROGRAM_QUIET_MS = 600
/** A clock does not jump back beyond the start of the run, so the first request must be well after it. */
const START_MS = 300
const PERTURBATION_MS = 1_234
const RATE_LIMIT = { waitsMax: 3, waitMsMax: 60_000 }
/** A workload must end within 366 days. */
const DELAYED_WORK = { pollMs: 1_000, pollsMax: 300, dueUsMax: 365.5 * 86_400e6 }
const RETRY = { attemptsMax: 12, delayMs: 700 }

const SKIP_SEQUENCES_SQL = `select nextval(oid) from pg_class
  where relkind = 'S' and relnamespace::regnamespace::text !~ '^hf(_|$)'`

/** Plays moves in one run. */
export class Player {
  readonly run: RunControls
  readonly sessions: Map<string, Session> = new Map()
  /** True if `generate.setup` has returned the users. */
  hasGivenUsers = false
  readonly #context: PlayerContext
  readonly #world: WorkloadContext
  readonly #observer: ActivityObserver
  readonly #reader: SnapshotReader
  readonly #values = new Map<string, string | number>()
  #lastDueTimes = ''

  constructor(
    context: PlayerContext,
    world: WorkloadContext,
    run: RunControls,
    observer: ActivityObserver,
  ) {
    this.run = run
    this.#context = context
    this.#world = world
    this.#observer = observer
    this.#reader = new SnapshotReader(run.databases, context.layouts)
  }

  /** The tables that are too large to compare. */
  get oversized(): ReadonlySet<string> {
    return this.#reader.oversized
  }

  /** The tables that cannot be compared with those of another run. */
  get incomparable(): readonly string[] {
    return [...this.#observer.timed, ...this.oversized]
  }

  /** False if nothing is left that could change the data without a request. */
  get hasLaterWork(): boolean {
    const { cluster, scheduler, timers } = this.run
    return (
      cluster.services.some(({ isProgram }) => isProgram) ||
      this.#context.system.services.some(({ leaders }) => leaders.length > 0) ||
      this.run.findUnfinishedWork()?.pending.length !== 0 ||
      timers.list().length > 0 ||
      scheduler
        .listEvents()
        .some(({ event }) => event.recurs !== 'poll' && event.label.endsWith('timer'))
    )
  }

  /** Runs the user's setup, and creates the users. */
  async start(setup: GenerateOptions['setup']): Promise<void> {
    const given = await setup?.(this.#world)
    if (Object.values(given ?? {}).some((user) => (user?.principal ?? user?.headers) === undefined))
      throw new TypeError(
        'generate.setup must return nothing, or users by name, each with `principal` or `headers`',
      )
    await this.#sleep(START_MS)
    await this.#settle()
    this.hasGivenUsers = given !== undefined
    const users =
      given ?? createUsers(this.#context.system, new KnownValues(this.read()), this.#context.seed)
    for (const [name, user] of Object.entries(users)) this.sessions.set(name, new Session(user))
  }

  /** Returns the application's rows, and what its providers have accepted. */
  read(): Snapshot {
    return new Map([...this.#reader.read(), ...this.#observer.providers])
  }

  /** Plays a move. Programs get no further time once `isComplete` holds. */
  async play(move: Move, isComplete?: () => boolean): Promise<Turn> {
    const { steps, pace, faults = [] } = move
    const id = Math.min(...steps.map((step) => step.id))
    if (steps.length > 0) this.run.faults.resume(id)
    for (const server of this.run.cluster.servers.values()) server.renumber()
    const before = this.read()
    const activity = new Activity()
    const timing =
      pace === 'concurrent' ? new Choices(this.#context.seed, `timing ${id}`) : undefined
    const disturbance = new Disturbance(this.run, id, faults, timing)
    if (
      timing !== undefined &&
      disturbance.headStartMs === 0 &&
      new Set(steps.map(({ endpoint }) => endpoint.name)).size === 1
    )
      disturbance.align(steps.length)
    if (disturbance.injected.length > 0) await this.#settle(0)
    Object.assign(this.#observer, { activity, disturbance })
    const sent = await this.#sendAll(
      move,
      () => move.isRetried === true && disturbance.injected.length > 0,
    )
    const isRead = steps.every(({ endpoint }) => endpoint.isQuery) && activity.commits.length === 0
    let backlog = await this.#settle(isRead ? 0 : PROGRAM_QUIET_MS, isComplete)
    if (disturbance.outageLeftMs !== undefined) {
      await this.#sleep(disturbance.outageLeftMs)
      backlog = await this.#settle()
    }
    // A workflow reports its last change only when the response to the commit has arrived.
    if (activity.workflowEvents.length > 0) await this.#sleep(SETTLE.pollMs)
    if (steps.some(({ isPromoted }) => isPromoted)) await this.#promote(before)
    disturbance.end()
    this.#observer.disturbance = undefined
    return this.#conclude({ sent, before, activity, faults: disturbance.injected, backlog })
  }

  /** Plays a single step. */
  async playStep(step: Step): Promise<Baseline> {
    const turn = await this.play({ steps: [step] })
    const [sent] = turn.sent
    assert(sent !== undefined, 'a move sends each of its steps')
    return { ...sent, turn }
  }

  /** Sends a move under random faults, without waiting for the work that it starts. */
  async rush(move: Move): Promise<void> {
    if (move.steps.some(({ waits }) => waits)) return
    const before = this.read()
    const sent = await this.#sendAll(move, ({ endpoint }) => endpoint.hasIdempotencyKey)
    if (move.steps.some(({ isPromoted }) => isPromoted)) await this.#promote(before)
    this.#conclude({
      sent,
      before,
      activity: this.#observer.activity,
      faults: [],
      backlog: Infinity,
    })
  }

  /** Lets more time pass, and returns the turn with the data at the end of that time. */
  async extend(turn: Turn, ms: number): Promise<Turn> {
    await this.#sleep(ms)
    return this.#conclude({ ...turn, backlog: await this.#settle(0) })
  }

  /** Changes what no correct result depends on: the time, random numbers and sequences. */
  async perturb(draws: number): Promise<void> {
    for (let draw = 0; draw < draws; draw += 1) await this.#drawRandomNumbers()
    await this.#sleep(PERTURBATION_MS)
  }

  async #drawRandomNumbers(): Promise<void> {
    const { processes, servers } = this.run.cluster
    for (const { alive } of processes) alive?.world.random.float()
    for (const server of servers.values()) if (server.isIdle) server.peek(SKIP_SEQUENCES_SQL)
    // Each statement of a session takes the next of its server's random streams.
    for (const name of servers.keys()) await this.#connect(name)?.query('select random()')
  }

  async #promote(before: Snapshot): Promise<void> {
    const after = this.read()
    for (const change of listChanges(before, after)) {
      const database = this.#connect(change.table.replace(/\..*/, ''))
      if (database !== undefined) await promote(database, change, after)
    }
  }

  #connect(database: string): Database | undefined {
    const { processes, servers } = this.run.cluster
    const client = processes.find(({ name }) => name === CLIENT)?.alive
    const server = servers.get(database)
    return client && server && openDatabase(createConnectionPool(server, client), client.world)
  }

  async #sendAll(
    { steps, pace }: Move,
    mayRetry: (step: Step) => boolean,
  ): Promise<readonly Sent[]> {
    // All requests are encoded first, so that they have the same cookies in every order.
    const sends = steps.map((step) => this.#prepare(step, mayRetry))
    const headStartMs = this.#observer.disturbance?.headStartMs ?? 0
    if (pace === 'concurrent')
      return Promise.all(
        sends.map(async (send, index) => {
          if (index > 0 && headStartMs > 0) await this.#sleep(headStartMs)
          return send()
        }),
      )
    const sent: Sent[] = []
    for (const send of sends) {
      if (sent.length > 0 && pace === undefined) await this.#settle()
      sent.push(await send())
    }
    return sent
  }

  #prepare(step: Step, mayRetry: (step: Step) => boolean): () => Promise<Sent> {
    const { id, endpoint, user, signsIn = false } = step
    if (step.waits)
      return async () => ({ step, input: undefined, reply: await this.#awaitTimer(), attempts: 1 })
    if (user !== undefined && !this.sessions.has(user)) this.sessions.set(user, new Session())
    const session = this.sessions.get(user ?? '')
    const input = resolveReferences(
      step.input,
      (name) => this.#values.get(name) ?? this.#context.firstValues.get(name),
    )
    const request = endpoint.encode(input, {
      session: signsIn && session?.hasCredentials !== true ? undefined : session,
      idempotencyKey: `00000000-0000-4000-8000-${String(id).padStart(12, '0')}`,
      token: (claims) => this.#world.token(claims),
    })
    return async () => {
      for (let attempts = 1; ; attempts += 1) {
        const reply = await this.#send(step, request)
        if (reply.kind !== 'failed' || !mayRetry(step) || attempts === RETRY.attemptsMax) {
          session?.receive(reply, { isSignIn: signsIn })
          return { step, input, reply, attempts }
        }
        await this.#sleep(RETRY.delayMs)
      }
    }
  }

  /** A rate limit is not what the request is meant to test, so the client waits for it. */
  async #send({ endpoint }: Step, request: RawRequest): Promise<Reply> {
    for (let waits = 0; ; waits += 1) {
      const reply = await this.#world
        .request(endpoint.service, request)
        .then(toReply, (error: unknown) => {
          if (isHoldfastError(error)) return NO_REPLY
          throw error
        })
      this.run.record(endpoint.name, formatStatus(reply))
      const { retryAfterMs = Infinity } = reply
      if (retryAfterMs > RATE_LIMIT.waitMsMax || waits === RATE_LIMIT.waitsMax) return reply
      await this.#sleep(retryAfterMs)
    }
  }

  /** Lets time pass until the next timer that is stored in a database is due. */
  async #awaitTimer(): Promise<Reply> {
    const { scheduler, timers } = this.run
    let dueUs: number | undefined
    for (let polls = 0; polls < DELAYED_WORK.pollsMax; polls += 1) {
      if (this.run.findUnfinishedWork() !== undefined)
        dueUs ??= timers.list().find(({ isRecurring }) => !isRecurring)?.atUs ?? Infinity
      if ((dueUs ?? 0) > DELAYED_WORK.dueUsMax) break
      if (scheduler.nowUs >= (dueUs ?? Infinity))
        return { kind: 'ok', status: 200, body: undefined }
      this.run.skipIdleTime()
      await this.#sleep(DELAYED_WORK.pollMs)
    }
    return { ...NO_REPLY, kind: 'refused' }
  }

  #conclude(partial: Omit<Turn, 'after' | 'changes' | 'endedAtUs'>): Turn {
    const after = this.read()
    const changes = listChanges(partial.before, after)
    const { firstValues, ignored } = this.#context
    for (const table of this.incomparable) ignored.add(table)
    for (const { step, reply } of partial.sent) {
      for (const [path, value] of listLeaves(toOutput(reply, changes))) {
        const reference = formatReference(step.id, path)
        this.#values.set(reference, value)
        if (!firstValues.has(reference)) firstValues.set(reference, value)
      }
    }
    return { ...partial, after, changes, endedAtUs: this.run.scheduler.nowUs }
  }

  /** Waits until the system has nothing to do soon, and returns its backlog. */
  async #settle(programQuietMs = PROGRAM_QUIET_MS, isComplete?: () => boolean): Promise<number> {
    const { cluster } = this.run
    const quietMs = cluster.services.some(({ isProgram }) => isProgram) ? programQuietMs : 0
    const countWrites = (): number =>
      [...cluster.servers.values()].reduce((sum, { writes }) => sum + writes, 0)
    let last = { writes: countWrites(), atMs: 0 }
    for (let waitedMs = 0; waitedMs < SETTLE.maxMs;) {
      // A program that writes all the time is not waited for beyond the horizon.
      if (countWrites() !== last.writes && waitedMs < SETTLE.horizonMs)
        last = { writes: countWrites(), atMs: waitedMs }
      const isQuiet = waitedMs - last.atMs >= quietMs || isComplete?.() === true
      const backlog = isQuiet ? this.#countDistantWork() : undefined
      if (backlog !== undefined) return backlog
      const pauseMs = SETTLE.pollMs + waitedMs / 4
      await this.#sleep(pauseMs)
      waitedMs += pauseMs
    }
    return Infinity
  }

  /** Returns `undefined` if any work is running or is due soon. */
  #countDistantWork(): number | undefined {
    if (this.run.findUnfinishedWork()?.pending.length !== 0) return undefined
    const waiting = this.run.timers.list().filter(({ isRecurring }) => !isRecurring)
    const horizonUs = this.run.scheduler.nowUs + SETTLE.horizonMs * 1_000
    if (waiting.some(({ atUs, isRunning }) => isRunning || atUs <= horizonUs)) return undefined
    // Between the claim of a job and its start, its lease looks like a distant timer.
    const dueTimes = waiting.map(({ slotMs }) => slotMs).join()
    const isNew = dueTimes !== '' && dueTimes !== this.#lastDueTimes
    this.#lastDueTimes = dueTimes
    return isNew ? undefined : waiting.reduce((sum, { count }) => sum + count, 0)
  }

  async #sleep(ms: number): Promise<void> {
    await this.#world.sleep(`${Math.max(1, Math.ceil(ms))}ms`)
  }
}

/** Returns what references to a step can name: parts of its reply, and the rows that it wrote. */
export function toOutput(
  { body, location, cookies }: Reply,
  changes: readonly RowChange[],
): unknown {
  const byTable = [...Map.groupBy(changes, ({ table }) => table)]
  const rows = Object.fromEntries(
    byTable.map(([table, own]) => [table, own.map(({ after }) => after)]),
  )
  // A token in an email is usually part of a link.
  const links = listLeaves(rows).flatMap(
    ([, value]) => String(value).match(/https?:\/\/[^\s"'<>]+/g) ?? [],
  )
  return { body, location, cookies, links: links.map((link) => link.match(/[\w.~-]{16,}/g)), rows }
}
