/**
 * Exports finished spans with the official OpenTelemetry SDK. This module is loaded only if the
 * `OTEL_*` variables ask for it, and it registers nothing globally.
 *
 * Invariants:
 *   X1. Ending a span never waits for the collector. When the queue is full, spans are dropped.
 *   X2. `close` resolves within `FLUSH_MS_MAX`.
 */
import { ROOT_CONTEXT, SpanStatusCode, trace, type Tracer } from '@opentelemetry/api'
import { defaultResource, resourceFromAttributes } from '@opentelemetry/resources'
import {
  AlwaysOnSampler,
  BatchSpanProcessor,
  ConsoleSpanExporter,
  type SpanExporter,
  TracerProvider,
} from '@opentelemetry/sdk-trace'
import type { FinishedSpan } from '../../telemetry/index.ts'
import type { Timers } from '../../base/world/index.ts'
import { SDK_SPAN_KINDS } from './joining-tracer.ts'
import type { ExportSettings } from './settings.ts'

const FLUSH_MS_MAX = 3_000

/** Sends spans to a collector in batches. */
export interface SpanExport {
  add(span: FinishedSpan): void
  /** Sends the remaining spans. It never rejects. */
  close(): Promise<void>
}

/** The dependencies of `openSpanExport`. */
export interface SpanExportOptions {
  readonly settings: ExportSettings
  readonly timers: Timers
  /** Returns the resource attributes of a service. */
  readonly resourceOf: (service: string) => Readonly<Record<string, string>>
  readonly onFailure: (error: unknown) => void
}

/** Creates the exporter and its queue, which all services of the process share. */
export async function openSpanExport(options: SpanExportOptions): Promise<SpanExport> {
  const { settings, timers, resourceOf, onFailure } = options
  const exporter = reportFailures(await createExporter(settings), onFailure)
  const processor = new BatchSpanProcessor({ exporter, ...settings.batch })
  // The IDs have already been sent to other services, so the SDK must use the same ones.
  let current = { traceId: '', spanId: '' }
  const idGenerator = {
    generateTraceId: () => current.traceId,
    generateSpanId: () => current.spanId,
  }
  const tracers = new Map<string, Tracer>()
  const createTracer = (service: string): Tracer =>
    new TracerProvider({
      resource: defaultResource().merge(resourceFromAttributes(resourceOf(service))),
      sampler: new AlwaysOnSampler(),
      idGenerator,
      spanProcessors: [processor],
    }).getTracer('holdfast')
  return {
    add(span) {
      const tracer = tracers.get(span.service) ?? createTracer(span.service)
      tracers.set(span.service, tracer)
      current = span
      record(tracer, span)
    },
    async close() {
      const { promise: expired, resolve } = Promise.withResolvers<void>()
      const cancel = timers.after(FLUSH_MS_MAX, resolve)
      // A failure has been reported already.
      await Promise.race([expired, processor.shutdown().catch(() => {})])
      cancel()
    },
  }
}

function record(tracer: Tracer, span: FinishedSpan): void {
  const { traceId, parentSpanId, name, kind, attributes, startMs, durationMs } = span
  const parent =
    parentSpanId === undefined
      ? ROOT_CONTEXT
      : trace.setSpanContext(ROOT_CONTEXT, { traceId, spanId: parentSpanId, traceFlags: 1 })
  const links = span.links.map((link) => ({ context: { ...link, traceFlags: 1 } }))
  const options = { kind: SDK_SPAN_KINDS[kind], attributes, links, startTime: toHrTime(startMs) }
  const started = tracer.startSpan(name, options, parent)
  if (span.status === 'error') started.setStatus({ code: SpanStatusCode.ERROR })
  started.end(toHrTime(startMs + durationMs))
}

function toHrTime(ms: number): [seconds: number, nanoseconds: number] {
  return [Math.floor(ms / 1_000), Math.floor((ms % 1_000) * 1e6)]
}

async function createExporter({ protocol, ...rest }: ExportSettings): Promise<SpanExporter> {
  if (protocol === 'console') return new ConsoleSpanExporter()
  const { OTLPTraceExporter } =
    protocol === 'http/json'
      ? await import('@opentelemetry/exporter-trace-otlp-http')
      : await import('@opentelemetry/exporter-trace-otlp-proto')
  const { url, headers, timeoutMillis } = rest
  return new OTLPTraceExporter({ url, headers, timeoutMillis })
}

/** The SDK reports a failed export only to its diagnostic logger, which is off by default. */
function reportFailures(exporter: SpanExporter, onFailure: (error: unknown) => void): SpanExporter {
  return {
    export: (spans, done) =>
      exporter.export(spans, (result) => {
        done(result)
        if (result.error !== undefined) onFailure(result.error)
      }),
    shutdown: async () => exporter.shutdown(),
  }
}
