/**
 * A generated program: workers and applications take random steps on one database, and their operations overlap,
 * because each can be held at any statement of the queue's functions. The seed determines every step.
 */
import assert from 'node:assert/strict'
import { job } from 'holdfast'
import { contract, sql } from 'holdfast/services'
import { z } from 'zod'
import type { ClaimedJob } from '../../../src/core/jobs/attempt.ts'
import {
  type QueueLimits,
  type QueueOptions,
  resolveQueueOptions,
} from '../../../src/core/model/work-queue.ts'
import { scopeOf } from '../../../src/core/queue/limits.ts'
import type { Release } from '../../../src/core/queue/transitions.ts'
import { holdfast } from '../../support/holdfast.ts'
import { ManualWorld } from '../../support/manual-world.ts'
import type { User } from './driver.ts'
import type { ClientSession, DatabaseSession, GatedDatabase, Session } from './gated-database.ts'
import { LimitChecker } from './limit-checker.ts'
import { assertOrdered } from './order-checker.ts'
import { assertCovered, MINUTE, range, tenant } from './rig.ts'
import { LEASE_MS, orderedLineOf, SteppedWorker, waitingLineOf } from './stepped-worker.ts'

const STEPS = 120

/** This many consecutive seeds close every gate. */
const GATE_PARTS = 9

/** The programs with the seeds from this one on have ordered jobs or batches, if their seed is odd. */
export const FEATURES_SEED_MIN = 100

/** Few programs reach these functions, so each closes all their gates. */
const FEATURE_GATES = /^job_(?:take_ordered|visit_key|await_batch) /

/** After this many claims in a row without progress, the ready jobs count as stranded. */
const IDLE_CLAIMS_MAX = 4

/** Users without a tenant are different accounts that share their keys. */
const USERS: readonly (User | undefined)[] = [
  tenant('acme'),
  tenant('bolt'),
  tenant('core'),
  { id: 'ada' },
  { id: 'bob' },
  undefined,
]

/** They lie around the times for which a claim postpones a turn. */
const PAUSES_MS = [5, 30, 400, 1_100, 2_100, 2_100, 3_500, 3_500, 61_000]

const ENDINGS: readonly Release[] = [
  { status: 'scheduled', due: { inMs: 500 }, isFailure: true },
  { status: 'scheduled', due: { inMs: 10 * MINUTE }, isFailure: true },
  { status: 'failed', isFailure: true },
  { status: 'parked', isFailure: true },
  { status: 'ready' },
]

const principal = z.object({ id: z.string(), tenant: z.string().optional() })
const media = contract('media', {}, { principal })
const database = sql({ migrations: new URL('./', import.meta.url) })

/** What programs run on. */
export interface Connections {
  readonly db: GatedDatabase
  readonly workers: readonly DatabaseSession[]
  readonly applications: readonly ClientSession[]
}

interface WorkerActor extends DatabaseSession {
  worker: SteppedWorker
  /** The scopes whose breakers have been cooling down during all of its claim in flight. */
  cooling: ReadonlySet<string>
}

interface ApplicationActor extends ClientSession {
  isInTransaction: boolean
}

interface EnqueuedJob {
  readonly id: string
  readonly name: string
  readonly user: User | undefined
}

/** A possible next step, and its relative frequency. */
type Choice = readonly [weight: number, take: () => Promise<void>]

const isIdle = ({ session }: { readonly session: Session }): boolean => !session.isBusy

