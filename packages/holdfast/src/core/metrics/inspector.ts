/**
 * Takes snapshots of a running service. It queries the database only when it is asked.
 *
 * Invariants:
 *   N1. A snapshot never fails, and never waits longer than the timeout of one measurement.
 *   N2. At most one measurement runs at a time. Its result is reused for at least one second, and
 *       for longer if it was slow, so that frequent scrapes cannot overload the database.
 */
import type { PoolUsage } from '../db/connection.ts'
import { edgeOperations } from '../../calls/model/edge.ts'
import type { Objective } from '../../services/model/objective.ts'
import type { Service } from '../../services/model/service.ts'
import type { System } from '../../services/model/system.ts'
import type { BreakerCounts } from '../../calls/client/breaker-registry.ts'
import type { Server } from '../../services/server/server.ts'
import type { TelemetryEvent, TelemetryListener } from '../telemetry/events.ts'
import type { World } from '../base/world/world.ts'
import type { ReplicaRouter } from '../../services/context/replicas.ts'
import { judgeEvent, objectivesCountedBy } from './objective-events.ts'
import type { DatabaseSnapshot, ServiceSnapshot } from './snapshot.ts'

/** The service that an inspector describes. */
export interface InspectorOptions {
  readonly service: Service
  readonly system: System
  readonly world: World
  readonly poolUsage: () => PoolUsage | undefined
}

type MeasureDatabase = (timeoutMs: number) => Promise<DatabaseSnapshot>

/** Well below the default scrape timeout of Prometheus, which is 10 seconds. */
const TIMEOUT_MS = 2_000

/** A result is reused for `factor` times as long as it took, within these limits. */
const REUSE = { factor: 20, msMin: 1_000, msMax: 10_000 }

/** Keeps the state that only telemetry events reveal, and combines it with measurements. */
export class Inspector {
  readonly #options: InspectorOptions
  readonly #measureDatabase: MeasureDatabase
  readonly #replicas: ReplicaRouter | undefined
  readonly #counts: readonly { readonly objective: Objective; good: number; bad: number }[]
  readonly #heldLeases = new Set<string>()
  /** Only the first shard's inspector sees the lifecycle events, so the host also sets this. */
  phase: ServiceSnapshot['phase'] = 'starting'
  #measurement: Promise<DatabaseSnapshot | undefined> | undefined
  #reuseUntilMs = -Infinity

  constructor(
    options: InspectorOptions,
    measureDatabase: MeasureDatabase,
    replicas?: ReplicaRouter,
  ) {
    this.#replicas = replicas
    this.#options = options
    this.#measureDatabase = measureDatabase
    const objectives = objectivesCountedBy(options.system, options.service.name)
    this.#counts = objectives.map((objective) => ({ objective, good: 0, bad: 0 }))
  }

  /** Returns a listener that records each event of the service and passes it on to `next`. */
  tap(next: TelemetryListener): TelemetryListener {
    return (event) => {
      this.#record(event)
      // The result is returned so that the host notices if an async listener rejects.
      return next(event)
    }
  }

  #record(event: TelemetryEvent): void {
    if (event.type === 'lifecycle') this.phase = event.phase
    if (event.type === 'lease') {
      if (event.change === 'acquired') this.#heldLeases.add(event.name)
      else this.#heldLeases.delete(event.name)
    }
    for (const counts of this.#counts) {
      const verdict = judgeEvent(counts.objective, event)
      if (verdict !== undefined) counts[verdict] += 1
    }
  }

  /** Returns the current state of the service. */
  async inspect(server: Pick<Server, 'calls' | 'inFlight'>): Promise<ServiceSnapshot> {
    // This is read first, so that it does not include the measurement's own connection.
    const pool = this.#options.poolUsage()
    const [database, replicas] =
      this.phase === 'ready' ? await Promise.all([this.#measure(), this.#replicas?.inspect()]) : []
    return {
      service: this.#options.service.name,
      phase: this.phase,
      inFlight: server.inFlight(),
      breakers: this.#listBreakers(server.calls.breakers()),
      ...(pool === undefined ? {} : { pool }),
      ...(replicas === undefined ? {} : { replicas }),
      heldLeases: [...this.#heldLeases],
      objectives: this.#counts.map(({ objective: { name }, good, bad }) => ({ name, good, bad })),
      ...(database === undefined ? {} : { database }),
    }
  }

  /** A breaker is created by its first call, and counts as closed before that. */
  #listBreakers(used: readonly BreakerCounts[]): readonly BreakerCounts[] {
    const { name, uses } = this.#options.service
    const edges = uses
      .flatMap(edgeOperations)
      .filter(({ policy }) => policy.breaker !== undefined)
      .map(({ target, operation }) => `${name}>${target}.${operation.name}`)
    return [...new Set(edges)].map((edge) => {
      const found = used.filter((each) => each.edge === edge)
      const sum = (state: 'closed' | 'open' | 'halfOpen'): number =>
        found.reduce((total, each) => total + each[state], 0)
      const closed = found.length === 0 ? 1 : sum('closed')
      return { edge, closed, open: sum('open'), halfOpen: sum('halfOpen') }
    })
  }

  async #measure(): Promise<DatabaseSnapshot | undefined> {
    const { world } = this.#options
    const startedMs = world.clock.monotonicMs()
    if (startedMs < this.#reuseUntilMs) return this.#measurement
    this.#reuseUntilMs = Infinity
    // The snapshot reports a failure by having no `database`. The readiness check gives the cause.
    this.#measurement = this.#measureDatabase(TIMEOUT_MS).catch(() => undefined)
    const result = await this.#measurement
    const nowMs = world.clock.monotonicMs()
    const reuseMs = Math.max(REUSE.msMin, REUSE.factor * (nowMs - startedMs))
    this.#reuseUntilMs = nowMs + Math.min(REUSE.msMax, reuseMs)
    return result
  }
}
