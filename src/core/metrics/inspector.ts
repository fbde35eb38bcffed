/**
 * Takes snapshots of a running worker. It queries the database only when it is asked.
 *
 * Invariants:
 *   metrics-snapshot-never-fails: A snapshot never fails, and never waits longer than the timeout of one measurement.
 *   measurements-are-reused: At most one measurement runs at a time. Its result is reused for at least one second, and
 *     for longer if it was slow, so that frequent scrapes cannot overload the database.
 */
import type { PoolUsage } from '../db/connection.ts'
import type { TelemetryListener } from '../telemetry/events.ts'
import type { World } from '../base/world/world.ts'
import { OperatorOverrides } from '../runtime/active-overrides.ts'
import type { WorkerSnapshot, WorkSnapshot } from './snapshot.ts'

/** The worker that an inspector describes. */
export interface InspectorOptions {
  readonly name: string
  readonly world: Pick<World, 'clock'>
  readonly overrides: OperatorOverrides
  readonly poolUsage: () => PoolUsage | undefined
  readonly measure: (timeoutMs: number) => Promise<WorkSnapshot>
}

/** Well below the default scrape timeout of Prometheus, which is 10 seconds. */
const TIMEOUT_MS = 2_000

/** A result is reused for `factor` times as long as it took, within these limits. */
const REUSE = { factor: 20, msMin: 1_000, msMax: 10_000 }

/** Keeps the state that only telemetry events reveal, and combines it with measurements. */
export class Inspector {
  readonly #options: InspectorOptions
  readonly #heldLeases = new Set<string>()
  #measurement: Promise<WorkSnapshot | undefined> | undefined
  #reuseUntilMs = -Infinity

  constructor(options: InspectorOptions) {
    this.#options = options
  }

  /** Returns a listener that records each event of the worker and passes it on to `next`. */
  tap(next: TelemetryListener): TelemetryListener {
    return (event) => {
      if (event.type === 'lease' && event.change === 'acquired') this.#heldLeases.add(event.name)
      else if (event.type === 'lease') this.#heldLeases.delete(event.name)
      // The result is returned so that the worker notices if an async listener rejects.
      return next(event)
    }
  }

  /** Returns the current state. Only a worker that is ready measures its database. */
  async inspect(phase: WorkerSnapshot['phase']): Promise<WorkerSnapshot> {
    const { name, world, poolUsage } = this.#options
    // This is read first, so that it does not include the measurement's own connection.
    const pool = poolUsage()
    const database = phase === 'ready' ? await this.#measure() : undefined
    const overrides = this.#options.overrides
      .list(world.clock.monotonicMs())
      .map(({ stored, hasMatched }) => Object.assign({ hasMatched }, stored))
    return {
      service: name,
      phase,
      ...(overrides.length === 0 ? {} : { overrides }),
      ...(pool === undefined ? {} : { pool }),
      heldLeases: [...this.#heldLeases],
      ...(database === undefined ? {} : { database }),
    }
  }

  async #measure(): Promise<WorkSnapshot | undefined> {
    const { world } = this.#options
    const startedMs = world.clock.monotonicMs()
    if (startedMs < this.#reuseUntilMs) return this.#measurement
    this.#reuseUntilMs = Infinity
    // The snapshot reports a failure by having no `database`. The readiness check gives the cause.
    this.#measurement = this.#options.measure(TIMEOUT_MS).catch(() => undefined)
    const result = await this.#measurement
    const nowMs = world.clock.monotonicMs()
    const reuseMs = Math.max(REUSE.msMin, REUSE.factor * (nowMs - startedMs))
    this.#reuseUntilMs = nowMs + Math.min(REUSE.msMax, reuseMs)
    return result
  }
}
