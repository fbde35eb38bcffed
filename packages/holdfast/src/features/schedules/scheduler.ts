/**
 * The background worker that polls `hf.schedule`, claims the slots that are due and runs them.
 *
 * Every instance runs one, and there is no leader. It sends one read per second until it is idle,
 * however many schedules the service has. It ignores rows that its release does not declare.
 */
import type { ServiceContext } from '../../execution/context/index.ts'
import { BackgroundLoop, type BackgroundWorker } from '../../execution/background/index.ts'
import { unreachable } from '../../base/errors/index.ts'
import { slotsOf } from '../../model/index.ts'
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
  type DeclaredSchedule,
  initialState,
  replaceExpression,
  type ScheduleState,
  startAttempt,
  type Step,
} from './transitions.ts'

const POLL_INTERVAL_MS = 1_000

/** Each run holds a connection, and schedules that share a slot must not use up the pool. */
const CONCURRENT_RUNS_MAX = 4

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
  readonly #running = new Set<string>()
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
    const isBusy = this.#running.has(declared.name) || this.#running.size >= CONCURRENT_RUNS_MAX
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
    this.#running.add(declared.name)
    this.#loop.spawn(run.finally(() => this.#running.delete(declared.name)))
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
