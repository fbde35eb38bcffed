/**
 * Waits for the background work of an interactive run, and moves its clocks forward.
 *
 * Unlike a scenario's run (`idle-time.ts`), this one has no faults, so every lease holder is alive and
 * time can be skipped as soon as nothing is due.
 *
 * Invariants:
 *   skips-never-pass-background-work: A skip never passes a delayed event, a retry, a timer of a workflow or a job, or
 *     an application's timeout, unless that only polls (`patch/timers.ts`).
 *     It passes the slot of a schedule only as `slot-budget.ts` allows.
 */
import {
  jobOperation,
  PARKED_WORK,
  SETTLE_MS_DEFAULT,
  type serviceContextOf,
  type SettleResult,
  type System,
  type TelemetryEvent,
} from 'holdfast/internal'
import type { Cluster } from '../../cluster/cluster.ts'
import { findUnfinishedWork } from '../../checks/invariants/liveness.ts'
import { RunningJobs } from '../../features/jobs/running-jobs.ts'
import type { SimulatedNetwork } from '../../network/network.ts'
import type { Process } from '../../kernel/process.ts'
import { DurableTimers } from '../recovery/durable-timers.ts'
import { carryAllHeartbeats } from '../recovery/heartbeats.ts'
import { findElectionUs } from '../recovery/idle-time.ts'
import type { Scheduler } from '../../kernel/scheduler.ts'
import { SlotBudget } from './slot-budget.ts'

/** The parts of the run that are observed. */
export interface BackgroundContext {
  readonly system: System
  readonly scheduler: Scheduler
  readonly cluster: Cluster
  readonly network: SimulatedNetwork
  readonly sleep: (us: number) => Promise<void>
  /** True if a handler has failed, which ends every wait. */
  readonly hasFailed: () => boolean
  /** True while one of the application's own connections waits for a response. */
  readonly isApplicationBusy: () => boolean
  /** The context of each running service. */
  readonly contexts: ReadonlyMap<string, ReturnType<typeof serviceContextOf>>
}

/** Makes a wait include running jobs, and the retries up to a time. */
interface Settling {
  readonly retriesUntilUs: number
}

const SECOND_US = 1_000_000

/** The interval between checks. It is not a divisor of any worker's polling interval. */
const POLL_US = 23_000

/** Work that has been unfinished for this long is taken to be waiting for a retry. */
const BUSY_US_MAX = 12 * SECOND_US

/** A skip ends this long before the next timer, so that overdue polls finish first. */
const LEAD_US = 2 * SECOND_US

/** An `advance` of at most this length skips nothing. */
const UNSKIPPED_US_MAX = 60 * SECOND_US

/** The events, jobs, workflows, projections and schedules of one run. */
export class BackgroundWork {
  readonly #context: BackgroundContext
  readonly #timers: DurableTimers
  readonly #jobs: RunningJobs
  /** What each job or workflow that has failed will retry, by the name of its timer. */
  readonly #retrying = new Map<string, string>()

  constructor(context: BackgroundContext) {
    this.#context = context
    this.#jobs = new RunningJobs(context.scheduler)
    this.#timers = new DurableTimers(context.cluster.servers, [], context.system, this.#jobs)
  }

  onTelemetry(event: TelemetryEvent): void {
    this.#jobs.onTelemetry(event)
    if (event.type !== 'workflow' && event.type !== 'job') return
    const name = `${event.type} ${event.type === 'job' ? event.job : event.workflow} ${event.id}`
    if (event.change === 'step-failed') this.#retrying.set(name, `a step (${event.detail})`)
    else if (event.change === 'retrying') this.#retrying.set(name, `its function (${event.detail})`)
    // An open circuit breaker delays the next attempt of a step that is still failing.
    else if (!/-(?:started|delayed)$/.test(event.change)) this.#retrying.delete(name)
  }

