/**
 * Logs the framework's telemetry events: errors, failed requests, dead letters and lifecycle.
 *
 * An outage produces an event per request, and writing all of them would add to the overload. Each
 * kind of line is therefore limited per second, and the next line says how many were left out. A failure
 * that repeats in a polling loop is logged once per minute, and the outer layers of a failure only as `info`.
 */
import { isError } from '../base/errors/is-error.ts'
import { isOverrideText } from '../base/errors/code.ts'
import type { Clock } from '../base/world/world.ts'
import { currentContext } from './context.ts'
import type { JobChange, WorkflowChange, TelemetryEvent, TelemetryListener } from './events.ts'
import { createFailureTracker, type FailureTracker, remember } from './failure-tracker.ts'
import type { LogLevel, LogRecord } from './log.ts'
import { acceptsLevel, describeContext, type LogSink, writeRecord } from './logger.ts'
import { redactFields } from './redact.ts'
import { WORKER } from '../model/worker-name.ts'

/** The limit for each combination of service, message and level. `debug` has none. */
const LINES_PER_SECOND_MAX = 100

interface Window {
  readonly untilMs: number
  count: number
}

/** How an event is logged. `suppressed` counts the lines that were left out before it, or is -1 to leave it out. */
export type LogVerdict = ReturnType<FailureTracker> & { level: LogLevel; suppressed: number }

/** Returns a listener that logs each event and then passes it to `next`. */
export function withEventLog(
  next: TelemetryListener,
  sink: LogSink,
  clock: Clock,
): TelemetryListener {
  const filter = createLogFilter(clock)
  return (event) => {
    const verdict = acceptsLevel(sink, levelOf(event)) && filter(event)
    if (verdict && verdict.suppressed >= 0 && acceptsLevel(sink, verdict.level))
      writeRecord(sink, () => toEventRecord(event, clock.wallMs(), verdict))
    return next(event)
  }
}

/** Returns a function that decides how each event of one process is logged. */
export function createLogFilter(clock: Clock): (event: TelemetryEvent) => LogVerdict {
  const track = createFailureTracker()
  const windows = new Map<string, Window>()
  const admit = (key: string, linesMax: number, periodMs: number): number => {
    const nowMs = clock.monotonicMs()
    const window = windows.get(key)
    if (window !== undefined && nowMs < window.untilMs) {
      window.count += 1
      return window.count > linesMax ? -1 : 0
    }
    remember(windows, key, { untilMs: nowMs + periodMs, count: 1 })
    return Math.max(0, (window?.count ?? 0) - linesMax)
  }
  return (event) => {
    const usual = levelOf(event)
    const failure = usual === 'warn' || usual === 'error' ? track(event) : {}
    const level = failure.isDuplicate === true ? 'info' : usual
    const repeatKey = failure.isDuplicate === true ? undefined : repeatKeyOf(event)
    let suppressed = repeatKey === undefined ? 0 : admit(repeatKey, 1, 60_000)
    if (level !== 'debug')
      suppressed ||= admit(
        `${event.service} ${level} ${messageOf(event)}`,
        LINES_PER_SECOND_MAX,
        1_000,
      )
    return { ...failure, level: suppressed < 0 ? 'debug' : level, suppressed }
  }
}

/** Identifies a failure of work that polls. All loops of a service share an outage of its database. */
function repeatKeyOf(event: TelemetryEvent): string | undefined {
  if (event.type === 'event.delivery_failed' && event.retryInMs !== undefined)
    return `${event.edge} ${event.event} ${event.error}`
  if (event.type === 'job' && isDelay(event)) return `${event.service} ${event.job} ${event.code}`
  if (event.type === 'workflow' && isDelay(event))
    return `${event.service} ${event.workflow} ${event.code}`
  if (event.type === 'job' && event.change === 'parked') return `${event.id} ${event.detail}`
  if (event.type !== 'error') return undefined
  const { service, operation, code, error, traceId } = event
  const kind = currentContext()?.background?.kind
  if (traceId !== undefined && kind !== 'leaders' && kind !== 'projections') return undefined
  if (code === 'HF_DB_UNREACHABLE' || code === 'HF_DB_TIMEOUT') return `${service} ${code}`
  return `${service} ${operation} ${isError(error) ? error.message : code}`
}

