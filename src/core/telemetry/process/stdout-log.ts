/**
 * Writes log lines to standard output as JSON, with pino.
 *
 * Writes are synchronous and use no transport, because the last lines before a crash matter most.
 * A line that cannot be written is dropped. If pino cannot be loaded, as while a deployment replaces
 * `node_modules`, the same lines are written with `console.log`.
 */
import { hostname } from 'node:os'
import type { DestinationStream, Logger } from 'pino'
import type { LogRecord } from '../log.ts'
import { formatTimestamp } from '../../base/world/timestamp.ts'
import { WORKER } from '../../model/worker-name.ts'

/** The number of lines that are kept while pino is loading. */
const PENDING_LINES_MAX = 1_000

/** A handler's field with one of these names gets the prefix `fields.`. */
const RESERVED =
  /^(level|time|msg|pid|hostname|service|release|operation|caller|trace_id|span_id|event_type|__proto__)$/

/** Loads pino on the first line, or earlier if `open` is called. */
export class StdoutLog {
  #logger: Logger | undefined
  #opening: Promise<void> | undefined
  /** It is `undefined` once pino has loaded or has failed to. */
  #pending: LogRecord[] | undefined = []
  readonly #release: string | undefined

  constructor(release: string | undefined) {
    this.#release = release
  }

  /** It never rejects. */
  async open(): Promise<void> {
    const writePending = (): void => {
      const records = this.#pending ?? []
      this.#pending = undefined
      for (const record of records) this.write(record)
    }
    return (this.#opening ??= this.#load().then(writePending, writePending))
  }

  write(record: LogRecord): void {
    if (this.#pending !== undefined && this.#pending.length < PENDING_LINES_MAX) {
      this.#pending.push(record)
      return void this.open()
    }
    const { level, message: msg } = record
    const fields = toLineFields(record, this.#release)
    if (this.#logger !== undefined) return this.#logger[level](fields, msg)
    console.log(JSON.stringify({ level, pid: process.pid, hostname: hostname(), ...fields, msg }))
  }

  /** Resolves when all lines have been written. */
  async flush(): Promise<void> {
    await this.#opening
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
    service: service === WORKER ? undefined : service,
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
