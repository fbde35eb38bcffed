/**
 * Restores the trace of a stored event, so that what is logged about it belongs to that trace.
 */
import { parseTraceparent } from '../../telemetry/trace-context.ts'
import { runInContext } from '../../telemetry/context.ts'

/** Runs `work` in the span that emitted the event, if `traceparent` is valid. */
export function inEventContext(traceparent: string, edge: string, work: () => void): void {
  const trace = parseTraceparent(traceparent)
  if (trace === undefined) work()
  else runInContext({ trace, deadline: undefined, operation: `deliver ${edge}` }, work)
}
