/**
 * Tracks the attempts of jobs, so that the time for which they sleep can be skipped. A database shows
 * only that a job has a lease, and neither whether its holder is alive nor what it waits for.
 *
 * Invariants:
 *   attempt-wakes-at-earliest-timer: An attempt is next due at the earliest timer that it has set, which includes its
 *     `timeout`.
 *   skips-extend-only-live-leases: A skip extends only the leases of live attempts. The others expire on time.
 */
import { JOB_SIMULATOR_SQL, type TelemetryEvent } from 'holdfast/internal'
import type { DatabaseServer } from '../../database/server.ts'
import type { Scheduler } from '../../kernel/scheduler.ts'

/** The attempts of one run. */
export class RunningJobs {
  readonly #scheduler: Scheduler
  /** The latest attempt of each job, by the job's ID. */
  readonly #attempts = new Map<string, { readonly service: string; readonly traceId: string }>()

  constructor(scheduler: Scheduler) {
    this.#scheduler = scheduler
  }

  onTelemetry(event: TelemetryEvent): void {
    if (event.type !== 'job' || event.change === 'committed' || event.change === 'checkpointed')
      return
    const { service, id, change, traceId } = event
    if (change === 'started' && traceId !== undefined) this.#attempts.set(id, { service, traceId })
    else if (this.#attempts.get(id)?.traceId === traceId) this.#attempts.delete(id)
  }

  /** Returns when each live attempt is next due, by the job's ID. A crash removes its timers. */
  listDueTimes(): ReadonlyMap<string, number> {
    const times = new Map<string, number>()
    if (this.#attempts.size === 0) return times
    const { nowUs } = this.#scheduler
    const timers = Map.groupBy(this.#scheduler.listEvents(), ({ event }) => event.traceId)
    for (const [id, { traceId }] of this.#attempts)
      for (const { atUs, event } of timers.get(traceId) ?? []) {
        // A paused process renews no lease, so that time must not be skipped.
        const isPaused = (event.actor?.pausedUntilUs ?? 0) > nowUs
        times.set(id, Math.min(times.get(id) ?? Infinity, isPaused ? nowUs : atUs))
      }
    return times
  }

  /** Call it before a skip, while no transaction is open. */
  extendLeases(
    findDatabases: (service: string) => readonly DatabaseServer[],
    skippedUs: number,
  ): void {
    const live = this.listDueTimes()
    for (const [id, { service }] of this.#attempts)
      for (const server of live.has(id) ? findDatabases(service) : [])
        server.write(JOB_SIMULATOR_SQL.extendLease, [id, skippedUs])
  }
}
