/**
 * Checks that a stopped service has released all permits, requests, connections, ports and timers.
 *
 * A leak can take weeks to cause a failure, while a run lasts about a minute. A service that has
 * drained has no reason to hold anything, however, so any nonzero count at the end of the run is a
 * leak.
 *
 * Invariants:
 *   crashed-processes-cannot-leak: Only live processes are checked. A crashed process does not need to release
 *     anything.
 *   leak-check-follows-recovery: The check runs after the recovery phase, so no work is in flight that would have
 *     finished by itself.
 *   program-timers-are-not-leaks: Timers set by the program's own code are ignored, because an unused
 *     `AbortSignal.timeout` is harmless. Messages in transit to the process are also ignored.
 */
import type { RunningService } from '../../cluster/cluster.ts'
import type { DatabaseServer } from '../../database/server.ts'
import type { SimulatedNetwork } from '../../network/network.ts'
import { PROGRAM_TIMER } from '../../kernel/process.ts'
import type { Scheduler } from '../../kernel/scheduler.ts'
import type { MonitorViolation } from '../../kernel/monitor.ts'

/** The components that count the resources held by a process. */
export interface ResourceCounters {
  readonly scheduler: Scheduler
  readonly network: SimulatedNetwork
  readonly servers: ReadonlyMap<string, DatabaseServer>
}

const CHECK_NAME = 'a stopped service releases all its resources'

/** Stops services and reports the resources that they still hold. */
export class ShutdownCheck {
  readonly #running: readonly RunningService[]
  readonly #counters: ResourceCounters
  readonly #stopped = new Set<RunningService>()

  constructor(running: readonly RunningService[], counters: ResourceCounters) {
    this.#running = running
    this.#counters = counters
    for (const each of running) this.#stop(each)
  }

  /** True once all services have stopped. */
  get isDone(): boolean {
    return this.#stopped.size === this.#running.length
  }

  /** The violation for the first service that leaked a resource, if any. */
  get violation(): MonitorViolation | undefined {
    return this.#running.map((each) => this.#findViolation(each)).find((each) => each !== undefined)
  }

  #stop(running: RunningService): void {
    const { incarnation } = running
    const onStopped = (): void => void this.#stopped.add(running)
    const onError = (error: unknown): void => incarnation.onUncaughtError(error)
    const run = (): void => void running.stop().then(onStopped, onError)
    this.#counters.scheduler.at({ afterUs: 0, actor: incarnation, label: 'stop', run })
  }

  #findViolation(running: RunningService): MonitorViolation | undefined {
    const { name, process } = running.incarnation
    const { permits } = running.stats()
    const leaking = permits.find(({ taken }) => taken > 0)
    const edge = leaking === undefined ? process.service : `${process.service}>${leaking.target}`
    const leaks = [
      ...this.#describeLeaks(running),
      ...(this.#stopped.has(running) ? [] : ['its shutdown never finished']),
    ]
    if (leaks.length === 0) return undefined
    return { edge, check: CHECK_NAME, detail: `${name} was stopped, but ${leaks.join('; ')}` }
  }

  #describeLeaks(running: RunningService): readonly string[] {
    const { incarnation } = running
    const { scheduler, network, servers } = this.#counters
    const { inFlight, permits } = running.stats()
    const timers = scheduler.listPending(incarnation).filter(isFrameworkTimer)
    const connections = [...servers.values()].map((server) => server.countConnections(incarnation))
    return [
      ...permits
        .filter(({ taken }) => taken > 0)
        .map(({ target, taken }) => `calls to ${target} still hold ${taken} of its permits`),
      ...describeCount(inFlight, 'requests are still in flight'),
      ...describeCount(
        connections.reduce((sum, each) => sum + each, 0),
        'database connections are open',
      ),
      ...describeCount(
        timers.length,
        `timers are still pending (${[...new Set(timers)].join(', ')})`,
      ),
      ...network.describeResources(incarnation),
    ]
  }
}

/** The label of a message in transit ends with an ordinal, as in `reply orders#12`. */
function isFrameworkTimer(label: string): boolean {
  return label !== PROGRAM_TIMER && !/#\d+$/.test(label)
}

function describeCount(count: number, what: string): readonly string[] {
  return count === 0 ? [] : [`${count} ${what}`]
}
