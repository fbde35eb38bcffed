/**
 * Telemetry events, W3C trace context, and the context of the request that is being handled.
 */
export {
  type BindToContext,
  captureContext,
  currentContext,
  currentPrincipal,
  runInContext,
  runWithPrincipal,
  type PublicClient,
  type OperationContext,
} from './context.ts'
export type { SagaChange, TelemetryEvent, TelemetryListener } from './events.ts'
export { guardListener } from './guard-listener.ts'
export { addFrameworkFolder, isFrameworkFrame, findUserLocation } from './source-location.ts'
export {
  childTrace,
  childTraceparent,
  formatTraceparent,
  type TraceBaggage,
  readTraceBaggage,
  newTrace,
  parseTraceparent,
  type Trace,
} from './trace-context.ts'
export type { LogLevel, LogListener, LogRecord } from './log.ts'
export type { FinishedSpan, SpanAttributes, SpanKind, SpanLink, SpanListener } from './span.ts'
