/**
 * Tests the jobs of one run: crashes, pauses and cancels them at their commits, and counts the coverage.
 *
 * A job is about to commit when it asks for a connection. Its reads therefore get the same faults.
 *
 * Invariants:
 *   one-fault-per-job: The nth job of a name gets at most one fault, which depends only on the seed and n.
 *   job-faults-outlast-fault-phase: As for workflows, these faults are also injected after the fault phase, and each
 *     ends by itself.
 *   runs-without-jobs-are-unchanged: A run without jobs is not changed.
 */
import {
  currentContext,
  type Job,
  JOB_SIMULATOR_SQL,
  jobOperation,
  openDatabase,
  PARKED_BY_CRASHES,
  sleep,
  type System,
  type TelemetryEvent,
} from 'holdfast/internal'
import { type ServiceParts, wrapPools } from '../../cluster/cluster-feature.ts'
import { createConnectionPool, type DatabaseServer } from '../../database/server.ts'
import { currentExecutionContext } from '../../kernel/current-process.ts'
import type { FaultKind, Faults } from '../../kernel/faults/fault.ts'
import { randomFor } from '../../kernel/prng.ts'
import { Incarnation } from '../../kernel/process.ts'
import type { Scheduler } from '../../kernel/scheduler.ts'
import { rateCase } from '../case-coverage.ts'
import type { SimulatedFeature } from '../simulated-feature.ts'
import { retryWhenIdle } from '../parked-work.ts'
import { COMMIT_ROWS_MAX, JOB_CASES, type JobCase, type JobCommitCoverage } from './coverage.ts'

const KINDS: Readonly<Record<JobCase, FaultKind>> = {
  'crash-before': 'job-crash',
  'crash-after': 'job-crash',
  pause: 'job-pause',
  cancel: 'job-cancel',
}

/** Only this many jobs of a name get a fault. */
const JOBS_MAX = 16

/** Bounds the position of a fault in its job. A third are at the first, and half at the first five. */
const POSITION_MAX = 1_024

const DOWN_MS = 200

/** How often a job that crashes have parked is retried. A single further crash parks it again. */
const RETRIES_MAX = 6

/** A pause outlasts the lease. The run then continues for a while, to see what the old attempt does. */
const PAUSE_MS = { paused: 20_000, observed: 22_000 }

/** The parts of a run that the tester uses. */
export interface JobTesterOptions {
  readonly seed: number
  readonly system: System
  readonly scheduler: Scheduler
  readonly faults: Faults
  readonly allowed: readonly FaultKind[]
  /** True if canceling a job could park the run that waits for it. */
  readonly mustComplete: (service: string, job: string) => boolean
  /** Returns the database of a service, or all its shards. */
  readonly findDatabases: (service: string) => readonly DatabaseServer[]
}

type ServiceJob = Job & { readonly service: string; readonly operation: string }

/** One job of a run. Its counts include all attempts. */
interface ObservedJob {
  readonly job: ServiceJob
  readonly id: string
  readonly ordinal: number
  readonly chosen: { readonly case: JobCase | undefined; readonly position: number }
  accesses: number
  commits: number
}

/** Tests the jobs of one run. */
export class JobTester implements SimulatedFeature {
  readonly #options: JobTesterOptions
  readonly #declared: ServiceJob[] = []
  readonly #byId = new Map<string, ObservedJob>()
  /** The jobs of the running attempts, by trace. */
  readonly #byTrace = new Map<string, ObservedJob>()
  readonly #ordinals = new Map<ServiceJob, number>()
  readonly #counts = new Map<string, number>()
  readonly #retries = new Map<string, number>()
  #busyUntilUs = 0
  #isFinished = false

  constructor(options: JobTesterOptions) {
    this.#options = options
    for (const service of options.system.services) this.#declare(service)
  }

  #declare({ name, jobs }: ServiceParts['service']): void {
    // A schedule has one transaction, which the ordinary faults cover, and no handler can cancel it.
    for (const job of jobs.filter(
      ({ schedule, workflow }) => (schedule ?? workflow) === undefined,
    )) {
      const operation = jobOperation(name, job)
      if (!this.#declared.some((each) => each.operation === operation))
        this.#declared.push({ ...job, service: name, operation })
    }
  }

