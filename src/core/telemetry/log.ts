/**
 * Log lines as plain JSON. A record is already redacted when a listener receives it.
 */

/** The severity of a log line, from lowest to highest. */
export type LogLevel = 'debug' | 'info' | 'warn' | 'error'

/** One line that a handler or the framework logged. */
export interface LogRecord {
  /** Wall-clock time in ms since the Unix epoch. */
  readonly timeMs: number
  readonly level: LogLevel
  readonly message: string
  readonly service: string
  /** Such as `orders.place` or `inventory<orders.placed`. Unset outside of an operation. */
  readonly operation?: string | undefined
  /** The calling or emitting service, `public`, or this service for work that it started. */
  readonly caller?: string | undefined
  readonly traceId?: string | undefined
  readonly spanId?: string | undefined
  /** The type of the telemetry event that the line reports. Unset if a handler wrote it. */
  readonly eventType?: string
  /** The other fields of the line, as JSON values of bounded size. */
  readonly fields: Readonly<Record<string, unknown>>
}

/** Receives each log line synchronously. It must not block. Errors are ignored. */
export type LogListener = (record: LogRecord) => void
