/**
 * Finds objectives that the dependencies of their handler cannot support.
 *
 * A handler succeeds only if every callee without a fallback does. A callee that declares an
 * availability objective is taken at its word. For any other, the map's assumptions apply to its
 * service and its database, and to its own callees. The handler's own service and database count
 * only if their availability is configured, because the objective is a statement about them.
 */
import { formatDuration, formatPercent, type Objective, type System } from 'holdfast/internal'
import type { Graph } from '../graph.ts'
import type { Finding } from './finding.ts'

/** The assumptions of the map that objectives are checked against. */
export interface ObjectiveAssumptions {
  readonly availability: Readonly<Record<string, number>>
  readonly availabilityDefault: number
  readonly workMs: (handler: string) => number | undefined
}

interface Context extends ObjectiveAssumptions {
  readonly graph: Graph
  readonly objectives: readonly Objective[]
}

/** Allows for the rounding error of a product. */
const TOLERANCE = 1e-12

/** Returns a finding for each reason why an objective is out of reach. */
export function lintObjectives(
  system: System,
  graph: Graph,
  assumptions: ObjectiveAssumptions,
): readonly Finding[] {
  const objectives = system.services.flatMap((service) => service.objectives)
  const context = { ...assumptions, graph, objectives }
  return objectives.flatMap((objective) => {
    const handler =
      objective.kind === 'lag' ? `${objective.service}<${objective.event}` : objective.operation
    return [
      ...checkAvailability(context, objective, handler),
      ...checkDuration(context, objective, handler),
    ].map(({ message, fix }): Finding => {
      const where = { location: objective.name, path: [handler] }
      return { code: 'objective-unsupported', severity: 'warning', ...where, message, fix }
    })
  })
}

type Problem = Pick<Finding, 'message' | 'fix'>

function checkAvailability(context: Context, objective: Objective, handler: string): Problem[] {
  const needs = [...findNeeds(context, objective.service, handler)]
  const supported = needs.reduce((product, [, availability]) => product * availability, 1)
  if (objective.target <= supported + TOLERANCE) return []
  const weakest = needs
    .toSorted(([, a], [, b]) => a - b)
    .slice(0, 4)
    .map(([name, availability]) => `${name} at ${formatPercent(availability)}`)
  return [
    {
      message: `the target is ${formatPercent(objective.target)}, but its dependencies support only ${formatPercent(supported)} (${weakest.join(', ')}${needs.length > 4 ? ', …' : ''})`,
      fix: 'Lower the target, add a `fallback`, replace a call with an event, or state better numbers with objectives on the callees or with `--availability`.',
    },
  ]
}

/** Returns the availability of each thing that a handler needs. A shared one appears once. */
function findNeeds(context: Context, owner: string, root: string): ReadonlyMap<string, number> {
  const { graph, objectives, availability, availabilityDefault } = context
  const needs = new Map<string, number>()
  // Iterating over a set includes the entries that are added on the way, and ends despite cycles.
  const reached = new Set([root])
  for (const name of reached) {
    const promised = objectives.find((one) => one.kind === 'availability' && one.operation === name)
    if (name !== root && promised !== undefined) {
      needs.set(name, promised.target)
      continue
    }
    const service = graph.handlers.find((each) => each.name === name)?.service
    const store = graph.services.find((each) => each.name === service)?.store
    for (const part of [service, store].filter((each) => each !== undefined)) {
      const assumed = availability[part] ?? (service === owner ? undefined : availabilityDefault)
      if (assumed !== undefined) needs.set(part, assumed)
    }
    for (const callee of requiredCallees(graph, name)) reached.add(callee)
  }
  return needs
}

function requiredCallees({ handlers }: Graph, handler: string): readonly string[] {
  return (handlers.find(({ name }) => name === handler)?.calls ?? [])
    .filter(({ edge }) => !edge.policy.hasFallback)
    .map(({ edge }) => `${edge.target}.${edge.operation}`)
}

function checkDuration(context: Context, objective: Objective, handler: string): Problem[] {
  if (objective.kind === 'availability') return []
  const callees = requiredCallees(context.graph, handler)
  const promises = context.objectives.filter((each) => each.kind === 'latency')
  const slowest = [
    ...[handler, ...callees].map((name) => ({ name, ms: context.workMs(name) ?? 0 })),
    ...promises
      .filter(({ operation }) => callees.includes(operation))
      .map(({ operation, withinMs }) => ({ name: operation, ms: withinMs })),
  ].reduce((a, b) => (b.ms > a.ms ? b : a))
  if (slowest.ms <= objective.withinMs) return []
  return [
    {
      message: `the limit is ${formatDuration(objective.withinMs)}, but ${slowest.name} may take ${formatDuration(slowest.ms)}`,
      fix: 'Raise `within`, make that handler faster, or call it with a shorter deadline and a `fallback`.',
    },
  ]
}