/** One program. */
export class ClaimProgram {
  /** The numbers of the gates at which it has held an operation. */
  readonly heldAt = new Set<number>()
  readonly #seed: number
  readonly #random: ManualWorld['random']
  readonly #db: GatedDatabase
  readonly #isUnlimited: boolean
  readonly #options: QueueOptions
  readonly #features: Pick<QueueLimits, 'batch' | 'isOrdered'>
  /** The values from which jobs draw. Most programs have few, so that their jobs meet in the same lanes. */
  readonly #values: ReturnType<typeof drawValues>
  readonly #limits: LimitChecker
  readonly #workers: readonly WorkerActor[]
  readonly #applications: readonly ApplicationActor[]
  readonly #jobs: EnqueuedJob[] = []
  readonly #started: ClaimedJob[] = []
  readonly #history: string[] = []
  /** The scopes whose breakers were cooling down after the last step. */
  #cooling: ReadonlySet<string> = new Set()
  #workerCount = 0

  constructor({ db, workers, applications }: Connections, seed: number) {
    this.#seed = seed
    this.#random = new ManualWorld({ seed }).random
    this.#db = db
    // Shared limits make the claims of a name wait for each other, so some programs must have none.
    this.#isUnlimited = seed % 4 === 0
    this.#options = this.#isUnlimited ? {} : drawOptions((values) => this.#pick(values))
    const values = drawValues((each) => this.#pick(each))
    this.#features = seed >= FEATURES_SEED_MIN && seed % 2 === 1 ? drawFeatures(seed) : {}
    this.#values = this.#features.isOrdered
      ? { ...values, hasKeys: [true], hasQuota: false }
      : values
    this.#limits = new LimitChecker(resolveQueueOptions('test', this.#options))
    this.#workers = workers
      .slice(0, this.#pick([2, 3]))
      .map((each) => ({ ...each, worker: this.#createWorker(each), cooling: new Set() }))
    this.#applications = applications.map((each) => ({ ...each, isInTransaction: false }))
  }

  /** Runs the program. If it fails, the error has the seed and the steps, and the connections cannot be used again. */
  async run(): Promise<void> {
    await this.#db.reset()
    try {
      for (const _ of range(STEPS)) await this.#takeRandomStep()
      await this.#releaseLocks()
      await this.#claimTheRest()
    } catch (cause) {
      const steps = this.#history.join('\n')
      const limits = JSON.stringify({ ...this.#options, ...this.#features })
      const summary = `Seed ${this.#seed} has failed: ${String(cause)}`
      throw new Error(`${summary}\nThe limits are ${limits}, and the steps were:\n${steps}`, {
        cause,
      })
    }
  }

  get #sessions(): readonly Session[] {
    return [...this.#workers, ...this.#applications].map(({ session }) => session)
  }

  async #takeRandomStep(): Promise<void> {
    const held = this.#sessions.filter(({ heldAt }) => heldAt !== undefined)
    const choices: Choice[] = [
      [held.length > 0 ? 18 : 5, () => this.#advance(this.#pick(PAUSES_MS))],
      ...held.flatMap((session): Choice[] => [
        [18, () => this.#resume(session, this.#drawGates())],
        [0.3, () => this.#step(`${session.name} times out`, () => this.#db.cancel(session))],
      ]),
      ...this.#workers.filter(isIdle).flatMap((actor) => this.#listWorkerSteps(actor)),
      ...this.#applications.filter(isIdle).flatMap((actor) => this.#listApplicationSteps(actor)),
    ]
    let roll = this.#random.float() * choices.reduce((sum, [weight]) => sum + weight, 0)
    const [, take] = choices.find(([weight]) => (roll -= weight) < 0) ?? assert.fail()
    await take()
  }

  #listWorkerSteps(actor: WorkerActor): readonly Choice[] {
    const { session, worker } = actor
    const hasJobs = worker.running.size > 0
    const mayWait = !this.#isUnlimited && this.#workers.some((each) => each.session.isBusy)
    return [
      [mayWait ? 5 : 25, () => this.#claim(actor)],
      [hasJobs ? 4 : 0, () => this.#release(actor)],
      [hasJobs && this.#values.hasQuota ? 25 : 0, () => this.#wait(actor)],
      [
        10 * worker.unconfirmed.length,
        () => this.#start(session, 'confirms starts', [], () => worker.confirmStarts()),
      ],
      [2, () => this.#start(session, 'sweeps', this.#drawGates(), () => worker.poll(true))],
      [1, () => this.#start(session, 'polls', this.#drawGates(), () => worker.poll(false))],
      [hasJobs ? 0.7 : 0, () => this.#crash(actor)],
    ]
  }

  #listApplicationSteps(actor: ApplicationActor): readonly Choice[] {
    const hasJobs = this.#jobs.length > 0
    return [
      [this.#values.enqueueWeight, () => this.#enqueue(actor)],
      [hasJobs ? 2.5 : 0, () => this.#change(actor, 'cancel')],
      [hasJobs ? 2.5 : 0, () => this.#change(actor, 'retry')],
      [hasJobs && this.#features.isOrdered ? 2.5 : 0, () => this.#change(actor, 'dismiss')],
      [actor.isInTransaction ? 8 : 0, () => this.#endTransaction(actor, 'commit')],
      [actor.isInTransaction ? 2 : 0, () => this.#endTransaction(actor, 'rollback')],
    ]
  }

  #claim(actor: WorkerActor): Promise<void> {
    const { names, hasQuota } = this.#values
    const asked = this.#pick([names, names.toReversed(), [this.#pick(names)]]).map((name) =>
      hasQuota && this.#random.float() < 0.5 ? waitingLineOf(name) : this.#lineOf(name),
    )
    const slots = this.#pick([1, 2, 3, 8])
    const completing = [...actor.worker.running].filter(
      () => this.#random.float() < this.#values.completionChance,
    )
    const text = `claims ${slots} of ${asked.join()}, and completes [${this.#labelsOf(completing)}]`
    return this.#start(actor.session, text, this.#drawGates(), async () => {
      const claiming = actor.worker.claim(asked, slots, completing)
      // The success of one of its own jobs may close a breaker.
      actor.cooling = this.#cooling.difference(actor.worker.succeeded)
      const started = await claiming
      this.#started.push(...started)
      this.#history.push(`    ${actor.session.name} starts [${this.#labelsOf(started)}]`)
      const running = this.#workers.flatMap(({ worker }) => [...worker.running])
      this.#limits.onStarted(started, running, this.#db.nowMs)
      for (const scope of started.map((each) => scopeOf(each.name, each)))
        assert.ok(!actor.cooling.has(scope), `the breaker of ${scope} is cooling down`)
    })
  }

  #lineOf(name: string): string {
    return this.#features.isOrdered ? orderedLineOf(name) : name
  }

  #release({ session, worker }: WorkerActor): Promise<void> {
    const running = this.#pick([...worker.running])
    const ending = this.#pick(ENDINGS)
    const text = `releases ${this.#labelsOf([running])} with ${JSON.stringify(ending)}`
    return this.#start(session, text, this.#drawGates(), () => worker.release(running, ending))
  }

  #wait({ session, worker }: WorkerActor): Promise<void> {
    const running = this.#pick([...worker.running])
    const text = `lets ${this.#labelsOf([running])} wait for a quota`
    return this.#start(session, text, this.#drawGates(), () => worker.wait(running))
  }

  #crash(actor: WorkerActor): Promise<void> {
    const { worker } = actor
    actor.worker = this.#createWorker(actor)
    return this.#start(actor.session, 'crashes', [], () => worker.crash())
  }

  #enqueue(actor: ApplicationActor): Promise<void> {
    const values = this.#values
    // Limits matter most to a job that resembles one that has just started.
    const model = this.#random.float() < 0.6 ? this.#started.at(-this.#pick([1, 2, 3])) : undefined
    const { name, user } = this.#jobs.find(({ id }) => id === model?.id) ?? {
      name: this.#pick(values.names),
      user: this.#pick(values.users),
    }
    const version = this.#pick(values.versions)
    const hasKey = this.#pick(values.hasKeys)
    const entries = range(this.#pick(values.batchSizes)).map(() => ({
      input: hasKey ? model?.key || this.#pick(values.keys) : '',
      priority: this.#pick(values.priorities),
      uniqueKey: this.#pick(values.uniqueKeys),
      delay: this.#random.float() < 0.08 ? ('1s' as const) : undefined,
    }))
    const text = `enqueues ${JSON.stringify({ name, user, version, entries })}`
    return this.#transact(actor, text, user, async (jobs) => {
      const enqueued = await jobs.enqueueMany(this.#declare(name, version, hasKey), entries)
      for (const { id, isNew } of enqueued) if (isNew) this.#jobs.push({ id, name, user })
      this.#history.push(`    ${actor.session.name} gets [${this.#labelsOf(enqueued)}]`)
    })
  }

  #change(actor: ApplicationActor, verb: 'cancel' | 'retry' | 'dismiss'): Promise<void> {
    const { id, name, user } = this.#pick(this.#jobs.slice(-8))
    const text = `calls ${verb} for ${this.#labelsOf([{ id }])}`
    return this.#transact(actor, text, user, (jobs) => jobs[verb](this.#declare(name), id))
  }

  /** Runs an operation in the application's open transaction, or else in a new one, which may stay open. */
  #transact(
    actor: ApplicationActor,
    text: string,
    user: User | undefined,
    operation: (jobs: ReturnType<typeof jobsIn>) => Promise<unknown>,
  ): Promise<void> {
    const { session, client, isInTransaction } = actor
    const staysOpen = isInTransaction || this.#random.float() < 0.25
    const gates = this.#drawGates()
    const description = `${text}, ${staysOpen ? 'in an open transaction' : 'and commits'}`
    return this.#start(session, description, gates, async () => {
      if (!isInTransaction) await client.query('begin')
      actor.isInTransaction = false
      await operation(jobsIn(actor, user)).catch(async (error: unknown) => {
        await client.query('rollback')
        throw error
      })
      if (staysOpen) actor.isInTransaction = true
      else await client.query('commit')
    })
  }

  #endTransaction(actor: ApplicationActor, verb: 'commit' | 'rollback'): Promise<void> {
    actor.isInTransaction = false
    return this.#start(actor.session, `sends ${verb}`, [], () => actor.client.query(verb))
  }

  /** Lets all operations and transactions end. */
  async #releaseLocks(): Promise<void> {
    for (;;) {
      const held = this.#sessions.find(({ heldAt }) => heldAt !== undefined)
      const open = this.#applications.find((each) => each.isInTransaction && !each.session.isBusy)
      if (held !== undefined) await this.#resume(held, [])
      else if (open !== undefined) await this.#endTransaction(open, 'commit')
      else return
    }
  }

