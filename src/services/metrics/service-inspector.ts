/**
 * Adds a service's requests, circuit breakers and objectives to the snapshot of its databases.
 */
import type { Service } from '../model/service.ts'
import type { Objective } from '../model/objective.ts'
import type { System } from '../model/system.ts'
import { judgeEvent, objectivesCountedBy } from './objective-events.ts'
import type { TelemetryListener } from '../../core/telemetry/events.ts'
import type { BreakerCounts } from '../../calls/client/breaker-registry.ts'
import type { ServiceSnapshot } from './snapshot.ts'
import { edgeOperations } from '../../calls/model/edge.ts'

/** Counts the events of a service's objectives. */
export class ServiceInspector {
  readonly #service: Service
  readonly #counts: readonly { readonly objective: Objective; good: number; bad: number }[]

  constructor(system: System, service: Service) {
    this.#service = service
    const objectives = objectivesCountedBy(system, service.name)
    this.#counts = objectives.map((objective) => ({ objective, good: 0, bad: 0 }))
  }

  /** Returns a listener that records each event of the service and passes it on to `next`. */
  tap(next: TelemetryListener): TelemetryListener {
    if (this.#counts.length === 0) return next
    return (event) => {
      for (const counts of this.#counts) {
        const verdict = judgeEvent(counts.objective, event)
        if (verdict !== undefined) counts[verdict] += 1
      }
      return next(event)
    }
  }

  /** Returns the current values. */
  inspect(
    inFlight: number,
    usedBreakers: readonly BreakerCounts[],
  ): Pick<ServiceSnapshot, 'inFlight' | 'breakers' | 'objectives'> {
    return {
      inFlight,
      breakers: this.#listBreakers(usedBreakers),
      objectives: this.#counts.map(({ objective: { name }, good, bad }) => ({ name, good, bad })),
    }
  }

  /** A breaker is created by its first call, and counts as closed before that. */
  #listBreakers(used: readonly BreakerCounts[]): readonly BreakerCounts[] {
    const { name, uses } = this.#service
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
}
