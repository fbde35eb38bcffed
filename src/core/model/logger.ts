/**
 * The type of the `log` that every handler receives.
 */

/** Writes one line. The fields can also come first, as in pino. It never throws. */
export interface LogMethod {
  (message: string, fields?: object): void
  (fields: object, message?: string): void
}

/**
 * Writes structured log lines, each with the trace, span, service, operation and caller.
 *
 * Fields whose names indicate a secret or a payload are redacted, and a line has at most 200 values
 * of 2,000 characters. A line is written at once, even if the transaction later rolls back or runs
 * again. See docs/library/observability.md.
 *
 * @example
 * log.info('order placed', { orderId, cents })
 */
export interface Logger {
  readonly debug: LogMethod
  readonly info: LogMethod
  readonly warn: LogMethod
  readonly error: LogMethod
}
