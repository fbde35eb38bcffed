/**
 * Connects the runtime's hooks to the values that the console shows, and logs PostgreSQL's messages.
 */
import {
  currentContext,
  devHooks,
  type Environment,
  type LogListener,
  nodeClock,
} from 'holdfast/internal'
import { TraceValues } from '../../values/index.ts'

/** Starts to record, unless `NODE_ENV` is `production`. */
export function recordValues(environment: Environment, log: LogListener): TraceValues | undefined {
  if (environment['NODE_ENV'] === 'production') return undefined
  const values = new TraceValues(environment)
  devHooks.onValues = (span, observed) => {
    if (span !== undefined) values.add(span, observed)
  }
  devHooks.onStatements = (span, statements, result) => {
    const context = currentContext()
    if (span === undefined || context === undefined || statements.length === 0) return
    if (!values.addStatements(span, context.trace.spanId, statements)) return
    result.catch((error: unknown) => {
      const text = values.addError(span, statements, error)
      if (text === undefined) return
      log({
        timeMs: nodeClock.wallMs(),
        level: 'warn',
        message: `PostgreSQL ${text}`,
        // The name of an operation starts with that of its service.
        service: /^[\w-]*/.exec(context.operation)?.[0] ?? '',
        operation: context.operation,
        traceId: span.traceId,
        fields: {},
      })
    })
  }
  return values
}
