/**
 * Connects the runtime's hooks to the values that the console shows, and logs PostgreSQL's messages.
 */
import {
  currentContext,
  devHooks,
  type Environment,
  findUserLocation,
  type LogListener,
  nodeClock,
} from 'holdfast/internal'
import { TraceValues } from '../../values/index.ts'

/** Starts to record, if `NODE_ENV` is `development` or `test`. */
export function recordValues(environment: Environment, log: LogListener): TraceValues | undefined {
  if (!['development', 'test'].includes(environment['NODE_ENV'] ?? '')) return undefined
  const values = new TraceValues(environment)
  devHooks.onValues = (span, observed) => {
    if (span !== undefined) values.add(span, observed)
  }
  const origins = new WeakMap<object, Error>()
  devHooks.onQuery = (statement) => {
    if (statement.isApplication === true) origins.set(statement, new Error('origin'))
  }
  devHooks.onStatements = (span, statements, result) => {
    const context = currentContext()
    if (span === undefined || context === undefined || statements.length === 0) return
    if (!values.addStatements(span, context.trace.spanId, statements)) return
    result.catch((error: unknown) => {
      const text = values.addError(span, statements, error)
      if (text === undefined) return
      // The error does not say which statement of a round trip has failed.
      const locations = new Set(
        statements.map((each) => findUserLocation(origins.get(each)?.stack)),
      )
      const where = locations.has(undefined) ? '' : ` (${[...locations].join(' or ')})`
      log({
        timeMs: nodeClock.wallMs(),
        // If no code catches the error, the operation reports it.
        level: 'info',
        message: `PostgreSQL ${text}${where}`,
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
