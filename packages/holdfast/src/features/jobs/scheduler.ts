/**
 * Enqueues a job for each slot of the schedules that were created at run time. Every process that runs
 * a job does this for its schedules. It runs none of the application's code, and reads no input.
 *
 * Invariants:
 *   S1. A slot's job commits together with the advance of its locked schedule, and only if the slot is
 *       later than the last one. No slot is therefore enqueued twice.
 *   S2. A schedule has at most one unfinished job, apart from those that an operator has requested.
 *   S3. Every step moves a schedule into the future, even if it fails. A schedule that is due therefore
 *       waits for at most one step of each other schedule.
 *   S4. Only sweeps scan from the beginning, as in P2 of `work/poll.ts`.
 */
import { formatTimestamp, uuid } from '../../base/world/index.ts'
import {
  BackgroundLoop,
  type BackgroundWorker,
  describeError,
} from '../../execution/background/index.ts'
import type { ServiceContext } from '../../execution/context/index.ts'
import type { Job } from '../../model/index.ts'
import { deriveKey } from './idempotency-key.ts'
import { sweepIntervalMs } from '../../execution/work/index.ts'
import type { JobRuntime } from './runtime.ts'
import {
  advanceCursors,
  lockDue,
  saveSteps,
  type ScheduleCursor,
  type ScheduleStep,
  selectNextSlot,
  type StoredSchedule,
} from './schedule-store.ts'
import { parseSlots } from './schedules.ts'
import { jobValues } from './values.ts'

const POLL_MS = 1_000
const TIMEOUT = { timeoutMs: 5_000 }

/** Evaluating expressions blocks the event loop, so a batch ends after this time. */
const PLAN_MS_MAX = 20

/** The delay for a schedule that this process cannot evaluate. Another may know its time zone. */
const RETRY_MS = 60_000

type Timing = { readonly dueMs: number; readonly nextMs: number } | { readonly error: string }

interface PlannedStep extends ScheduleStep {
  readonly previous: StoredSchedule
}

/** Runs the schedules of the given jobs on one database. */
export class JobScheduler implements BackgroundWorker {
  readonly #context: ServiceContext
  readonly #runtime: JobRuntime
  readonly #jobs: readonly Job[]
  readonly #loop: BackgroundLoop
  readonly #beginning: readonly ScheduleCursor[]
  #cursors: readonly ScheduleCursor[]
  #sweepDueMs = -Infinity

  constructor(context: ServiceContext, runtime: JobRuntime, jobs: readonly Job[]) {
    this.#context = context
    this.#runtime = runtime
    this.#jobs = jobs.filter(({ saga }) => saga === undefined)
    this.#beginning = this.#jobs.map(({ name }) => ({ name, ms: 0, tenant: '', id: '' }))
    this.#cursors = this.#beginning
    this.#loop = new BackgroundLoop(context, {
      name: 'job scheduler',
      step: () => this.#step(),
      idle: { dueAt: (bind) => selectNextSlot(bind(this.#jobs.map(({ name }) => name))) },
    })
  }

  start(): void {
    if (this.#jobs.length > 0) this.#loop.start()
  }

  stop(): Promise<void> {
    return this.#loop.stop()
  }

  get #nowMs(): number {
    return this.#context.world.clock.monotonicMs()
  }

  async #step(): Promise<number> {
    const startedMs = this.#nowMs
    const isSweep = this.#sweepDueMs <= startedMs
    const from = isSweep ? this.#beginning : this.#cursors
    const cursors = await advanceCursors(this.#context.database, from).finally(() => {
      if (isSweep) this.#sweepDueMs = startedMs + sweepIntervalMs(this.#nowMs - startedMs)
    })
    this.#cursors = cursors
    let waitMs = POLL_MS
    for (const cursor of cursors) {
      if (cursor.dueInMs > 0) waitMs = Math.min(waitMs, cursor.dueInMs)
      else if (await this.#runBatch(cursor)) waitMs = 0
    }
    return waitMs
  }

  /** Returns false if it has advanced no schedule. */
  async #runBatch(cursor: ScheduleCursor): Promise<boolean> {
    const job = this.#jobs.find(({ name }) => name === cursor.name)
    if (job === undefined || this.#loop.isStopping) return false
    this.#loop.markBusy()
    const steps = await this.#context.database.transaction(TIMEOUT, async (tx) => {
      const planned = this.#plan(job, await lockDue(tx, cursor))
      if (planned.length > 0) await saveSteps(tx, job, planned)
      return planned
    })
    if (steps.some((each) => each.job !== undefined)) this.#runtime.announce(job.name)
    this.#report(job, steps)
    return steps.length > 0
  }

  #plan({ name }: Job, due: readonly StoredSchedule[]): PlannedStep[] {
    const untilMs = this.#nowMs + PLAN_MS_MAX
    const timings = new Map<string, Timing>()
    const steps: PlannedStep[] = []
    for (const stored of due) {
      const key = JSON.stringify([stored.cron, stored.timeZone, stored.slotMs])
      const timing = timings.get(key) ?? evaluate(name, stored)
      timings.set(key, timing)
      steps.push({ ...this.#toStep(name, stored, timing), previous: stored })
      if (this.#nowMs > untilMs) break
    }
    return steps
  }

  #toStep(name: string, stored: StoredSchedule, timing: Timing): ScheduleStep {
    const { location, slotMs, lastSlotMs, unfinishedJob, nowMs } = stored
    if ('error' in timing) return { location, slotMs, nextMs: nowMs + RETRY_MS, ...timing }
    const { dueMs, nextMs } = timing
    const step = { location, slotMs: nextMs, nextMs }
    if (unfinishedJob !== null || dueMs <= (lastSlotMs ?? 0)) return step
    const { random, clock } = this.#context.world
    const { tenant, id, bucket } = stored
    const idempotencyKey = deriveKey(this.#context.service.name, name, tenant, id, bucket, dueMs)
    const job = { location, id: uuid(random, clock.wallMs()), slotMs: dueMs, idempotencyKey }
    return { ...step, job }
  }

  /** Reports only the first failure and the first skip of a batch, so that an outage cannot flood the log. */
  #report({ name }: Job, steps: readonly PlannedStep[]): void {
    const { onTelemetry } = this.#context
    const service = this.#context.service.name
    for (const { id } of steps.flatMap(({ job }) => job ?? []))
      onTelemetry({ type: 'job', service, job: name, id, change: 'enqueued', traceId: undefined })
    const [problem] = steps.flatMap(({ error }) => error ?? [])
    if (problem !== undefined) this.#loop.report(jobValues.invalidValue(problem))
    const skipped = steps.find((each) => (each.job ?? each).slotMs !== each.previous.slotMs)
    if (skipped === undefined) return
    const from = formatTimestamp(skipped.previous.slotMs)
    const resumesAt = formatTimestamp((skipped.job ?? skipped).slotMs)
    onTelemetry({ type: 'schedule.skipped', service, schedule: name, from, resumesAt })
  }
}

/** Returns the most recent slot that is due, and the one after it. */
function evaluate(name: string, stored: StoredSchedule): Timing {
  try {
    const slots = parseSlots(name, stored)
    const dueMs = slots.oldestOfLast(1, stored.slotMs, stored.nowMs)
    return { dueMs, nextMs: slots.nextAfter(dueMs) }
  } catch (error) {
    return { error: describeError(error) }
  }
}