  /** Checks that claims alone start every ready job. There is no poll, so nothing can repair a turn. */
  async #claimTheRest(): Promise<void> {
    const [actor] = this.#workers
    assert.ok(actor !== undefined)
    await this.#advance(2 * LEASE_MS)
    const { names, versions } = this.#values
    const worker = this.#createWorker(actor, Math.max(...versions), this.#db.wallMs)
    const claim = async (): Promise<void> => {
      // A worker never puts two lines that share their slots into one claim.
      for (const lines of [names.map((name) => this.#lineOf(name)), names.map(waitingLineOf)]) {
        const started = await worker.claim(lines, 100, [...worker.running])
        this.#limits.onStarted(started, [...worker.running], this.#db.nowMs)
      }
    }
    let ready = await this.#listReady()
    for (let idleClaims = 0; ready.length > 0; idleClaims += 1) {
      assert.ok(idleClaims < IDLE_CLAIMS_MAX, `no claim starts [${this.#labelsOf(ready)}]`)
      await this.#start(actor.session, `claims the rest: [${this.#labelsOf(ready)}]`, [], claim)
      while (worker.unconfirmed.length > 0) await worker.confirmStarts()
      await this.#db.advance(MINUTE)
      const before = ready
      ready = await this.#listReady()
      // The next job of an ordered key replaces the first, so the list need not become shorter.
      const hasStarted = before.some(({ id }) => !ready.some((each) => each.id === id))
      if (hasStarted || worker.running.size > 0) idleClaims = -1
    }
  }

  async #listReady(): Promise<readonly { readonly id: string }[]> {
    const text = `
      select id
      from hf.job as job
      where status = 'ready'
        and (key_position is null or id = hf.job_first_of_key(name, tenant, key))
      order by wake_at`
    return (await this.#db.query<{ id: string }>(text)).rows
  }

  #advance(ms: number): Promise<void> {
    return this.#step(`${ms} ms pass`, () => this.#db.advance(ms))
  }

