/**
 * Drift lints, which compare a system's observed behavior with its declarations.
 *
 * They report edges that were used but not declared, and declared limits that were exceeded. An
 * exceeded limit means that either the declaration is not the one that ran, or the code that
 * enforces it has a bug. If two edges have the same name, observations are compared with the more
 * permissive one.
 */
import { FIRST_ATTEMPT_RATIO, formatDuration, plural } from 'holdfast/internal'
import type { Finding } from './finding.ts'
import { type CallEdge, type EventEdge, type Graph, loosestByName } from '../graph.ts'
import { findUndeclaredEdges } from '../observed/undeclared-edges.ts'
import { wasUsed, type Observation, type ObservedCalls } from '../observed/aggregate.ts'
import type { Numbers } from '../metrics.ts'

/**
 * Timers can fire late and histograms round up, so a deadline counts as exceeded only beyond this
 * tolerance.
 */
const SLACK_MS = 50
const SLACK_SHARE = 1.02

/** Returns the findings from comparing an observation with the declarations. */
export function contradictions({ graph }: Numbers, seen: Observation): readonly Finding[] {
  const arrows = [...loosestByName(graph.calls).values()]
  return [
    ...ghosts(graph, seen),
    ...arrows.flatMap((each) => {
      const found = seen.calls.get(each.name)
      return found === undefined ? [] : [...broken(each, found), ...tooShort(each, found)]
    }),
    ...dead(seen),
    ...unseen([...arrows, ...graph.events], seen),
  ]
}

function ghosts(graph: Graph, observation: Observation): Finding[] {
  return findUndeclaredEdges(graph, observation).map(({ name, count }) => ({
    code: 'undeclared-edge',
    severity: 'error',
    location: name,
    path: [],
    message: `${name} was used${count > 0 ? ` ${plural(count, 'time')}` : ''} but is not declared`,
    fix: 'Add the edge to `uses`, or add the service to the system, so that it appears on the map and has limits.',
  }))
}

function broken({ name, policy }: CallEdge, seen: ObservedCalls): Finding[] {
  const { deadlineMs, attemptsMax } = policy
  const isLate = seen.p99Ms > deadlineMs * SLACK_SHARE + SLACK_MS
  const facts = [
    ...(isLate
      ? [`p99 latency was ${formatDuration(seen.p99Ms)}, but the deadline is ${formatDuration(deadlineMs)}`]
      : []),
    ...(seen.attemptsMax > attemptsMax
      ? [`a call made ${seen.attemptsMax} attempts, but the limit is ${attemptsMax}`]
      : []),
  ]
  return facts.map((says) => ({
    code: 'limit-exceeded',
    severity: 'error',
    location: name,
    path: [],
    message: says,
    fix: 'Check that the running code was built from this declaration. If it was, report a bug in Holdfast.',
  }))
}

function tooShort({ name, policy }: CallEdge, { count, p50Ms }: ObservedCalls): Finding[] {
  const { deadlineMs, attemptsMax } = policy
  const firstMs = deadlineMs * FIRST_ATTEMPT_RATIO
  if (attemptsMax === 1 || count < 20 || p50Ms <= firstMs) return []
  return [
    {
      code: 'first-attempt-too-short',
      severity: 'warning',
      location: name,
      path: [],
      message: `median latency was ${formatDuration(p50Ms)}, but the first attempt times out after ${formatDuration(firstMs)}`,
      fix: 'Raise the deadline. Most calls are currently sent twice.',
    },
  ]
}

function dead({ events }: Observation): Finding[] {
  return [...events]
    .filter(([, seen]) => seen.dead > 0)
    .map(([name, seen]) => ({
      code: 'dead-letters',
      severity: 'warning',
      location: name,
      path: [],
      message: `${plural(seen.dead, 'event')} could not be delivered and ${seen.dead === 1 ? 'was' : 'were'} dead-lettered`,
      fix: 'Run `holdfast dead-letters list`. Later events with the same ordering key are blocked.',
    }))
}

function unseen(arrows: readonly (CallEdge | EventEdge)[], observation: Observation): Finding[] {
  return arrows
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
