/**
 * The client pipeline: the ordered list of stages that every outgoing call passes through, with the
 * reason for each stage's position.
 *
 * A call ends exactly once, within its deadline, with one of four outcomes, and the pipeline does
 * not reject. Every policy that an edge declares is enforced here, so the list describes the edge's
 * behavior completely.
 *
 * A request passes through the stages from first to last, and its result returns through them in
 * reverse. Stages above `attempts` run once per call, and stages below it run once per attempt.
 * `startCall` sets the trace and the deadline before the first stage, so all stages see the same
 * values.
 *
 * Invariants:
 *   stages-respect-the-deadline: No stage runs after the deadline, and no stage waits longer than the remaining time.
 *   call-attempts-are-identical: All attempts of a call have the same input, idempotency key and call ID.
 *   failed-means-no-effect: The outcome is `failed` only if the callee definitely did not act.
 *
 * The order follows resilience4j, .NET's standard resilience handler and Finagle, which agree on
 * it.
 */
import { ATTEMPT_CONSTANTS } from '../policy/attempts.ts'
import { BREAKER_CONSTANTS } from '../policy/circuit-breaker.ts'
import { OUTLIER_DETECTION_CONSTANTS } from '../policy/outlier-detection.ts'
import { externalRequestStage } from './external/request.ts'
import { responseValidationStage } from './parse-response.ts'
import type { EdgeRuntime, Stage, Pipeline } from './types.ts'
import { attemptDeadlineStage, attemptsStage } from './attempts.ts'
import { attribution, CLIENT_QUIET_MS, CLIENTS_MAX } from './attribution.ts'
import { attemptSpanStage } from './call-spans.ts'
import { cacheStage, STALE_REMAINING_RATIO } from './cache-stage.ts'
import { breakerStage, bulkheadStage, endpointStage, SLOW_CALL_RATIO } from './attempt-stages.ts'
import { BREAKER_KEYS_MAX } from './breaker-registry.ts'
import {
  deadlineStage,
  declaredEdgeStage,
  telemetryStage,
  fallbackStage,
  inputStage,
  DEADLINE_RESERVE_MS_MIN,
  DEADLINE_RESERVE_RATIO,
  idempotencyKeyStage,
} from './call-stages.ts'
import { RESPONSE_BYTES_MAX, headersStage, transportStage } from './send.ts'
import { retryAfterStage } from './retry-after-stage.ts'
import { composePipeline } from './run-pipeline.ts'
import { loweredDeadlineStage, overrideStage } from './override-stage.ts'

/** The stages of an outgoing call, outermost first. */
export const clientStages: readonly Stage[] = [
  {
    name: 'telemetry',
    why: 'Reports the result that the caller saw, including all attempts and the fallback. In a lower position it would count attempts instead of calls.',
    create: telemetryStage,
  },
  {
    name: 'declared',
    why: 'Runs before the fallback, which would otherwise hide that the edge is undeclared and missing from the map.',
    create: declaredEdgeStage,
  },
  {
    name: 'input',
    why: "Runs before anything is sent, and before the fallback, which would otherwise hide the caller's invalid input.",
    create: inputStage,
  },
  {
    name: 'external request',
    why: 'Encodes the input for an external service once for all attempts. Runs before the fallback, which would otherwise hide a value that cannot be encoded.',
    create: externalRequestStage,
  },
  {
    name: 'fallback',
    why: 'Wraps the deadline and all attempts. Otherwise one failed attempt would degrade a call that a retry could complete.',
    create: fallbackStage,
  },
  {
    name: 'deadline',
    why: 'Rejects an expired call before any work is spent on it. Runs inside the fallback so that the fallback also covers this failure.',
    fixed: { reserveRatio: DEADLINE_RESERVE_RATIO, reserveMsMin: DEADLINE_RESERVE_MS_MIN },
    create: deadlineStage,
  },
  {
    name: 'cache',
    why: 'Runs before the stages that count calls, so that a hit is not counted as a success of the callee. Runs inside the fallback so that fallback values are not cached.',
    fixed: { staleRemainingRatio: STALE_REMAINING_RATIO },
    create: cacheStage,
  },
  {
    name: 'key',
    why: 'Runs before the attempts so that they share one idempotency key. With a new key per attempt, a retry could charge a card twice.',
    create: idempotencyKeyStage,
  },
  {
    name: 'attempts',
    why: 'Schedules retries and hedges together so that they do not multiply. The stages below run once per attempt, and each attempt has its own timeout, span and connection.',
    fixed: ATTEMPT_CONSTANTS,
    create: attemptsStage,
  },
  {
    name: 'attempt span',
    why: 'Runs first in each attempt so that a trace also shows the attempts that the breaker or the bulkhead rejected.',
    create: attemptSpanStage,
  },
  {
    name: 'overrides',
    why: "Runs per attempt so that retries count against an operator's limit. Runs before the breaker, which its rejections must not open.",
    create: overrideStage,
  },
  {
    name: 'retry-after',
    why: 'Runs per attempt so that retries and hedges also honor Retry-After. Runs before the breaker and the bulkhead so that a waiting call holds no half-open permit or slot.',
    create: retryAfterStage,
  },
  {
    name: 'breaker',
    why: 'Runs per attempt so that it counts every failed attempt. Runs before the bulkhead, whose rejections must not open the circuit.',
    fixed: { slowCallRatio: SLOW_CALL_RATIO, ...BREAKER_CONSTANTS, keysMax: BREAKER_KEYS_MAX },
    create: breakerStage,
  },
  {
    name: 'bulkhead',
    why: 'Runs per attempt so that no slot is held during backoff. Runs before endpoint selection so that no endpoint is selected for a rejected attempt.',
    create: bulkheadStage,
  },
  {
    name: 'endpoint',
    why: 'Runs after the bulkhead so that each attempt selects its endpoint as late as possible and avoids endpoints that the call has already tried.',
    fixed: OUTLIER_DETECTION_CONSTANTS,
    create: endpointStage,
  },
  {
    name: 'attribution',
    why: 'Runs inside the breaker and endpoint stages, which must not count a failure that one client caused with its input or its deadline.',
    fixed: { clientQuietMs: CLIENT_QUIET_MS, clientsMax: CLIENTS_MAX },
    create: attribution,
  },
  {
    name: 'lowered deadline',
    why: "Runs inside the breaker and endpoint stages, which must not count a timeout that an operator's override caused.",
    create: loweredDeadlineStage,
  },
  {
    name: 'attempt deadline',
    why: "Sends the attempt's deadline so that the callee stops before the caller does. With the deadline of the whole call, it would keep working on an abandoned attempt.",
    create: attemptDeadlineStage,
  },
  {
    name: 'headers',
    why: 'Runs late because the headers contain the number, span and remaining time of this attempt.',
    create: headersStage,
  },
  {
    name: 'transport',
    why: 'Runs after all policies. The simulator replaces only the transport, so it exercises every policy.',
    fixed: { responseBytesMax: RESPONSE_BYTES_MAX },
    create: transportStage,
  },
  {
    name: 'response validation',
    why: 'Runs per attempt so that a 200 with an invalid body is a failed attempt and no outer stage sees it as a success.',
    create: responseValidationStage,
  },
]

/** Composes the stages of one operation into a pipeline that is reused for every call. */
export function compileClientPipeline(runtime: EdgeRuntime): Pipeline {
  return composePipeline(clientStages, runtime)
}