  #resume(session: Session, gates: readonly number[]): Promise<void> {
    return this.#step(`${session.name} resumes`, () => this.#db.resume(session, gates))
  }

  #start(
    session: Session,
    text: string,
    gates: readonly number[],
    operation: () => Promise<unknown>,
  ): Promise<void> {
    return this.#step(`${session.name} ${text}`, () => this.#db.start(session, gates, operation))
  }

  /** Takes one step, and checks the invariant. */
  async #step(text: string, take: () => Promise<void>): Promise<void> {
    this.#history.push(`${this.#db.nowMs} ms: ${text}`)
    const before = this.#sessions.map((session) => this.#describe(session))
    await take()
    for (const [index, session] of this.#sessions.entries()) {
      const state = this.#describe(session)
      if (state !== before[index]) this.#history.push(`    ${session.name} ${state}`)
      if (session.heldAt !== undefined) this.heldAt.add(session.heldAt)
    }
    await assertCovered(this.#db, 'job')
    if (this.#features.isOrdered) await assertOrdered(this.#db)
    // The IDs of jobs are random, so they must not have to decide between equal times.
    await this.#db.advance(1)
    await this.#readBreakers()
  }

  #describe({ heldAt, waitsFor, isCanceled }: Session): string {
    if (heldAt !== undefined) return `is held before ${this.#db.gates[heldAt]?.label}`
    if (waitsFor !== undefined) return `waits for a lock of the type ${waitsFor}`
    return isCanceled ? 'has timed out' : 'is done'
  }

  async #readBreakers(): Promise<void> {
    if (this.#options.breaker === undefined) return
    const { rows } = await this.#db.query<{ scope: string }>(
      `select scope from hf.job_breaker where failures >= $1 and retry_at > to_timestamp($2::float8 / 1000)`,
      [this.#options.breaker.failures, this.#db.wallMs + 1],
    )
    this.#cooling = new Set(rows.map(({ scope }) => scope))
    // A claim that waits continues in the step that ends its wait, so it sees a state that is never read here.
    for (const actor of this.#workers)
      actor.cooling =
        actor.session.waitsFor === undefined ? actor.cooling.intersection(this.#cooling) : new Set()
  }

  /**
   * Draws the gates for an operation. Each seed has a part of the gates, which stay closed until they have held an
   * operation. So consecutive seeds hold a claim at every statement that they reach, however rare that is.
   */
  #drawGates(): readonly number[] {
    const density = this.#pick([0, 0, 0.01, 0.03])
    const isOwn = (gate: number): boolean =>
      (gate + this.#seed) % GATE_PARTS === 0 ||
      FEATURE_GATES.test(this.#db.gates[gate]?.label ?? '')
    return range(this.#db.gates.length).filter(
      (gate) => this.#random.float() < density || (isOwn(gate) && !this.heldAt.has(gate)),
    )
  }

  #createWorker(
    connection: DatabaseSession,
    version = this.#pick(this.#values.versions),
    leasesFromMs = 0,
  ): SteppedWorker {
    const limits = resolveQueueOptions('test', this.#options)
    const queues = this.#values.names.map((name) => ({
      ...limits,
      ...this.#features,
      // A worker of another release keeps the order too, although it does not declare it.
      ...(this.#workerCount === 1 && { isOrdered: undefined }),
      name,
      version,
      overrideTargets: [],
    }))
    const id = `worker-${(this.#workerCount += 1)}.`
    return new SteppedWorker(id, connection.database, queues, leasesFromMs)
  }

  #declare(name: string, version = 1, hasKey = true) {
    return job(media, database, {
      name,
      input: z.string(),
      onDuplicate: this.#values.onDuplicate,
      ...(version > 1 && { version, upcast: { 1: (old: unknown) => old } }),
      ...(hasKey && {
        key: (input: string) => input,
        ordered: this.#features.isOrdered === true,
        rate: { maxPerKey: 1, per: '1h' },
        ...(this.#options.breaker && { breaker: this.#options.breaker }),
      }),
      run() {},
    })
  }

  #labelsOf(jobs: readonly Pick<ClaimedJob, 'id'>[]): string {
    return jobs.map(({ id }) => `j${this.#jobs.findIndex((each) => each.id === id)}`).join(' ')
  }

  #pick<T>(values: readonly T[]): T {
    assert.ok(values.length > 0, 'nothing to pick')
    // The index is in range, and the values may include `undefined`.
    return values[Math.floor(this.#random.float() * values.length)] as T
  }
}