  /** Waits until nothing is running, due or about to be retried. See `TestSystem.settle`. */
  async settle(timeoutMs: number | undefined): Promise<SettleResult> {
    const { scheduler, hasFailed } = this.#context
    const withinUs = (timeoutMs ?? SETTLE_MS_DEFAULT) * 1_000
    // Without a timeout, a later retry fails the test, and the error says why the work has failed.
    const retriesUntilUs = timeoutMs === undefined ? Infinity : scheduler.nowUs + withinUs
    const busy = await this.#waitUntilIdle(withinUs, { retriesUntilUs })
    if (hasFailed()) return { remaining: 'due' }
    if (busy.length === 0) return { remaining: this.#hasUnfinished() ? 'waiting' : 'none' }
    if (timeoutMs !== undefined) return { remaining: 'due' }
    throw new Error(
      `the system did not settle within ${SETTLE_MS_DEFAULT / 1_000} s: ${busy.join('; ')}. If the test expects this, use \`advance\` instead`,
    )
  }

  /** Moves time forward, and then waits for the work that has become due. */
  async advance(us: number): Promise<void> {
    const { scheduler, cluster, sleep, hasFailed } = this.#context
    const targetUs = scheduler.nowUs + us
    const slots = new SlotBudget(targetUs)
    while (scheduler.nowUs < targetUs && !hasFailed()) {
      await this.#waitUntilIdle(Math.min(BUSY_US_MAX, targetUs - scheduler.nowUs))
      const canSkip = us > UNSKIPPED_US_MAX && this.#isQuiet
      const toUs = canSkip ? this.#findSkipEnd(targetUs, slots) : 0
      if (toUs > scheduler.nowUs) {
        carryAllHeartbeats(cluster.servers.values(), toUs - scheduler.nowUs)
        this.#timers.carryJobLeases(toUs - scheduler.nowUs)
        scheduler.skipTo(toUs)
      }
      await sleep(Math.min(LEAD_US + POLL_US, targetUs - scheduler.nowUs))
    }
    await this.#waitUntilIdle(BUSY_US_MAX)
  }

  /** A parked item can be without a timer, but a worker's `settle` counts it. */
  #hasUnfinished(): boolean {
    const servers = [...this.#context.cluster.servers.values()]
    const hasParked = PARKED_WORK.some(({ table, query }) =>
      servers.some((server) => server.hasTable(table) && server.peekCommitted(query).length > 0),
    )
    return this.#timers.list().some(({ isRecurring }) => !isRecurring) || hasParked
  }

  /** Returns the work that is unfinished when the wait ends. */
  async #waitUntilIdle(withinUs: number, settling?: Settling): Promise<readonly string[]> {
    const { scheduler, sleep, hasFailed } = this.#context
    const untilUs = scheduler.nowUs + withinUs
    let busy: readonly string[] = ['a transaction is open']
    while (!hasFailed()) {
      busy = this.#describeBusy(settling) ?? busy
      if (busy.length === 0 || scheduler.nowUs >= untilUs) return busy
      await sleep(POLL_US)
    }
    return []
  }

  /** Returns `undefined` while a transaction is open, because the tables cannot be read then. */
  #describeBusy(settling: Settling | undefined): readonly string[] | undefined {
    const { cluster, network, scheduler, isApplicationBusy } = this.#context
    // A service learns of its commit, and reports its effects, only when the response arrives.
    const hasConnection = ({ alive }: Process): boolean =>
      alive !== undefined &&
      [...cluster.servers.values()].some((each) => each.countConnections(alive) > 0)
    if (cluster.services.some(hasConnection) || isApplicationBusy()) return undefined
    const work = findUnfinishedWork(cluster, network.describeInFlight(), [])
    if (work === undefined) return undefined
    const isSettling = settling !== undefined
    const timers = this.#timers.list().flatMap(({ name, account, atUs, isClaimed, isAwaited }) => {
      if (isSettling && isClaimed) return `${name} is running`
      if (this.#isPaused(name, account)) return []
      if (isSettling && this.#retrying.has(name) && atUs < settling.retriesUntilUs)
        return `${name} is retrying ${this.#retrying.get(name)}`
      return atUs <= scheduler.nowUs || (isSettling && isAwaited) ? `${name} is unfinished` : []
    })
    return [...work.pending, ...timers]
  }

  /** True if a timer belongs to a job or a workflow that is paused, for all accounts or for its own. */
  #isPaused(timer: string, account: string | undefined): boolean {
    return [...this.#context.contexts.values()].some(({ service, operatorOverrides, world }) => {
      const targets = service.jobs
        .filter(({ name, workflow }) =>
          timer.startsWith(workflow ? `${name.replace(':', ' ')} ` : `job ${name} `),
        )
        .map((job) => jobOperation(service.name, job))
      const overrides = operatorOverrides?.find(world.clock.monotonicMs(), targets, account) ?? []
      return overrides.some(({ stored }) => stored.limits.pause === true)
    })
  }

  /** True if no request is in flight and no transaction is open. */
  get #isQuiet(): boolean {
    const { cluster, network } = this.#context
    const isIdle = findUnfinishedWork(cluster, [], []) !== undefined
    return isIdle && network.describeInFlight().length === 0
  }

  /** Returns the time up to which nothing happens. */
  #findSkipEnd(targetUs: number, slots: SlotBudget): number {
    const { scheduler, cluster } = this.#context
    const stored = this.#timers.list().filter((timer) => slots.isOnTime(timer))
    const inMemory = scheduler.listEvents().filter(({ event }) => event.recurs === undefined)
    // Leaders lose their terms in a skip, and must be back when `advance` returns.
    const endUs = targetUs - findElectionUs(cluster.servers.values(), scheduler.nowUs)
    const nextUs = [...stored, ...inMemory]
      .filter(({ atUs }) => atUs > scheduler.nowUs - BUSY_US_MAX)
      .reduce((earliest, { atUs }) => Math.min(earliest, atUs), endUs)
    return nextUs - LEAD_US
  }
}
