/**
 * Logs the framework's telemetry events: errors, failed requests, dead letters and lifecycle.
 *
 * An outage produces an event per request, and writing all of them would add to the overload. Each
 * kind of line is therefore limited per second, and the next line says how many were left out.
 */
import { isOverrideText } from '../policy/index.ts'
import type { Clock } from '../base/world/index.ts'
import { currentContext } from './context.ts'
import type { JobChange, WorkflowChange, TelemetryEvent, TelemetryListener } from './events.ts'
import type { LogLevel, LogRecord } from './log.ts'
import { acceptsLevel, describeContext, type LogSink, writeRecord } from './logger.ts'
import { redactFields } from './redact.ts'

/** The limit for each combination of service, message and level. `debug` has none. */
const LINES_PER_SECOND_MAX = 100

interface Window {
  readonly untilMs: number
  count: number
}

/** Returns a listener that logs each event and then passes it to `next`. */
export function withEventLog(
  next: TelemetryListener,
  sink: LogSink,
  clock: Clock,
): TelemetryListener {
  const windows = new Map<string, Window>()
  /** Returns the number of lines that were left out before this one, or -1 to leave it out. */
  const admit = (key: string): number => {
    const nowMs = clock.monotonicMs()
    const window = windows.get(key)
    if (window !== undefined && nowMs < window.untilMs) {
      window.count += 1
      return window.count > LINES_PER_SECOND_MAX ? -1 : 0
    }
    windows.set(key, { untilMs: nowMs + 1_000, count: 1 })
    return Math.max(0, (window?.count ?? 0) - LINES_PER_SECOND_MAX)
  }
  return (event) => {
    const level = levelOf(event)
    if (acceptsLevel(sink, level)) {
      const message = messageOf(event)
      const suppressed = level === 'debug' ? 0 : admit(`${event.service} ${level} ${message}`)
      if (suppressed >= 0)
        writeRecord(sink, () =>
          toRecord(event, { timeMs: clock.wallMs(), level, message }, suppressed),
        )
    }
    return next(event)
  }
}

/** Returns the log record of an event, regardless of its level and of the limit per second. */
export function toEventRecord(event: TelemetryEvent, timeMs: number): LogRecord {
  return toRecord(event, { timeMs, level: levelOf(event), message: messageOf(event) }, 0)
}

const WORKFLOW_LEVELS: Partial<Record<WorkflowChange, LogLevel>> = {
  stuck: 'error',
  'step-failed': 'warn',
  'event-dropped': 'warn',
  'event-unmatched': 'info',
  compensating: 'info',
  compensated: 'info',
}

const JOB_LEVELS: Partial<Record<JobChange, LogLevel>> = {
  parked: 'error',
  failed: 'error',
  retrying: 'warn',
  crashed: 'warn',
  'lease-lost': 'warn',
  canceled: 'info',
}

function levelOf(event: TelemetryEvent): LogLevel {
  if (event.type === 'request.completed') {
    if (event.status >= 500) return 'warn'
    return event.code === undefined ? 'debug' : 'info'
  }
  // The instance has logged the override itself, and its rejections are intended.
  if (event.type === 'call.completed' && isOverrideText(event.code ?? '')) return 'debug'
  if (event.type === 'event.delivery_failed' && isOverrideText(event.error)) return 'debug'
  if (event.type === 'call.completed') return event.code === undefined ? 'debug' : 'warn'
  if (event.type === 'event.delivery_failed')
    return event.retryInMs === undefined ? 'error' : 'warn'
  if (event.type === 'workflow') return WORKFLOW_LEVELS[event.change] ?? 'debug'
  if (event.type === 'job') return JOB_LEVELS[event.change] ?? 'debug'
  return LEVELS[event.type] ?? 'info'
}

const LEVELS: Partial<Record<TelemetryEvent['type'], LogLevel>> = {
  error: 'error',
  'access.denied': 'warn',
  'schedule.skipped': 'warn',
  'query.routed': 'debug',
  'event.emitted': 'debug',
  'event.delivered': 'debug',
  'event.consumed': 'debug',
}

/** Messages contain no variable text, so that they can be searched for and counted. */
function messageOf(event: TelemetryEvent): string {
  if (event.type === 'error') return 'operation failed'
  if (event.type === 'lifecycle') return `service ${event.phase}`
  if (event.type === 'workflow' || event.type === 'job' || event.type === 'lease')
    return `${event.type} ${event.change}`
  if (event.type === 'event.delivery_failed' && event.retryInMs === undefined)
    return 'event dead-lettered'
  if (event.type === 'request.completed' && event.code !== undefined) return 'request failed'
  if (event.type === 'call.completed' && event.code !== undefined) return 'call failed'
  return event.type.replaceAll(/[._]/g, ' ')
}

function toRecord(
  event: TelemetryEvent,
  line: Pick<LogRecord, 'timeMs' | 'level' | 'message'>,
  suppressed: number,
): LogRecord {
  // The ordering key is left out, because it is derived from the payload.
  const all: TelemetryEvent & EventContext = event
  const { type, service, operation, caller, traceId, key: _key, ...fields } = all
  const context = currentContext()
  // Background work can run in the context of an unrelated operation that woke it.
  const isCurrent =
    type === 'event.delivery_failed' ||
    (traceId !== undefined && context?.trace.traceId === traceId)
  return {
    ...line,
    ...describeContext(service, isCurrent ? context : undefined),
    ...(operation === undefined ? undefined : { operation }),
    ...(caller === undefined || isCurrent ? undefined : { caller }),
    ...(traceId === undefined ? undefined : { traceId }),
    eventType: type,
    fields: roundDurations(redactFields(suppressed === 0 ? fields : { ...fields, suppressed })),
  }
}

/** Rounds durations to microseconds, in place. */
function roundDurations(fields: Record<string, unknown>): Record<string, unknown> {
  for (const [name, value] of Object.entries(fields)) {
    if (typeof value === 'number' && name.endsWith('Ms'))
      fields[name] = Math.round(value * 1_000) / 1_000
  }
  return fields
}

interface EventContext {
  readonly operation?: string | undefined
  readonly caller?: string | undefined
  readonly traceId?: string | undefined
  readonly key?: unknown
}
