/**
 * The `log` that handlers receive. It adds the operation's context to each line and redacts it.
 */
import type { Logger } from '../model/logger.ts'
import type { Clock } from '../base/world/world.ts'
import { currentContext, type OperationContext } from './context.ts'
import type { LogLevel, LogListener, LogRecord } from './log.ts'
import { redactFields, redactText } from './redact.ts'

/** The levels, from lowest to highest. */
export const LOG_LEVELS: readonly LogLevel[] = ['debug', 'info', 'warn', 'error']

/** Where log lines go. */
export interface LogSink {
  /** Lines below this level are discarded before they are built. */
  readonly level: LogLevel
  readonly write: LogListener
}

/** The parts of a `Runtime` that a logger needs. */
export interface LogSource {
  readonly work: { readonly name: string }
  readonly world: { readonly clock: Clock }
  readonly logs?: LogSink | undefined
}

/** Returns true if the sink accepts lines of this level. */
export function acceptsLevel(sink: LogSink, level: LogLevel): boolean {
  return LOG_LEVELS.indexOf(level) >= LOG_LEVELS.indexOf(sink.level)
}

/** Builds a record and writes it. Logging never fails the work that it describes. */
export function writeRecord(sink: LogSink, build: () => LogRecord): void {
  try {
    const result: unknown = sink.write(build())
    if (result instanceof Promise) result.catch(() => {})
  } catch {
    // There is nowhere left to report this.
  }
}

const ignore = (): void => {}
const SILENT: Logger = { debug: ignore, info: ignore, warn: ignore, error: ignore }

/** Creates a logger that writes for the current operation, wherever it is called later. */
export function createLogger(source: LogSource): Logger {
  const { logs } = source
  if (logs === undefined) return SILENT
  const context = currentContext()
  const at = (level: LogLevel) => (first: unknown, second?: unknown) => {
    if (!acceptsLevel(logs, level)) return
    const [message, fields] = typeof first === 'string' ? [first, second] : [second, first]
    writeRecord(logs, () => ({
      timeMs: source.world.clock.wallMs(),
      level,
      message: typeof message === 'string' ? redactText(message) : '',
      ...describeContext(source.work.name, context),
      fields: redactFields(fields),
    }))
  }
  return { debug: at('debug'), info: at('info'), warn: at('warn'), error: at('error') }
}

/** Returns the fields that correlate a line with its operation. */
export function describeContext(
  service: string,
  context: OperationContext | undefined,
): Pick<LogRecord, 'service' | 'operation' | 'caller' | 'traceId' | 'spanId'> {
  if (context === undefined) return { service }
  const { operation, caller = service, trace } = context
  return { service, operation, caller, traceId: trace.traceId, spanId: trace.spanId }
}
