/**
 * Keeps a faulty telemetry listener from changing the outcome of the work that it observes.
 */
import type { TelemetryEvent, TelemetryListener } from './events.ts'

/** Returns a listener that never throws. The first failure is passed to `listener` as an `error` event. */
export function guardListener(
  listener: (event: TelemetryEvent) => unknown,
  service: string,
): TelemetryListener {
  let hasFailed = false
  const report = (error: unknown): void => {
    if (hasFailed) return
    hasFailed = true
    const operation = 'telemetry listener'
    guarded({ type: 'error', service, operation, code: undefined, error, traceId: undefined })
  }
  const guarded: TelemetryListener = (event) => {
    try {
      const result = listener(event)
      if (result instanceof Promise) result.catch(report)
    } catch (error) {
      report(error)
    }
  }
  return guarded
}
