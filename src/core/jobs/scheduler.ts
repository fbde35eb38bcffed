/**
 * Enqueues a job for each slot of a schedule, whether declared or created at run time. Every process that runs
 * a job does this for its schedules. It reads no stored input, and runs no handler.
 *
 * Invariants:
 *   slot-is-enqueued-once: A slot's job commits together with the advance of its locked schedule, and only if the slot
 *     is later than the last one. No slot is therefore enqueued twice.
 *   no-slot-is-dropped-by-default: With `missed: 'all'`, a schedule advances past a slot only in the transaction that
 *     enqueues the slot or stores it as failed work (`missed-slots.ts`).
 *   one-unfinished-job-per-schedule: A schedule has at most one unfinished job, apart from those that an operator has
 *     requested or must resolve.
 *   every-step-advances-the-schedule: Every step moves a schedule into the future, even if it fails. A schedule that is
 *     due therefore waits for at most one step of each other schedule.
 *   only-sweeps-rescan-schedules: Only sweeps scan from the beginning, as in `polls-skip-dead-index-entries` of
 *     `queue/poll.ts`.
 */
import { formatTimestamp } from '../base/world/timestamp.ts'
import type { Transaction } from '../db/database.ts'
import { BackgroundLoop } from '../runtime/background/background-loop.ts'
import type { BackgroundWorker } from '../runtime/background/background-worker.ts'
import { describeError } from '../runtime/background/stored-values.ts'
import type { Runtime } from '../runtime/runtime.ts'
import { type Job, jobOperation } from '../model/jobs/job.ts'
import { parseTiming } from '../model/schedules/timing.ts'
import { selectUnsettled, storeDeclared } from './declared-schedules.ts'
import { SweepPace } from '../queue/sweep-pace.ts'
import { joinRanges } from './missed-slots.ts'
import { saveGaps } from './missed-store.ts'
import { JoinedSlots, type SlotRange } from './replaced-timing.ts'
import type { JobEngine } from './engine.ts'
import {
  advanceCursors,
  cancelReplaced,
  lockDue,
  saveSteps,
  type ScheduleCursor,
  type ScheduleStep,
  selectNextSlot,
  type SlotTarget,
} from './schedule-store.ts'
import type { StoredSchedule } from './stored-schedules.ts'
import { findTarget, toSlotJob, toSlotSource } from './slot-target.ts'
import { decideSlot, type SlotDecision } from './slots.ts'
import { jobValues } from './values.ts'

const POLL_MS = 1_000
const TIMEOUT = { timeoutMs: 5_000 }

/** The longest time for planning one batch. It is short because evaluating expressions blocks the event loop. */
const PLAN_MS_MAX = 20

/** The delay for a schedule that this process cannot evaluate. Another process may know its time zone. */
const RETRY_MS = 60_000

/** Slots that remain as failed work are logged at most this often for each job. */
const MISSED_LOG_MS = 60_000

interface Decision extends Omit<SlotDecision, 'gap'> {
  /** The slots that become failed work. */
  readonly ranges?: readonly SlotRange[]
  readonly error?: string
}

/** Runs the schedules of the given jobs on one database. */
export class JobScheduler implements BackgroundWorker {
  readonly #context: Runtime
  readonly #engine: JobEngine
  readonly #jobs: readonly Job[]
  readonly #loop: BackgroundLoop
  readonly #beginning: readonly ScheduleCursor[]
  #cursors: readonly ScheduleCursor[]
  readonly #sweepPace = new SweepPace()
  #sweepDueMs = -Infinity
  /** The monotonic times of the last `lookForWork`, and of the start of the last step that has left no slot due. */
  readonly #lookMs = { asked: -Infinity, finished: -Infinity }
  /** The monotonic time at which missed slots of each job were last logged. */
  readonly #loggedMs = new Map<string, number>()

