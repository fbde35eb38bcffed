/**
 * Passes errors to the application's `onError`, which usually sends them to an error tracker.
 */
import type { Code } from '../../base/errors/code.ts'
import { isHoldfastError } from '../../base/errors/error.ts'
import { nodeClock } from '../../base/world/node.ts'
import { createLogFilter } from '../event-log.ts'
import { createLogger, type LogSink } from '../logger.ts'
import type { ErrorEvent, FailedWork } from '../events.ts'

/** Says where an error has occurred. It has the fields of `FailedWork` for a job, schedule, run or event. */
export interface ErrorContext extends Partial<FailedWork> {
  readonly service: string
  /** The name in logs and spans, such as `orders.place` for a request, or `relay` for a loop of Holdfast. */
  readonly operation: string
  /** HF_HANDLER_FAILED for an error of the application, and HF_FAIL_REQUESTED for the value of `fail`. */
  readonly code: Code | undefined
  readonly traceId: string | undefined
}

/** Receives an error as it was thrown, without redaction. Holdfast does not wait for its result. */
export type ErrorListener = (error: unknown, context: ErrorContext) => unknown

const WARNING_INTERVAL_MS = 60_000

/** Returns a function that calls `onError` and never throws. A failure of `onError` is logged once per minute. */
export function createErrorHook(
  onError: ErrorListener,
  logs: LogSink,
): (event: ErrorEvent) => void {
  const filter = createLogFilter(nodeClock)
  let nextWarningMs = -Infinity
  const call = async ({
    service,
    operation,
    code,
    traceId,
    error,
    work,
  }: ErrorEvent): Promise<void> => {
    try {
      await onError(unwrap(error), { service, operation, code, traceId, ...work })
    } catch (cause) {
      if (nodeClock.monotonicMs() < nextWarningMs) return
      nextWarningMs = nodeClock.monotonicMs() + WARNING_INTERVAL_MS
      const log = createLogger({ work: { name: service }, world: { clock: nodeClock }, logs })
      log.warn('`onError` failed, so an error may not have been reported', { error: cause })
    }
  }
  return (event) => {
    // A loop that polls during an outage would use up the quota of an error tracker.
    if (event.work !== undefined || filter(event).suppressed >= 0) void call(event)
  }
}

/** Returns the application's own error if Holdfast has wrapped it. */
function unwrap(error: unknown): unknown {
  if (!isHoldfastError(error)) return error
  const isWrapper = error.code === 'HF_HANDLER_FAILED' || error.code === 'HF_PROJECTION_FAILED'
  return isWrapper && error.edge === undefined ? (error.cause ?? error) : error
}
