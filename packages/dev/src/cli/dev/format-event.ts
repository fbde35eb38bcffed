/**
 * Formats a telemetry event as one log line with the time, service, symbol, operation and outcome.
 *
 * The symbols are `→` outgoing call, `←` incoming request, `⇢` event emitted, `⇠` event consumed,
 * `@` schedule, `#` job, `·` log line and `✗` failure. Color is never the only indication of an outcome.
 */
import {
  escapeText,
  isOverrideText,
  unreachable,
  type LogRecord,
  type LogVerdict,
  type TelemetryEvent,
  formatTimestamp,
  paint,
  formatError,
} from 'holdfast/internal'

/**
 * Returns the line for an event, or `undefined` if that type of event appears only in the log
 * files.
 */
export function formatEvent(
  event: TelemetryEvent,
  wallMs: number,
  { suppressed = 0, isDuplicate = false, error }: Partial<LogVerdict> = {},
): string | undefined {
  if (suppressed < 0 || (event.type === 'error' && isDuplicate && !event.isFinal)) return undefined
  // The line of each layer says what happens next, but only the first says why.
  const hasReason = event.type === 'error' || (!isDuplicate && error === undefined)
  const description = describeEvent(Object.assign(escapeFields(event), hasReason ? {} : NO_REASON))
  return description === undefined ? undefined : formatLine(event.service, description, wallMs)
}

const NO_REASON = { detail: undefined, error: '' }

/** Returns the line for a request to the public port that matches no route. */
export function formatUnknownRoute(method: string, path: string, wallMs: number): string {
  const request = escapeText(`${method} ${path}`).padEnd(30)
  return formatLine('public', `← ${request} ${paint('yellow', '404')}  no such route`, wallMs)
}

/** Returns the line for what a handler logged, with the start of its trace ID. */
export function formatLog(record: LogRecord): string {
  const { service, operation = '', level, message, fields, traceId = '', timeMs } = record
  const color = ({ debug: 'dim', info: 'green', warn: 'yellow', error: 'red' } as const)[level]
  const pairs = Object.entries(fields).map(([name, value]) => {
    const json = JSON.stringify(value, (key, each: unknown) => (key === 'stack' ? undefined : each))
    return `  ${name}=${json}`
  })
  const text = escapeText(`${message}${pairs.join('')}`)
  const trace = traceId === '' ? '' : paint('dim', `trace ${traceId.slice(0, 8)}`)
  const description = `· ${operation.padEnd(30)} ${paint(color, level)}  ${text}  ${trace}`
  return formatLine(service, description, timeMs)
}

function formatLine(source: string, description: string, wallMs: number): string {
  const time = formatTimestamp(wallMs).slice(11, 23)
  return `${paint('dim', time)} ${paint('cyan', source.padEnd(10))} ${description}`
}

/**
 * Escapes string fields, because IDs, keys and error messages can come from clients and external
 * services.
 */
function escapeFields(event: TelemetryEvent): TelemetryEvent {
  const escaped = Object.entries(event).flatMap(([name, value]: [string, unknown]) =>
    typeof value === 'string' ? [[name, escapeText(value)] as const] : [],
  )
  return { ...event, ...Object.fromEntries(escaped) }
}

function describeEvent(event: TelemetryEvent): string | undefined {
  switch (event.type) {
    case 'request.completed':
      return describeRequest(event)
    case 'call.completed':
      return `→ ${event.edge.padEnd(30)} ${formatOutcome(event.outcome)} ${formatMs(event.durationMs)}${formatAttempts(event.attempts)}${formatCode(event.refusal ?? event.code)}${event.degraded === undefined ? '' : paint('yellow', `  ${event.degraded}`)}${event.detail === undefined ? '' : `  ${event.detail}`}`
    case 'event.emitted':
      return `⇢ ${event.event.padEnd(30)} ${paint('dim', `${shortenId(event.id)} to ${event.edges.length || 'no'} subscriber${event.edges.length === 1 ? '' : 's'}`)}`
    case 'event.consumed':
      return `⇠ ${event.event.padEnd(30)} ${event.duplicate ? paint('yellow', 'duplicate') : paint('green', 'ok')} ${formatMs(event.durationMs)} ${paint('dim', shortenId(event.id))}`
    case 'event.delivery_failed':
      return describeDeliveryFailure(event)
    case 'schedule.skipped':
      return `@ ${event.schedule.padEnd(30)} ${paint('yellow', event.isKept ? 'kept as failed work' : 'skipped')}  missed occurrences from ${event.from}, resumes at ${event.resumesAt}`
    case 'error':
      return `✗ ${event.operation.padEnd(30)} ${paint('red', 'failed')}${formatCode(event.code)}  ${formatError(event.error)}${formatTraceId(event.traceId)}`
    case 'access.denied':
      return `✗ ${event.operation.padEnd(30)} ${event.enforced ? paint('red', 'denied') : paint('yellow', 'would be denied')}  ${event.detail}`
    case 'compensation.unmatched':
      return `↩ ${event.operation.padEnd(30)} ${paint('yellow', 'nothing to undo')}  ${event.reason}`
    case 'breaker':
      return `! ${event.edge.padEnd(30)} ${paint(event.to === 'closed' ? 'green' : 'yellow', `circuit ${event.to}`)}`
    case 'workflow':
      return describeWorkflow(event)
    case 'lifecycle':
      return `${paint('bold', event.phase)}  ${paint('dim', event.detail)}`
    case 'job':
      return describeJob(event)
    case 'event.delivered':
    case 'query.routed':
    case 'lease':
      return undefined
    default:
      return unreachable(event)
  }
}

