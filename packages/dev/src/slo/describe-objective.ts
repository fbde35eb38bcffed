/**
 * States an objective in words, for alerts and dashboards.
 */
import type { Objective } from 'holdfast/internal'
import { formatPeriod } from './promql.ts'

/** Returns a phrase such as `99.9% of orders.place requests succeed over 30d`. */
export function describeObjective(objective: Objective): string {
  const target = `${Number((objective.target * 100).toPrecision(10))}%`
  const window = `over ${formatPeriod(objective.windowMs)}`
  if (objective.kind === 'availability')
    return `${target} of ${objective.operation} requests succeed ${window}`
  const within = `within ${formatPeriod(objective.withinMs)} ${window}`
  return objective.kind === 'latency'
    ? `${target} of ${objective.operation} requests succeed ${within}`
    : `${target} of ${objective.event} events are handled by ${objective.service} ${within}`
}