  get coverage(): readonly JobCommitCoverage[] {
    return this.#declared
      .flatMap((job) =>
        Array.from({ length: COMMIT_ROWS_MAX }, (_, index) => this.#rate(job, index + 1)),
      )
      .filter(({ commit, attempts }) => commit === 1 || attempts > 0)
  }

  get pendingWork(): readonly string[] {
    return this.#options.scheduler.nowUs < this.#busyUntilUs ? ['a job is paused'] : []
  }

  finish(): void {
    this.#isFinished = true
  }

  equip(parts: ServiceParts, worker: Incarnation): ServiceParts {
    if (parts.service.jobs.length === 0) return parts
    if (worker.process.isProgram) this.#declare(parts.service)
    return wrapPools(parts, () => {
      const observed = this.#byTrace.get(currentContext()?.trace.traceId ?? '')
      const isJob = observed !== undefined && currentContext()?.background?.kind === 'jobs'
      return isJob ? this.#beforeAccess(observed, worker) : undefined
    })
  }

  onTelemetry(event: TelemetryEvent): void {
    if (event.type !== 'job') return
    const { service, id, change, detail, traceId } = event
    if (detail === PARKED_BY_CRASHES) this.#retryAfterCrashes(service, id)
    const job = this.#declared.find((each) => each.service === service && each.name === event.job)
    if (job === undefined || traceId === undefined) return
    if (change === 'started') return void this.#byTrace.set(traceId, this.#observe(job, id))
    const observed = this.#byTrace.get(traceId)
    // An attempt can also enqueue and cancel other jobs.
    if (observed?.id !== id) return
    const continues = change === 'committed' || change === 'checkpointed'
    if (continues || change === 'completed') this.#afterCommit(observed)
    if (!continues) this.#byTrace.delete(traceId)
  }

  #observe(job: ServiceJob, id: string): ObservedJob {
    const known = this.#byId.get(id)
    if (known !== undefined) return known
    const ordinal = this.#ordinals.get(job) ?? 0
    this.#ordinals.set(job, ordinal + 1)
    const draw = (what: string): number =>
      randomFor(this.#options.seed, `${what} of ${job.operation}`, ordinal)
    const cases = JOB_CASES.filter(
      (each) => ordinal < JOBS_MAX && this.#explainExclusion(job, each) === undefined,
    )
    const chosen = {
      case: cases[Math.floor(draw('case') * cases.length)],
      position: Math.floor(POSITION_MAX ** (draw('position') ** 2)),
    }
    const observed = { job, id, ordinal, chosen, accesses: 0, commits: 0 }
    this.#byId.set(id, observed)
    return observed
  }

  async #beforeAccess(observed: ObservedJob, worker: Incarnation): Promise<void> {
    observed.accesses += 1
    this.#record(observed, 'attempt')
    if (this.#tryInject(observed, 'crash-before')) this.#crash(observed, worker, 'crash-before')
    if (this.#tryInject(observed, 'cancel')) await this.#cancel(observed, worker)
    if (!this.#tryInject(observed, 'pause')) return
    this.#record(observed, 'pause')
    this.#busyUntilUs = this.#options.scheduler.nowUs + PAUSE_MS.observed * 1_000
    worker.process.pause(PAUSE_MS.paused)
    await sleep(worker.world.timers, 1)
  }

  #afterCommit(observed: ObservedJob): void {
    const worker = currentExecutionContext()
    if (worker instanceof Incarnation && this.#tryInject(observed, 'crash-after'))
      this.#crash(observed, worker, 'crash-after')
    observed.commits += 1
  }

  #tryInject({ job, ordinal, chosen, accesses, commits }: ObservedJob, name: JobCase): boolean {
    if (this.#isFinished) return false
    const [side, position] = name === 'crash-after' ? ['after', commits + 1] : ['before', accesses]
    return this.#options.faults.injectDirected(
      `${KINDS[name]}:${job.operation} ${side} ${position}#${ordinal}`,
      chosen.case === name && chosen.position === position,
    )
  }

  /** Crashes the process as soon as its current event ends. */
  #crash(observed: ObservedJob, worker: Incarnation, covered: JobCase): void {
    const name = observed.job.operation
    const run = (): void => {
      if (worker.isDead) return
      worker.process.crash(`killed at ${name}`)
      worker.process.start(DOWN_MS)
    }
    this.#record(observed, covered)
    this.#options.scheduler.at({ afterUs: 0, label: `crash at ${name}`, run })
  }

  /** Another fault can make the statement fail. The job then continues, and the case is not covered. */
  async #cancel(observed: ObservedJob, worker: Incarnation): Promise<void> {
    await Promise.allSettled(
      this.#options.findDatabases(observed.job.service).map(async (server) => {
        const database = openDatabase(createConnectionPool(server, worker), worker.world)
        const { rows } = await database.query(JOB_SIMULATOR_SQL.cancel, [observed.id])
        if (rows.length > 0) this.#record(observed, 'cancel')
      }),
    )
  }

  /** Retries as an operator would. After `RETRIES_MAX`, or without faults, the job itself is the cause. */
  #retryAfterCrashes(service: string, id: string): void {
    const { scheduler, faults, findDatabases } = this.#options
    const retries = this.#retries.get(id) ?? 0
    if (retries === RETRIES_MAX || faults.fired.length === 0) return
    this.#retries.set(id, retries + 1)
    for (const server of findDatabases(service))
      retryWhenIdle(scheduler, server, () => server.write(JOB_SIMULATOR_SQL.retry, [id]))
  }

  #explainExclusion(job: ServiceJob, name: JobCase): string | undefined {
    const { mustComplete, allowed } = this.#options
    if (name === 'cancel' && mustComplete(job.service, job.name))
      return 'its workflow would need an operator'
    return allowed.includes(KINDS[name]) ? undefined : `\`faults\` does not include ${KINDS[name]}`
  }

  #record({ job, commits }: ObservedJob, what: JobCase | 'attempt'): void {
    const key = `${job.operation} ${Math.min(commits + 1, COMMIT_ROWS_MAX)} ${what}`
    this.#counts.set(key, (this.#counts.get(key) ?? 0) + 1)
  }

  #rate(declared: ServiceJob, commit: number): JobCommitCoverage {
    const job = declared.operation
    const countOf = (what: string): number => this.#counts.get(`${job} ${commit} ${what}`) ?? 0
    const attempts = countOf('attempt')
    const cases = JOB_CASES.map((each) =>
      rateCase(each, {
        attempts,
        count: countOf(each),
        reason: this.#explainExclusion(declared, each),
      }),
    )
    return { job, commit, attempts, cases }
  }
}
