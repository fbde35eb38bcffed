/**
 * Drift lints, which compare a system's observed behavior with its declarations.
 *
 * They report edges that were used but not declared, and declared limits that were exceeded. An
 * exceeded limit means that either the declaration is not the one that ran, or the code that
 * enforces it has a bug. If two edges have the same name, observations are compared with the more
 * permissive one.
 */
import { formatDuration, plural } from 'holdfast/internal'
import { firstAttemptTimeoutMs } from '../edge-policy.ts'
import type { Finding } from './finding.ts'
import { type CallEdge, type EventEdge, type Graph, mergeEdgesByName } from '../graph.ts'
import { findUndeclaredEdges } from '../observed/undeclared-edges.ts'
import { wasUsed, type Observation, type ObservedCalls } from '../observed/aggregate.ts'
import type { SystemMetrics } from '../metrics.ts'

/**
 * Timers can fire late and histograms round up, so a deadline counts as exceeded only beyond this
 * tolerance.
 */
const TOLERANCE_MS = 50
const TOLERANCE_RATIO = 1.02

/** Returns the findings from comparing an observation with the declarations. */
export function lintDrift({ graph }: SystemMetrics, observed: Observation): readonly Finding[] {
  const edges = [...mergeEdgesByName(graph.calls).values()]
  return [
    ...lintUndeclaredEdges(graph, observed),
    ...edges.flatMap((each) => {
      const found = observed.calls.get(each.name)
      return found === undefined
        ? []
        : [...lintExceededLimits(each, found), ...lintFirstAttemptTimeout(each, found)]
    }),
    ...lintDeadLetters(observed),
    // A compensation that was not needed is no sign of an obsolete edge.
    ...lintUnusedEdges(
      [...edges.filter((each) => !each.isCompensation), ...graph.events],
      observed,
    ),
  ]
}

function lintUndeclaredEdges(graph: Graph, observation: Observation): Finding[] {
  return findUndeclaredEdges(graph, observation).map(({ name, count }) => ({
    code: 'undeclared-edge',
    severity: 'error',
    location: name,
    path: [],
    message: `${name} was used${count > 0 ? ` ${plural(count, 'time')}` : ''} but is not declared`,
    fix: 'Add the edge to `uses`, or add the service to the system, so that it appears on the map and has limits.',
  }))
}

function lintExceededLimits({ name, policy }: CallEdge, observed: ObservedCalls): Finding[] {
  const { deadlineMs, attemptsMax } = policy
  const isLate = observed.p99Ms > deadlineMs * TOLERANCE_RATIO + TOLERANCE_MS
  const messages = [
    ...(isLate
      ? [
          `p99 latency was ${formatDuration(observed.p99Ms)}, but the deadline is ${formatDuration(deadlineMs)}`,
        ]
      : []),
    ...(observed.attemptsMax > attemptsMax
      ? [`a call made ${observed.attemptsMax} attempts, but the limit is ${attemptsMax}`]
      : []),
  ]
  return messages.map((message) => ({
    code: 'limit-exceeded',
    severity: 'error',
    location: name,
    path: [],
    message,
    fix: 'Check that the running code was built from this declaration. If it was, report a bug in Holdfast.',
  }))
}

function lintFirstAttemptTimeout(
  { name, policy }: CallEdge,
  { count, p50Ms }: ObservedCalls,
): Finding[] {
  const firstMs = firstAttemptTimeoutMs(policy)
  if (firstMs === policy.deadlineMs || count < 20 || p50Ms <= firstMs) return []
  return [
    {
      code: 'first-attempt-too-short',
      severity: 'warning',
      location: name,
      path: [],
      message: `median latency was ${formatDuration(p50Ms)}, but the first attempt times out after ${formatDuration(firstMs)}`,
      fix: 'Raise the deadline or `firstAttemptTimeout`. Most calls are currently sent twice.',
    },
  ]
}

function lintDeadLetters({ events }: Observation): Finding[] {
  return [...events]
    .filter(([, observed]) => observed.dead > 0)
    .map(([name, observed]) => ({
      code: 'dead-letters',
      severity: 'warning',
      location: name,
      path: [],
      message: `${plural(observed.dead, 'event')} could not be delivered and ${observed.dead === 1 ? 'was' : 'were'} dead-lettered`,
      fix: 'Run `holdfast dead-letters list`. Later events with the same ordering key are blocked.',
    }))
}

function lintUnusedEdges(
  edges: readonly (CallEdge | EventEdge)[],
  observation: Observation,
): Finding[] {
  return edges
    .filter(({ name }) => !wasUsed(observation, name))
    .map(({ name }) => ({
      code: 'unused-edge',
      severity: 'note',
      location: name,
      path: [],
      message: `${name} is declared but was not used during the observation`,
      fix: 'Observe the system for longer, or remove the edge if it is no longer needed.',
    }))
}