  constructor(context: Runtime, engine: JobEngine, jobs: readonly Job[]) {
    this.#context = context
    this.#engine = engine
    this.#jobs = jobs
    this.#beginning = this.#jobs.map(({ name }) => ({ name, ms: 0, tenant: '', id: '' }))
    this.#cursors = this.#beginning
    this.#loop = new BackgroundLoop(context, {
      name: 'job scheduler',
      step: () => this.#step(),
      idle: {
        dueAt: (bind) => `least(${selectNextSlot(bind(this.#jobs.map(({ name }) => name)))},
          case when exists (${selectUnsettled(jobs, bind)}) then now() end)`,
      },
    })
  }

  start(): void {
    if (this.#jobs.length > 0) this.#loop.start()
  }

  stop(): Promise<void> {
    return this.#loop.stop()
  }

  /** Enqueues the due slots now. `isIdle` is false until that has happened. */
  lookForWork(): void {
    this.#lookMs.asked = this.#nowMs
    this.#sweepDueMs = -Infinity
    this.#loop.wake()
  }

  get isIdle(): boolean {
    return this.#jobs.length === 0 || this.#lookMs.finished >= this.#lookMs.asked
  }

  get #nowMs(): number {
    return this.#context.world.clock.monotonicMs()
  }

  async #step(): Promise<number> {
    if (!(await storeDeclared(this.#context.database, this.#jobs))) this.#loop.markBusy()
    const startedMs = this.#nowMs
    const isSweep = this.#sweepDueMs <= startedMs
    const from = isSweep ? this.#beginning : this.#cursors
    const cursors = await advanceCursors(this.#context.database, from).finally(() => {
      // A `lookForWork` during this sweep needs another one.
      if (isSweep && this.#lookMs.asked <= startedMs)
        this.#sweepDueMs = startedMs + this.#sweepPace.intervalAfter(this.#nowMs - startedMs)
    })
    this.#cursors = cursors
    let waitMs = POLL_MS
    for (const cursor of cursors) {
      if (cursor.dueInMs > 0) waitMs = Math.min(waitMs, cursor.dueInMs)
      else if (await this.#runBatch(cursor)) waitMs = 0
    }
    if (waitMs > 0) this.#lookMs.finished = startedMs
    return waitMs
  }

  /** Advances a batch of one job's due schedules. Returns false if it has advanced none. */
  async #runBatch(cursor: ScheduleCursor): Promise<boolean> {
    const job = this.#jobs.find(({ name }) => name === cursor.name)
    if (job === undefined || this.#loop.isStopping) return false
    this.#loop.markBusy()
    // The schedules of a paused job are not advanced, so the slots during the pause count as missed
    // afterward.
    const overrides = this.#context.operatorOverrides?.find(
      this.#nowMs,
      [jobOperation(this.#context.work.name, job)],
      undefined,
    )
    if (overrides?.some(({ stored }) => stored.limits.pause) === true) return false
    const target = await findTarget(this.#context.work, job, this.#context.keyring)
    const steps = await this.#context.database.transaction(TIMEOUT, async (tx) => {
      const planned = this.#plan(target, await lockDue(tx, cursor))
      return planned.length > 0 ? this.#save(tx, target, planned) : []
    })
    if (steps.some((each) => each.job !== undefined)) this.#engine.announce(target.job.name)
    this.#report(target, steps)
    return steps.length > 0
  }

  /** Returns the steps that it has taken. */
  async #save(
    tx: Transaction,
    target: SlotTarget,
    planned: readonly ScheduleStep[],
  ): Promise<readonly ScheduleStep[]> {
    const possible = await cancelReplaced(tx, planned)
    const gaps = possible.flatMap(({ location, missed }) => (missed ? { location, missed } : []))
    const failed = await saveGaps(this.#context.world, tx, target, gaps)
    const steps = possible.map((step) => ({ ...step, missedJob: failed.get(step.location) }))
    await saveSteps(tx, target, steps)
    return steps
  }

  #plan(target: SlotTarget, due: readonly StoredSchedule[]): ScheduleStep[] {
    const untilMs = this.#nowMs + PLAN_MS_MAX
    const decisions = new Map<string, Decision>()
    const steps: ScheduleStep[] = []
    for (const stored of due) {
      const { location, cron, timeZone, slotMs, lastSlotMs, unfinished } = stored
      // Schedules that differ only in the age of their jobs share a decision.
      const key = JSON.stringify([
        cron,
        timeZone,
        stored.keepsOnlyLatest,
        stored.replaced,
        slotMs,
        lastSlotMs,
        unfinished?.isRetrying,
        unfinished?.hasCheckpoint,
      ])
      // Only a new decision takes time, so one slow expression does not split its schedules into many batches.
      if (steps.length > 0 && !decisions.has(key) && this.#nowMs > untilMs) break
      const decision = decisions.getOrInsertComputed(key, () => decide(target, stored))
      const { enqueueMs, ranges = [], ...next } = decision
      const added =
        enqueueMs === undefined
          ? undefined
          : {
              ...toSlotJob(this.#context.world, target, stored, enqueueMs),
              replaces: unfinished?.id,
            }
      const missed =
        ranges.length > 0 ? { source: toSlotSource(target, stored), ranges } : undefined
      steps.push({ ...next, location, previousSlotMs: slotMs, job: added, missed })
    }
    return steps
  }

  /** Reports only the first failure and the first skip of a batch, so that an outage cannot flood the log. */
  #report({ owner, job: { name, workflow } }: SlotTarget, steps: readonly ScheduleStep[]): void {
    const { onTelemetry } = this.#context
    const service = this.#context.work.name
    const subject = { type: 'job', service, job: name, traceId: undefined } as const
    for (const { id, runId, replaces } of steps.flatMap(({ job }) => job ?? [])) {
      if (replaces !== undefined) onTelemetry({ ...subject, id: replaces, change: 'canceled' })
      if (workflow === undefined || runId === undefined)
        onTelemetry({ ...subject, id, change: 'enqueued' })
      else
        onTelemetry({
          type: 'workflow',
          service,
          workflow,
          id: runId,
          change: 'started',
          step: undefined,
          detail: undefined,
          traceId: undefined,
        })
    }
    const [problem] = steps.flatMap(({ error }) => error ?? [])
    if (problem !== undefined) this.#loop.report(jobValues.invalidValue(problem))
    const skipped = steps.find((each) => (each.job ?? each).slotMs !== each.previousSlotMs)
    if (skipped === undefined) return
    const isKept = skipped.missedJob !== undefined
    if (isKept) {
      if (this.#nowMs - (this.#loggedMs.get(owner.name) ?? -Infinity) < MISSED_LOG_MS) return
      this.#loggedMs.set(owner.name, this.#nowMs)
    }
    const from = formatTimestamp(skipped.previousSlotMs)
    const resumesAt = formatTimestamp((skipped.job ?? skipped).slotMs)
    onTelemetry({
      type: 'schedule.skipped',
      service,
      schedule: owner.schedule?.name ?? name,
      from,
      resumesAt,
      isKept,
    })
  }
}

function decide({ owner, canReplace }: SlotTarget, stored: StoredSchedule): Decision {
  try {
    const timing = parseTiming(stored)
    const unfinished = stored.unfinished && {
      ...stored.unfinished,
      isRetrying: canReplace && stored.unfinished.isRetrying,
    }
    const slots = new JoinedSlots(owner.name, stored)
    const policy = owner.schedule ?? timing
    const { gap, ...decision } = decideSlot(slots, { ...stored, unfinished }, policy)
    if (gap === undefined) return decision
    const ranges = slots.toRanges(gap.fromMs, gap.beforeMs)
    const { cron, timeZone, lastSlotMs } = stored
    if (unfinished === null || decision.enqueueMs === undefined || lastSlotMs === null)
      return { ...decision, ranges }
    const replaced = { cron, timeZone, fromMs: lastSlotMs, untilMs: lastSlotMs }
    return { ...decision, ranges: joinRanges(owner.name, [replaced], ranges) }
  } catch (error) {
    return { slotMs: stored.slotMs, nextMs: stored.nowMs + RETRY_MS, error: describeError(error) }
  }
}
