/**
 * Writes log lines with the application's logger. Libraries disagree about the order of a message and its fields, so
 * each is recognized by its methods.
 */
import { HoldfastError } from '../../base/errors/error.ts'
import type { LogListener, LogRecord } from '../log.ts'
import { toLineFields } from './stdout-log.ts'

/**
 * A logger of pino, winston or NestJS, or `console`. One with `info` is called with `(message, fields)`, or with
 * `(fields, message)` if it also has `fatal`, as pino's does. One with only `log` receives `{ message, ...fields }`.
 */
export interface ApplicationLogger {
  debug?(first: unknown, second?: unknown): unknown
  info?(first: unknown, second?: unknown): unknown
  log?(first: unknown, second?: unknown): unknown
  warn(first: unknown, second?: unknown): unknown
  error(first: unknown, second?: unknown): unknown
}

/** Returns a function that writes one line. @throws HF_CONFIG_INVALID (effect none) */
export function createApplicationLog(logger: ApplicationLogger): LogListener {
  const has = (method: string): boolean => typeof Reflect.get(Object(logger), method) === 'function'
  if (!has('error') || !has('warn') || !(has('info') || has('log')))
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: '`logger` must have the methods `error`, `warn`, and `info` or `log`',
      fix: 'Pass a logger of pino, winston or NestJS, or `console`.',
    })
  return (record) => {
    const { level, message } = record
    const fields = toFields(record)
    if (!has('info')) return logger[level === 'info' ? 'log' : level]?.({ message, ...fields })
    return has('fatal') ? logger[level]?.(fields, message) : logger[level]?.(message, fields)
  }
}

/** The logger has its own `message`, and often a `service` by which the lines are routed. */
const RENAMED = new Map([
  ['service', 'holdfast_service'],
  ['message', 'fields.message'],
])

function toFields(record: LogRecord): object {
  return Object.fromEntries(
    Object.entries(toLineFields(record, undefined))
      .filter(([name, value]) => name !== 'time' && value !== undefined)
      .map(([name, value]) => [RENAMED.get(name) ?? name, value]),
  )
}
