/**
 * The background worker that polls `hf.schedule`, claims the slots that are due and runs them.
 *
 * Every instance runs one, and there is no leader. It sends one read per second until it is idle,
 * however many schedules the service has. It ignores rows that its release does not declare. Schedules
 * run concurrently, limited only by their share of the connections (`db/connection-share.ts`).
 */
import type { ServiceContext } from '../../execution/context/index.ts'
import { BackgroundLoop, type BackgroundWorker } from '../../execution/background/index.ts'
import { HoldfastError, unreachable } from '../../base/errors/index.ts'
import { scheduleOperation, slotsOf } from '../../model/index.ts'
import { reportError } from '../../telemetry/index.ts'
import type { CallFactory } from '../../rpc/index.ts'
import { formatTimestamp } from '../../base/world/index.ts'
import { runAttempt } from './attempt.ts'
import {
  changeSchedule,
  insertSchedule,
  readNowMs,
  readSchedules,
  selectNextStep,
  type Stored,
} from './store.ts'
import {
  chooseStep,
  countCrashes,
  type DeclaredSchedule,
  initialState,
  replaceExpression,
  type ScheduleState,
  startAttempt,
  type Step,
  wasParked,
} from './transitions.ts'

const POLL_INTERVAL_MS = 1_000

/**
 * Schedules with this many crashes in a row run one at a time, so that the next crash counts only
 * against its cause. A single crash usually has another cause.
 */
const CRASHES_SUSPECT = 2

/** At shutdown, runs have this long to finish, and then this long again to roll back. */
const SHUTDOWN_GRACE_MS = 3_000

/** Creates the scheduler of a service, or returns `undefined` if it declares no schedules. */
export function createScheduler(
  serviceContext: ServiceContext,
  calls: CallFactory,
): BackgroundWorker | undefined {
  if (serviceContext.service.schedules.length === 0) return undefined
  return new Scheduler(serviceContext, calls)
}

class Scheduler implements BackgroundWorker {
  readonly #serviceContext: ServiceContext
  readonly #calls: CallFactory
  readonly #declared: ReadonlyMap<string, DeclaredSchedule>
  /** The running schedules by name, with their crashes. */
  readonly #running = new Map<string, number>()
  readonly #loop: BackgroundLoop

  constructor(serviceContext: ServiceContext, calls: CallFactory) {
    this.#serviceContext = serviceContext
    this.#calls = calls
    this.#loop = new BackgroundLoop(serviceContext, {
      name: 'scheduler',
      step: () => this.#poll(),
      idle: { dueAt: (bind) => selectNextStep([...this.#declared.values()], bind) },
      graceMs: SHUTDOWN_GRACE_MS,
      abandonMs: 2 * SHUTDOWN_GRACE_MS,
    })
    this.#declared = new Map(
      serviceContext.service.schedules.map((each) => [
        each.name,
        { ...each, slots: slotsOf(each) },
      ]),
    )
  }

  start(): void {
    this.#loop.start()
  }

  stop(): Promise<void> {
    return this.#loop.stop()
  }

  /** Takes the steps that are due, and returns the time until the next poll. */
  async #poll(): Promise<number> {
    const { database } = this.#serviceContext
    const all = await readSchedules(database)
    const missing = new Map(this.#declared)
    let delayMs = POLL_INTERVAL_MS
    for (const stored of all) {
      const declared = this.#declared.get(stored.state.name)
      if (declared === undefined) continue
      missing.delete(declared.name)
      if (this.#chooseStep(declared, stored) !== 'none') await this.#takeStep(declared)
      const dueInMs = stored.state.nextMs - stored.nowMs
      if (dueInMs > 0) delayMs = Math.min(delayMs, dueInMs)
    }
    for (const declared of missing.values())
      await insertSchedule(database, initialState(declared, await readNowMs(database)))
    return delayMs
  }

  #chooseStep(declared: DeclaredSchedule, { state, nowMs }: Stored): Step {
    if (this.#loop.isStopping) return 'none'
    const isExclusive = this.#serviceContext.database.exclusive
    const step = chooseStep(declared, state, { nowMs, isExclusive })
    const isSuspectRunning = Math.max(...this.#running.values()) >= CRASHES_SUSPECT
    const isBusy =
      this.#running.has(declared.name) ||
      (isSuspectRunning && countCrashes(state) >= CRASHES_SUSPECT)
    if (step !== 'attempt' || !isBusy) return step
    return state.challengedMs === null ? 'none' : 'confirm'
  }

  async #takeStep(declared: DeclaredSchedule): Promise<void> {
    const { database, world } = this.#serviceContext
    const claim = Buffer.from(world.random.bytes(16)).toString('hex')
    const changed = await changeSchedule(database, declared.name, (stored) =>
      this.#applyStep(declared, stored, claim),
    )
    if (changed === undefined) return
    const { previous, state } = changed
    const isReplaced = previous.cron !== state.cron || previous.timeZone !== state.timeZone
    if (!isReplaced && state.slotMs !== previous.slotMs) this.#reportSkipped(previous, state)
    if (wasParked(previous, state)) this.#reportParked(state)
    if (state.claim === claim) this.#startRun(declared, state)
  }

  /** Chooses the step again, now that the row is locked, and returns the new state. */
  #applyStep(declared: DeclaredSchedule, stored: Stored, claim: string): ScheduleState | undefined {
    const { state, nowMs } = stored
    const step = this.#chooseStep(declared, stored)
    switch (step) {
      case 'attempt':
        return startAttempt(declared, state, { nowMs, claim })
      case 'challenge':
        return { ...state, challengedMs: nowMs }
      case 'confirm':
        return { ...state, challengedMs: null }
      case 'replace':
        return replaceExpression(declared, state, nowMs)
      case 'none':
        return undefined
      default:
        return unreachable(step)
    }
  }

  #startRun(declared: DeclaredSchedule, state: ScheduleState): void {
    const run = runAttempt({
      serviceContext: this.#serviceContext,
      calls: this.#calls,
      declared,
      state,
      shutdown: this.#loop.signal,
    })
    this.#running.set(declared.name, state.crashes)
    this.#loop.spawn(run.finally(() => this.#running.delete(declared.name)))
  }

  #reportParked({ name, lastError }: ScheduleState): void {
    const error = new HoldfastError('HF_HANDLER_FAILED', {
      detail: `schedule '${name}' is ${lastError}`,
      fix: `Correct the handler, and then run \`holdfast schedules run ${name}\`.`,
    })
    const { service } = this.#serviceContext
    reportError(this.#serviceContext, scheduleOperation(service.name, name), error)
  }

  #reportSkipped(previous: ScheduleState, state: ScheduleState): void {
    const { service, onTelemetry } = this.#serviceContext
    onTelemetry({
      type: 'schedule.skipped',
      service: service.name,
      schedule: state.name,
      from: formatTimestamp(previous.slotMs),
      resumesAt: formatTimestamp(state.slotMs),
    })
  }
}