const WORKFLOW_LEVELS: Partial<Record<WorkflowChange, LogLevel>> = {
  parked: 'error',
  failed: 'error',
  'step-failed': 'warn',
  'lease-lost': 'warn',
  'event-dropped': 'warn',
  'event-left-over': 'warn',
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
  // During an outage, each probe makes the breaker half-open and opens it again.
  if (event.type === 'breaker' && event.to !== 'closed')
    return event.from === 'closed' ? 'warn' : 'debug'
  if (event.type === 'request.completed') {
    if (event.status >= 500) return 'warn'
    return event.code === undefined ? 'debug' : 'info'
  }
  // The instance has logged the override itself, and its rejections are intended.
  if (event.type === 'call.completed' && isOverrideText(event.code ?? '')) return 'debug'
  if (isDelay(event)) return isIntendedDelay(event) ? 'debug' : 'warn'
  if (event.type === 'call.completed') return event.code === undefined ? 'debug' : 'warn'
  if (event.type === 'workflow' && event.mayBeDeploying === true) return 'warn'
  if (event.type === 'workflow') return WORKFLOW_LEVELS[event.change] ?? 'debug'
  if (event.type === 'job') return JOB_LEVELS[event.change] ?? 'debug'
  return LEVELS[event.type] ?? 'info'
}

/** True if an event will be delivered again, or a job or a step will run again although it has not failed. */
function isDelay(event: TelemetryEvent): boolean {
  if (event.type === 'job') return event.change === 'postponed' && event.detail !== undefined
  if (event.type === 'workflow') return event.change === 'step-delayed'
  return event.type === 'event.delivery_failed' && event.retryInMs !== undefined
}

/** True if an operator or the application's own code has asked for the delay. */
function isIntendedDelay(event: TelemetryEvent): boolean {
  const code = ('code' in event && event.code) || ''
  return code === 'HF_RETRY_REQUESTED' || isOverrideText(code)
}

const LEVELS: Partial<Record<TelemetryEvent['type'], LogLevel>> = {
  error: 'error',
  'event.delivery_failed': 'error',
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
  if (event.type === 'breaker') return `circuit breaker ${event.to}`
  if (event.type === 'lifecycle')
    return `${event.service === WORKER ? 'worker' : 'service'} ${event.phase}`
  if (event.type === 'workflow' || event.type === 'job' || event.type === 'lease')
    return `${event.type} ${event.change}`
  if (event.type === 'event.delivery_failed' && event.retryInMs === undefined)
    return 'event dead-lettered'
  if (event.type === 'schedule.skipped' && event.isKept) return 'schedule missed'
  if (event.type === 'request.completed' && event.code !== undefined) return 'request failed'
  if (event.type === 'call.completed' && event.code !== undefined) return 'call failed'
  return event.type.replaceAll(/[._]/g, ' ')
}

/** Returns the log record of an event, even if the verdict is to leave it out. */
export function toEventRecord(
  event: TelemetryEvent,
  timeMs: number,
  { level, suppressed, error }: LogVerdict = { level: levelOf(event), suppressed: 0 },
): LogRecord {
  // The ordering key is left out, because it is derived from the payload.
  const all: TelemetryEvent & EventContext = event
  const { type, service, operation, caller, traceId, key: _key, ...fields } = all
  const context = currentContext()
  // Background work can run in the context of an unrelated operation that woke it.
  const isCurrent =
    type === 'event.delivery_failed' ||
    (traceId !== undefined && context?.trace.traceId === traceId)
  const added = { ...(error !== undefined && { error }), ...(suppressed > 0 && { suppressed }) }
  return {
    timeMs,
    level,
    message: messageOf(event),
    ...describeContext(service, isCurrent ? context : undefined),
    ...(operation === undefined ? undefined : { operation }),
    ...(caller === undefined || isCurrent ? undefined : { caller }),
    ...(traceId === undefined ? undefined : { traceId }),
    eventType: type,
    fields: roundDurations(redactFields({ ...inOwnTerms(service, fields), ...added })),
  }
}

/** The only edges of a worker are its subscriptions, and its users know them by that name. */
function inOwnTerms(service: string | undefined, fields: object): object {
  if (service !== WORKER || !('edge' in fields)) return fields
  const { edge: subscription, ...others } = fields
  return { subscription, ...others }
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
