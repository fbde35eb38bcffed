/**
 * The tracer that needs no SDK: it samples by trace ID and passes finished spans to a listener.
 */
import type { Clock, Random } from '../base/world/world.ts'
import { randomHex } from '../base/world/random.ts'
import type { SpanAttributes, SpanListener } from './span.ts'
import { isSampled, isUndecided, type Trace, type TraceBaggage } from './trace-context.ts'
import { isSpan, type Span, type SpanDetails, type Tracer } from './tracer.ts'

/** Which traces are recorded. */
export interface Sampling {
  /** The fraction of traces, from 0 to 1. All services select the same trace IDs. */
  readonly ratio: number
  /** True if the decision of a parent in another process takes precedence. */
  readonly isParentBased: boolean
}

/** Where the spans of one service go. */
export interface SpanOutput {
  readonly service: string
  readonly clock: Clock
  readonly onSpan: SpanListener | undefined
}

/** The dependencies of a `LocalTracer`. */
export interface LocalTracerOptions extends SpanOutput {
  /** In a simulation, this must not be the `World`'s source (tracing-changes-no-simulation in `tracer.ts`). */
  readonly random: Random
  /** @defaultValue every trace that a parent has not excluded */
  readonly sampling?: Sampling
}

/** The number of trailing digits of a trace ID that decide the sampling. A double holds 13. */
const SAMPLING_DIGITS = 13

/** Starts spans whose IDs come from the caller or from `random`. */
export class LocalTracer implements Tracer {
  readonly isEnabled: boolean = true
  readonly #options: LocalTracerOptions
  readonly #sampling: Sampling

  constructor(options: LocalTracerOptions) {
    this.#options = options
    this.#sampling = options.sampling ?? { ratio: 1, isParentBased: true }
  }

  start(given: Trace | undefined, details: SpanDetails): Span {
    const { random } = this.#options
    const { ids } = details
    const traceId = given?.traceId ?? ids?.traceId ?? randomHex(random, 16)
    const parent = given !== undefined && !isSpan(given) && isUndecided(given) ? undefined : given
    const trace = {
      traceId,
      spanId: ids?.spanId ?? randomHex(random, 8),
      flags: this.#chooseFlags(traceId, parent),
      traceBaggage: ids?.traceBaggage ?? given?.traceBaggage,
    }
    // A parent that is not sampled is never exported, so no span may refer to it.
    const parentSpanId = parent !== undefined && isSampled(parent) ? parent.spanId : undefined
    return new LocalSpan(trace, { tracer: this, output: this.#options, details, parentSpanId })
  }

  #chooseFlags(traceId: string, parent: Trace | undefined): string {
    const { ratio, isParentBased } = this.#sampling
    if (parent !== undefined && (isParentBased || isSpan(parent))) return parent.flags
    const position = Number.parseInt(traceId.slice(-SAMPLING_DIGITS), 16) / 16 ** SAMPLING_DIGITS
    // The flag for a random trace ID distinguishes this decision from an undecided trace.
    return position < ratio ? '01' : '02'
  }
}

/** What a span needs besides its IDs. */
export interface SpanOrigin {
  readonly tracer: Tracer
  readonly output: SpanOutput
  readonly details: SpanDetails
  readonly parentSpanId: string | undefined
}

/** A span that reports itself to `onSpan`. */
export class LocalSpan implements Span {
  readonly traceId: string
  readonly spanId: string
  readonly flags: string
  readonly traceBaggage: TraceBaggage | undefined
  isRecording: boolean
  readonly #origin: SpanOrigin
  readonly #startedMs: number

  constructor(trace: Trace, origin: SpanOrigin) {
    this.traceId = trace.traceId
    this.spanId = trace.spanId
    this.flags = trace.flags
    this.traceBaggage = trace.traceBaggage
    this.isRecording = isSampled(trace)
    this.#origin = origin
    this.#startedMs = this.isRecording ? origin.output.clock.monotonicMs() : 0
  }

  child(details: SpanDetails): Span | undefined {
    return isSampled(this) ? this.#origin.tracer.start(this, details) : undefined
  }

  end(errorType?: string, attributes?: SpanAttributes): void {
    if (!this.isRecording) return
    this.isRecording = false
    const { output, details, parentSpanId } = this.#origin
    const { service, clock, onSpan } = output
    if (onSpan === undefined) return
    const nowMs = clock.monotonicMs()
    try {
      const result: unknown = onSpan({
        traceId: this.traceId,
        spanId: this.spanId,
        ...(parentSpanId === undefined ? undefined : { parentSpanId }),
        name: details.name,
        kind: details.kind,
        service,
        startMs: this.#startedMs + wallOffsetMs(clock, nowMs),
        durationMs: nowMs - this.#startedMs,
        status: errorType === undefined ? 'ok' : 'error',
        attributes: {
          'holdfast.service': service,
          ...details.attributes,
          ...attributes,
          ...(errorType === undefined ? undefined : { 'error.type': errorType }),
        },
        links: details.links ?? [],
      })
      if (result instanceof Promise) result.catch(() => {})
    } catch {
      // A faulty listener must not fail the work that it observes.
    }
  }
}

const offsets = new WeakMap<Clock, number>()

/** A larger difference from the known offset means that the wall clock was adjusted. */
const DRIFT_MS_MAX = 5

/**
 * Returns the wall clock minus the monotonic clock. The value is reused, because the wall clock has
 * whole milliseconds, and a child could otherwise appear to start before its parent.
 */
function wallOffsetMs(clock: Clock, nowMs: number): number {
  const offsetMs = clock.wallMs() - nowMs
  const knownMs = offsets.get(clock)
  if (knownMs !== undefined && Math.abs(knownMs - offsetMs) < DRIFT_MS_MAX) return knownMs
  offsets.set(clock, offsetMs)
  return offsetMs
}