type Draw = <const T>(values: readonly T[]) => T

function jobsIn({ client }: ClientSession, user: User | undefined) {
  return holdfast.in(client, { principal: user && { ...user } }).jobs
}

function drawOptions(pick: Draw): QueueOptions {
  const rate = pick([{}, {}, {}, { max: 3 }, { maxPerKey: 1 }, { max: 4, maxPerKey: 2 }])
  const cooldown = pick([undefined, undefined, '1s', '3s'])
  return {
    concurrency: {
      perInstance: pick([2, 4, 20]),
      ...pick([{}, {}, { max: 3 }, { maxPerKey: 1 }, { maxPerKey: 1 }, { max: 5, maxPerKey: 2 }]),
    },
    ...(Object.keys(rate).length > 0 && { rate: { ...rate, per: pick(['1s', '3s']) } }),
    ...(cooldown && { breaker: { failures: pick([1, 1, 2]), cooldown } }),
  }
}

function drawFeatures(seed: number): Pick<QueueLimits, 'batch' | 'isOrdered'> {
  const batch = { maxSize: 3, maxWaitMs: seed % 3 === 0 ? undefined : 1_000 }
  const choices = [
    { isOrdered: true },
    { isOrdered: true, batch },
    { batch },
    { isOrdered: true, batch },
  ] as const
  return choices[(seed >> 1) % choices.length] ?? {}
}

function drawValues(pick: Draw) {
  const firstUser = pick([0, 0, 2, 3])
  return {
    names: pick<readonly string[]>([['main'], ['main'], ['main', 'other']]),
    users: USERS.slice(firstUser, firstUser + pick([1, 2, 3, 4])),
    hasKeys: pick<readonly boolean[]>([[true], [true], [true, false], [false]]),
    keys: ['x', 'y', 'z'].slice(0, pick([1, 2, 3])),
    priorities: pick<readonly number[]>([[0], [0, 0, 1, -1], range(20)]),
    versions: pick<readonly number[]>([[1], [1], [1], [1, 2]]),
    uniqueKeys: pick<readonly (string | undefined)[]>([[undefined], [undefined, 'u', 'v']]),
    onDuplicate: pick(['ignore', 'replace', 'ignore-until-finished']),
    batchSizes: pick<readonly number[]>([[1], [1, 1, 2, 4]]),
    hasQuota: pick([true, true, false]),
    enqueueWeight: pick([5, 10]),
    completionChance: pick([0.1, 0.4]),
  }
}
