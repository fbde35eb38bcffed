/**
 * Decides which telemetry events are good or bad for an objective.
 *
 * Invariants:
 *   shed-requests-are-bad: A business error is good. A shed or failed request is bad, also for latency, so that failing
 *     fast does not improve an objective.
 *   caller-faults-are-neutral: A request that is rejected through its caller's fault is neither, so that a caller can
 *     neither use up an error budget nor hide an outage.
 */
import type { Objective } from '../model/objective.ts'
import type { System } from '../model/system.ts'
import type { TelemetryEvent } from '../../core/telemetry/events.ts'
import { classifyRequest, serviceTimeMs } from '../../core/metrics/request-outcome.ts'
import type { JudgedObjective } from '../../core/worker/admin/tally.ts'

/** Lists the objectives for which `service` has events: its own, and those of its subscribers. */
export function objectivesCountedBy(system: System, service: string): readonly Objective[] {
  return system.services
    .flatMap(({ objectives }) => objectives)
    .filter(
      (each) => each.service === service || (each.kind === 'lag' && each.producer === service),
    )
}

/** Returns whether an event is good or bad, or `undefined` if the objective does not count it. */
export function judgeEvent(
  objective: Objective,
  event: TelemetryEvent,
): 'good' | 'bad' | undefined {
  if (objective.kind === 'lag') {
    if (event.type !== 'event.delivered') return undefined
    if (event.edge !== objective.edge || event.event !== objective.event) return undefined
    return event.lagMs <= objective.withinMs ? 'good' : 'bad'
  }
  if (event.type !== 'request.completed' || event.operation !== objective.operation)
    return undefined
  const outcome = classifyRequest(event)
  if (outcome === 'invalid' || outcome === 'throttled') return undefined
  if (outcome === 'shed' || outcome === 'failed') return 'bad'
  return objective.kind === 'latency' && serviceTimeMs(event) > objective.withinMs ? 'bad' : 'good'
}

/** Returns the objectives in the form in which the admin port counts them. */
export function judgeObjectives(objectives: readonly Objective[]): readonly JudgedObjective[] {
  return objectives.map((each) => ({ name: each.name, judge: (event) => judgeEvent(each, event) }))
}