function describeJob(event: Extract<TelemetryEvent, { readonly type: 'job' }>): string | undefined {
  const { job, id, change, detail, durationMs } = event
  if (change === 'committed' || change === 'checkpointed') return undefined
  const isGood = ['enqueued', 'started', 'completed'].includes(change)
  const color = change === 'failed' || change === 'parked' ? 'red' : isGood ? 'green' : 'yellow'
  const time = durationMs === undefined || change === 'started' ? '' : ` ${formatMs(durationMs)}`
  return `# ${job.padEnd(30)} ${paint(color, change)}${time} ${paint('dim', shortenId(id))}${detail === undefined ? '' : `  ${detail}`}`
}

function describeWorkflow(
  event: Extract<TelemetryEvent, { readonly type: 'workflow' }>,
): string | undefined {
  const { workflow, id, change, step, detail } = event
  if (change === 'step-started' || change === 'compensation-started') return undefined
  const isGood = ['started', 'signaled', 'step-completed', 'repeated', 'completed'].includes(change)
  const color = change === 'parked' ? 'red' : isGood ? 'green' : 'yellow'
  const subject = step === undefined ? workflow : `${workflow}/${step}`
  return `◆ ${subject.padEnd(30)} ${paint(color, change)} ${paint('dim', shortenId(id))}${detail === undefined ? '' : `  ${detail}`}`
}

function describeRequest(
  event: Extract<TelemetryEvent, { readonly type: 'request.completed' }>,
): string {
  const color = event.status < 400 ? 'green' : event.status < 500 ? 'yellow' : 'red'
  const note = event.replayed ? paint('dim', '  idempotent replay') : formatCode(event.code)
  return `← ${event.operation.padEnd(30)} ${paint(color, String(event.status))} ${formatMs(event.durationMs)}${formatCode(event.refusal)}${note}`
}

function describeDeliveryFailure(
  event: Extract<TelemetryEvent, { readonly type: 'event.delivery_failed' }>,
): string {
  if (isOverrideText(event.error))
    return `  ${`${event.edge} ${event.event}`.padEnd(30)} ${paint('yellow', 'held by an override')}`
  const next =
    event.retryInMs === undefined
      ? paint('red', 'dead-lettered (see holdfast dead-letters list)')
      : `retrying in ${formatMs(event.retryInMs).trim()}`
  return `${event.error === '' ? ' ' : '✗'} ${`${event.edge} ${event.event}`.padEnd(30)} ${paint('yellow', 'delivery failed')}  attempt ${event.attempts}, ${next}  ${event.error.slice(0, 120)}`.trimEnd()
}

function formatOutcome(
  outcome: Extract<TelemetryEvent, { readonly type: 'call.completed' }>['outcome'],
): string {
  const colors = { ok: 'green', refused: 'yellow', failed: 'red', unknown: 'red' } as const
  return paint(colors[outcome], outcome)
}

function formatMs(value: number): string {
  return `${value < 10 ? value.toFixed(1) : Math.round(value)} ms`.padStart(8)
}

function formatAttempts(attempts: number): string {
  return attempts > 1 ? `  ${attempts} attempts` : ''
}

function formatCode(value: string | undefined): string {
  return value === undefined ? '' : `  ${paint('yellow', value)}`
}

/** The ID is complete, so that a search for the one in an error response finds the line. */
function formatTraceId(traceId: string | undefined): string {
  return traceId === undefined ? '' : `  ${paint('dim', `trace ${traceId}`)}`
}

function shortenId(id: string): string {
  return `#${id.slice(-6)}`
}
