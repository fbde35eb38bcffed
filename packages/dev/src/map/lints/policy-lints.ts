/**
 * Lints for edge policies: settings that conflict with each other or with those of adjacent edges.
 *
 * Mistakes that the compiler, `edge()` or the policy implementations already prevent need no lint.
 * They are listed in docs/services/reference/findings.md.
 *
 * Based on the startup checks of .NET's standard resilience handler (the breaker window covers at
 * least two attempts, and hedges start within the deadline), and on DAGOR for consistent priority
 * along a call path.
 */
import { BREAKER_WINDOW_MS, formatDuration } from 'holdfast/internal'
import { firstAttemptTimeoutMs } from '../edge-policy.ts'
import type { Finding } from './finding.ts'
import type { CallEdge, HandlerNode } from '../graph.ts'
import type { WorkMs } from '../analysis/latency.ts'
import type { CallMetrics, SystemMetrics } from '../metrics.ts'

/** Returns the findings about the policies of individual edges. */
export function lintPolicies({ graph, calls }: SystemMetrics, workMs: WorkMs): readonly Finding[] {
  return [
    ...calls.flatMap((each) => [
      ...lintBreakerWindow(each),
      ...lintHedgeDelay(each),
      ...lintAttemptTimeout(each, workMs),
    ]),
    ...lintCriticalityInversions(graph.handlers, graph.calls),
  ]
}

/**
 * A circuit breaker cannot count enough failures if one timeout takes more than half of its window.
 */
function lintBreakerWindow({ edge }: CallMetrics): Finding[] {
  const timeoutMs = firstAttemptTimeoutMs(edge.policy)
  if (edge.resolved.breaker === undefined || 2 * timeoutMs <= BREAKER_WINDOW_MS) return []
  return [
    {
      code: 'breaker-window-too-short',
      severity: 'note',
      location: edge.name,
      path: [],
      message: `an attempt can take ${formatDuration(timeoutMs)}, but the circuit breaker window is only ${formatDuration(BREAKER_WINDOW_MS)}, so the breaker is slow to detect an unresponsive callee`,
      fix: 'Lower the deadline to less than half of the window, or set `breaker: false`.',
    },
  ]
}

/** A hedge counts as an attempt, and must start while the first attempt is still in flight. */
function lintHedgeDelay({ edge }: CallMetrics): Finding[] {
  const { hedge, attemptsMax } = edge.resolved
  const finding = {
    code: 'hedge-too-late',
    severity: 'warning',
    location: edge.name,
    path: [],
  } as const
  if (hedge !== undefined && attemptsMax === 1) {
    const message =
      'the hedge is never sent, because it counts as an attempt and only one attempt is allowed'
    return [{ ...finding, message, fix: 'Set `retry: { maxAttempts: 2 }`, or remove `hedge`.' }]
  }
  const [delayMs, timeoutMs] = [hedge?.delayMs, firstAttemptTimeoutMs(edge.policy)]
  if (delayMs === undefined || delayMs < timeoutMs) return []
  const message = `the hedge is never sent, because it would start after ${formatDuration(delayMs)} and the first attempt times out after ${formatDuration(timeoutMs)}`
  const fix = 'Shorten the `hedge` delay, or set `hedge: true` to derive it from measured latency.'
  return [{ ...finding, message, fix }]
}

/**
 * If the callee is known to take longer than the first attempt's timeout, every call is retried.
 */
function lintAttemptTimeout({ edge }: CallMetrics, workMs: WorkMs): Finding[] {
  const callee = `${edge.target}.${edge.operation}`
  const calleeMs = workMs(callee)
  if (calleeMs === undefined || calleeMs < firstAttemptTimeoutMs(edge.policy)) return []
  return [
    {
      code: 'attempt-too-short',
      severity: 'warning',
      location: edge.name,
      path: [],
      message: `${callee} takes ${formatDuration(calleeMs)}, but the first attempt times out after ${formatDuration(firstAttemptTimeoutMs(edge.policy))}`,
      fix: 'Raise the deadline or `firstAttemptTimeout`, so that the retry does not start while the callee is still working.',
    },
  ]
}

const LEVELS = ['sheddable', 'sheddable-plus', 'critical', 'critical-plus'] as const
/** The criticality of a request that does not specify one. */
const LEVEL_DEFAULT = LEVELS.indexOf('critical')

/**
 * Finds handlers that depend on a call with a lower criticality than their own, without a fallback.
 */
function lintCriticalityInversions(
  handlers: readonly HandlerNode[],
  calls: readonly CallEdge[],
): Finding[] {
  const incoming = Map.groupBy(calls, ({ target, operation }) => `${target}.${operation}`)
  return handlers.flatMap((handler) => {
    const incomingLevels = (incoming.get(handler.name) ?? []).map(levelOf)
    const isEntryPoint = incomingLevels.length === 0 || handler.route !== undefined
    const level = Math.max(...incomingLevels, ...(isEntryPoint ? [LEVEL_DEFAULT] : []))
    return handler.calls
      .filter(({ edge }) => levelOf(edge) < level && !edge.policy.hasFallback)
      .map(({ edge }): Finding => ({
        code: 'criticality-inversion',
        severity: 'warning',
        location: edge.name,
        path: [handler.name, `${edge.target}.${edge.operation}`],
        message: `${handler.name} is called as '${LEVELS[level] ?? ''}' but depends on a '${LEVELS[levelOf(edge)] ?? ''}' call, so it fails when that call is shed under overload`,
        fix: 'Raise the criticality of the edge, or give it a `fallback`.',
      }))
  })
}

function levelOf({ resolved }: CallEdge): number {
  const { criticality } = resolved.edge
  return criticality === undefined ? LEVEL_DEFAULT : LEVELS.indexOf(criticality)
}
