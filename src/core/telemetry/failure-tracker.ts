/**
 * Recognizes the events that report a failure which this process has already logged. Each layer that a
 * failure passes reports it, because metrics and tests need all of those events.
 */
import { isHoldfastError } from '../base/errors/error.ts'
import { currentContext } from './context.ts'
import type { TelemetryEvent } from './events.ts'

/** Takes each warning and error. `error` is a final one, which has waited for the line of its job or workflow. */
export type FailureTracker = (event: TelemetryEvent) => { isDuplicate?: boolean; error?: unknown }

/** Creates the tracker of one process. An earlier failure in a trace never hides the application's own error. */
export function createFailureTracker(): FailureTracker {
  const logged = new Map<string, unknown>()
  return (event) => {
    const traceId = 'traceId' in event ? event.traceId : currentContext()?.trace.traceId
    if (traceId === undefined) return {}
    const take = (source?: string): boolean => logged.delete(`${traceId} ${source}`)
    const add = (source: string, value?: unknown): void =>
      remember(logged, `${traceId} ${source}`, value)
    if (event.type === 'event.delivery_failed')
      return { isDuplicate: take(event.edge.split('>')[1]) && event.retryInMs !== undefined }
    if (event.type === 'job' || event.type === 'workflow') {
      const isRetry = event.change === 'retrying' || event.change === 'step-failed'
      if (take(event.service) && isRetry) return { isDuplicate: true }
      const error = logged.get(`${traceId} final`)
      return take('final') ? { error } : {}
    }
    let isDuplicate: boolean
    if (event.type === 'request.completed') isDuplicate = take(event.service)
    else if (event.type === 'call.completed') {
      isDuplicate = take(event.edge.split(/[>.]/)[1])
      add(event.edge)
    } else if (event.type === 'error') {
      // The server wraps the error of a failed call in one of its own.
      const { error, isFinal = false } = event
      const errors = isHoldfastError(error) ? [error, error.cause] : []
      isDuplicate = isFinal || errors.some((each) => isHoldfastError(each) && take(each.edge))
      if (isFinal) add('final', error)
    } else return {}
    add(event.service)
    return { isDuplicate }
  }
}

/** Sets an entry of a map that keeps only the newest 1,000. */
export function remember<T>(map: Map<string, T>, key: string, value: T): void {
  const [oldest = key] = map.keys()
  if (map.size >= 1_000) map.delete(oldest)
  map.set(key, value)
}
