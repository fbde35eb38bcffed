/**
 * The tracer and the log of a simulated service. Neither changes the run: handlers' lines always go
 * to the trace, and span IDs come from a random stream of their own.
 */
import {
  type AroundHook,
  LocalTracer,
  type LogListener,
  type LogRecord,
  type SpanListener,
  type TelemetryListener,
  withEventLog,
} from 'holdfast/internal'
import { RandomStream } from '../kernel/prng.ts'
import type { Incarnation } from '../kernel/process.ts'

/** The length at which a line of the trace is cut off. */
const LINE_CHARS_MAX = 500

/** The options of a simulation that the instruments read. */
export interface InstrumentOptions {
  readonly seed: number
  readonly onSpan?: SpanListener
  readonly onLog?: LogListener
  readonly around?: AroundHook | undefined
}

/** The host options that observe a service. */
export interface Instruments {
  readonly onTelemetry: TelemetryListener
  readonly logs: { readonly level: 'debug'; readonly write: LogListener }
  readonly tracer: LocalTracer | undefined
  readonly attemptScope: { readonly around: AroundHook | undefined }
}

/** Creates the instruments of one incarnation of a service's process. */
export function createInstruments(
  { seed, onSpan, onLog, around }: InstrumentOptions,
  incarnation: Incarnation,
  service: string,
  onTelemetry: TelemetryListener,
): Instruments {
  const { clock } = incarnation.world
  const write: LogListener = (record) => {
    if (record.eventType === undefined) incarnation.captureOutput(toTraceLine(record))
    onLog?.(record)
  }
  const logs = { level: 'debug', write } as const
  const random = new RandomStream(seed, `spans of ${incarnation.name}`)
  return {
    onTelemetry: onLog === undefined ? onTelemetry : withEventLog(onTelemetry, logs, clock),
    logs,
    tracer: onSpan && new LocalTracer({ service, clock, random, onSpan }),
    attemptScope: { around },
  }
}

/** Stack frames are left out, because their paths would make the hash depend on the machine. */
function toTraceLine({ level, operation, message, fields }: LogRecord): string {
  const json = JSON.stringify(fields, (name, value: unknown) =>
    name === 'stack' ? undefined : value,
  )
  const line = `${level} ${operation}: ${message}${json === '{}' ? '' : ` ${json}`}`
  return line.replaceAll('\n', ' ').slice(0, LINE_CHARS_MAX)
}
