/**
 * Writes log lines to standard output as JSON, with pino.
 *
 * Writes are synchronous and use no transport, because the last lines before a crash matter most.
 * A line that cannot be written is dropped.
 */
import type { DestinationStream, Logger } from 'pino'
import type { LogRecord } from '../../telemetry/index.ts'
import { formatTimestamp } from '../../base/world/index.ts'

/** The number of lines that are kept while pino is loading. */
const PENDING_LINES_MAX = 1_000

/** A handler's field with one of these names gets the prefix `fields.`. */
const RESERVED =
  /^(level|time|msg|pid|hostname|service|release|operation|caller|trace_id|span_id|event_type|__proto__)$/

/** Loads pino on the first line, or earlier if `open` is called. */
export class StdoutLog {
  #logger: Logger | undefined
  #opening: Promise<void> | undefined
  readonly #pending: LogRecord[] = []
  readonly #release: string | undefined

  constructor(release: string | undefined) {
    this.#release = release
  }

  async open(): Promise<void> {
    return (this.#opening ??= this.#load())
  }

  write(record: LogRecord): void {
    if (this.#logger !== undefined)
      this.#logger[record.level](toLineFields(record, this.#release), record.message)
    else if (this.#pending.length < PENDING_LINES_MAX) {
      this.#pending.push(record)
      this.open().catch(() => {})
    }
  }

  /** Resolves when all lines have been written. */
  async flush(): Promise<void> {
    await this.#opening?.catch(() => {})
  }

  async #load(): Promise<void> {
    const { default: pino } = await import('pino')
    const options = {
      level: 'debug',
      timestamp: false,
      formatters: { level: (level: string) => ({ level }) },
      // Errors are already redacted records.
      serializers: { err: (value: unknown) => value },
    }
    // A destination keeps every line that it cannot write, so a full disk would fill the memory too.
    const connect = (): DestinationStream =>
      pino.destination({ dest: 1, sync: true }).on('error', () => {
        destination = connect()
      })
    let destination = connect()
    this.#logger = pino(options, { write: (line) => destination.write(line) })
    for (const record of this.#pending.splice(0)) this.write(record)
  }
}

/**
 * Returns the fields of a line, except those that pino adds: `level`, `pid`, `hostname` and `msg`.
 * `trace_id` and `span_id` are the names that OpenTelemetry defines for JSON logs.
 */
export function toLineFields(record: LogRecord, release: string | undefined): object {
  const { timeMs, service, operation, caller, traceId, spanId, eventType, fields } = record
  const line: Record<string, unknown> = {
    time: formatTimestamp(timeMs),
    service,
    release,
    operation,
    caller,
    trace_id: traceId,
    span_id: spanId,
    event_type: eventType,
  }
  for (const [name, value] of Object.entries(fields))
    line[RESERVED.test(name) ? `fields.${name}` : name] = value
  return line
}
