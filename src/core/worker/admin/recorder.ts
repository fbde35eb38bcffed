/**
 * Keeps the recent spans, logs, changes and counts of a process in memory until a console reads them.
 *
 * Invariants:
 *   recorder-memory-is-bounded: Memory is bounded, whether or not a console reads. A reader learns how much it has
 *     lost.
 *   one-buffer-per-record-kind: Each kind of record has its own buffer, so a flood of failures cannot overwrite the
 *     breaker change or the leader change that explains it.
 *   slices-end-on-read: A slice of counts ends when it is read or when its minute ends. Without a reader, the buffer
 *     therefore covers six hours.
 */
import type { FinishedSpan, SpanListener } from '../../telemetry/span.ts'
import type { LogListener, LogRecord } from '../../telemetry/log.ts'
import type { TelemetryEvent, TelemetryListener } from '../../telemetry/events.ts'
import type { Clock } from '../../base/world/world.ts'
import { type Batch, RingBuffer } from './ring-buffer.ts'
import { countEvent, type JudgedObjective, type Tally } from './tally.ts'

/** A telemetry event and the wall-clock time at which it occurred. */
export type TimedEvent = TelemetryEvent & { readonly atMs: number }

/** The counts from `atMs` until at most the end of that minute, by series. */
export interface CountSlice {
  readonly atMs: number
  readonly series: Record<string, Tally>
}

/** The type of the records in each buffer. */
export interface Records {
  readonly spans: FinishedSpan
  readonly logs: LogRecord
  /** Changes of breakers and leaders. */
  readonly changes: TimedEvent
  /** Calls with an unknown outcome, parked runs, and examples of failed jobs and steps. */
  readonly failures: TimedEvent
  readonly counts: CountSlice
}

/** A reader's position in each buffer. A missing cursor is 0. */
export type Cursors = { readonly [Name in keyof Records]?: number }

/** The unread records of each buffer. */
export type Batches = { readonly [Name in keyof Records]: Batch<Records[Name]> }

/** The listeners through which a process reports. */
export interface Listeners {
  readonly onSpan: SpanListener
  readonly onLog: LogListener
  readonly onTelemetry: TelemetryListener
}

const MINUTE_MS = 60_000

/** Records what the services of one process report. */
export class Recorder {
  readonly #clock: Clock
  readonly #objectives: readonly JudgedObjective[]
  readonly #spans = new RingBuffer<FinishedSpan>(10_000)
  readonly #logs = new RingBuffer<LogRecord>(5_000)
  readonly #changes = new RingBuffer<TimedEvent>(2_000)
  readonly #failures = new RingBuffer<TimedEvent>(1_000)
  readonly #counts = new RingBuffer<CountSlice>(360)
  /** The minute of the last example, for each declared job and workflow. */
  readonly #exampleMinutes = new Map<string, number>()
  #slice: CountSlice | undefined

  constructor(clock: Clock, objectives: readonly JudgedObjective[]) {
    this.#clock = clock
    this.#objectives = objectives
  }

  /** Returns listeners that record what they receive, and then pass it on. */
  tap({
    onSpan,
    onLog,
    onTelemetry,
  }: { readonly [Name in keyof Listeners]?: Listeners[Name] | undefined }): Listeners {
    return {
      onSpan: (span) => {
        this.#spans.add(span)
        return onSpan?.(span)
      },
      onLog: (record) => {
        // A shortened string keeps the whole original in memory. Its copy does not.
        this.#logs.add(structuredClone(record))
        return onLog?.(record)
      },
      onTelemetry: (event) => {
        const atMs = this.#clock.wallMs()
        countEvent(event, atMs, this.#objectives, this.#tallyOf)
        if (isChange(event)) this.#changes.add({ ...event, atMs })
        else if (isFailure(event) || this.#takeExample(event, atMs))
          this.#failures.add({ ...event, atMs })
        return onTelemetry?.(event)
      },
    }
  }

  /** Returns a limited number of records, so that a read does not block the process for long. */
  read(cursors: Cursors): Batches {
    this.#endSlice()
    return {
      spans: this.#spans.read(cursors.spans ?? 0, 1_000),
      logs: this.#logs.read(cursors.logs ?? 0, 500),
      changes: this.#changes.read(cursors.changes ?? 0, 500),
      failures: this.#failures.read(cursors.failures ?? 0, 500),
      counts: this.#counts.read(cursors.counts ?? 0, 30),
    }
  }

  /** True for the first failed job or step of a name in each minute, so that an outage cannot fill the buffer. */
  #takeExample(event: TelemetryEvent, atMs: number): boolean {
    const name = nameOfFailedWork(event)
    const minute = Math.floor(atMs / MINUTE_MS)
    if (name === undefined || this.#exampleMinutes.get(name) === minute) return false
    this.#exampleMinutes.set(name, minute)
    return true
  }

  readonly #tallyOf = (series: string, atMs: number): Tally => {
    if (Math.floor(atMs / MINUTE_MS) !== Math.floor((this.#slice?.atMs ?? atMs) / MINUTE_MS))
      this.#endSlice()
    // Without a prototype, a service can be named `constructor`.
    this.#slice ??= { atMs, series: Object.create(null) }
    return (this.#slice.series[series] ??= {})
  }

  #endSlice(): void {
    if (this.#slice !== undefined) this.#counts.add(this.#slice)
    this.#slice = undefined
  }
}

function isChange(event: TelemetryEvent): boolean {
  if (event.type === 'lease') return !event.name.startsWith('relay:')
  // During an outage, a breaker alternates between open and half-open every few seconds.
  return event.type === 'breaker' && (event.from === 'closed' || event.to === 'closed')
}

function nameOfFailedWork(event: TelemetryEvent): string | undefined {
  if (event.type === 'job' && (event.change === 'failed' || event.change === 'parked'))
    return `${event.service}#${event.job}`
  // A step that has ended with a declared error has no code.
  if (event.type === 'workflow' && event.change === 'step-failed' && event.code !== undefined)
    return `${event.service}:${event.workflow}`
  return undefined
}

function isFailure(event: TelemetryEvent): boolean {
  if (event.type === 'workflow') return event.change === 'parked'
  return event.type === 'call.completed' && event.outcome === 'unknown'
}
