/**
 * Passes finished spans to an exporter in batches. This module is loaded only if the `OTEL_*`
 * variables ask for it, and it registers nothing globally.
 *
 * Invariants:
 *   X1. Ending a span never waits for the collector. When the queue is full, spans are dropped.
 *   X2. Until `close`, at most one batch is being sent.
 */
import type { ReadableSpan } from '@opentelemetry/sdk-trace'
import type { HoldfastError } from '../../base/errors/index.ts'
import { afterUnref } from '../../base/world/index.ts'
import type { FinishedSpan } from '../../telemetry/index.ts'
import { importExporter } from './exporter-packages.ts'
import { SDK_SPAN_KINDS, SDK_STATUS_CODES } from './joining-tracer.ts'
import {
  closeExporter,
  createResource,
  type Exporter,
  type Resource,
  SCOPE,
  sendBatch,
  toHrTime,
} from './otlp-export.ts'
import type { ExportSettings } from './settings.ts'

/** Sends spans to a collector. */
export interface SpanExport {
  add(span: FinishedSpan): void
  /** Sends the remaining spans, for at most 3 seconds. It never rejects. */
  close(): Promise<void>
}

/** The dependencies of `openSpanExport`. */
export interface SpanExportOptions {
  readonly settings: ExportSettings
  /** Returns the resource attributes of a service. */
  readonly resourceOf: (service: string) => Readonly<Record<string, string>>
  readonly onFailure: (error: unknown) => void
  /** Receives the reason why there is no exporter, if the process starts without one. */
  readonly onUnavailable: (error: HoldfastError) => void
}

/** A span as exporters read it. Those before version 0.200 use the last two names. */
interface ExportedSpan extends Omit<ReadableSpan, 'resource'> {
  readonly resource: Resource
  readonly parentSpanId: string | undefined
  readonly instrumentationLibrary: typeof SCOPE
}

interface ExporterModule {
  readonly OTLPTraceExporter: new (connection: object) => Exporter<ExportedSpan[]>
}

/**
 * Creates the exporter and its queue, which all services of the process share.
 *
 * @throws HF_CONFIG_INVALID (effect none), as `importExporter` does.
 */
export async function openSpanExport(options: SpanExportOptions): Promise<SpanExport | undefined> {
  const { settings, onUnavailable } = options
  if (settings.isConsole)
    return { add: (span) => console.dir(span, { depth: 3 }), close: async () => {} }
  const loaded = await importExporter<ExporterModule>('trace', settings, onUnavailable)
  return loaded && new SpanQueue(new loaded.OTLPTraceExporter(settings.connection), options)
}

class SpanQueue implements SpanExport {
  readonly #exporter: Exporter<ExportedSpan[]>
  readonly #options: SpanExportOptions
  readonly #spans: FinishedSpan[] = []
  /** By service. Exporters group spans by the identity of their resource. */
  readonly #resources = new Map<string, Resource>()
  #sending: Promise<void> | undefined
  #cancelTimer: (() => void) | undefined
  #closing: Promise<void> | undefined

  constructor(exporter: Exporter<ExportedSpan[]>, options: SpanExportOptions) {
    this.#exporter = exporter
    this.#options = options
  }

  add(span: FinishedSpan): void {
    const { maxQueueSize } = this.#options.settings.batch
    if (this.#closing !== undefined || this.#spans.length >= maxQueueSize) return
    this.#spans.push(span)
    this.#schedule()
  }

  async close(): Promise<void> {
    this.#cancelTimer?.()
    const exports = [Promise.resolve(this.#sending)]
    while (this.#spans.length > 0) exports.push(this.#send())
    return (this.#closing ??= closeExporter(this.#exporter, Promise.all(exports)))
  }

  /** Sends a full batch now, and a smaller one after the delay. */
  #schedule(): void {
    if (this.#sending !== undefined || this.#spans.length === 0) return
    const { maxQueueSize, maxExportBatchSize, scheduledDelayMillis } = this.#options.settings.batch
    if (this.#spans.length >= Math.min(maxExportBatchSize, maxQueueSize)) this.#startSending()
    else this.#cancelTimer ??= afterUnref(scheduledDelayMillis, () => this.#startSending())
  }

  #startSending(): void {
    this.#cancelTimer?.()
    this.#cancelTimer = undefined
    this.#sending = this.#send().finally(() => {
      this.#sending = undefined
      this.#schedule()
    })
  }

  async #send(): Promise<void> {
    const { settings, onFailure } = this.#options
    const batch = this.#spans
      .splice(0, settings.batch.maxExportBatchSize)
      .map((span) => toExportedSpan(span, this.#resourceOf(span.service)))
    await sendBatch(this.#exporter, batch, settings.batch.exportTimeoutMillis).catch(onFailure)
  }

  #resourceOf(service: string): Resource {
    const found = this.#resources.get(service) ?? createResource(this.#options.resourceOf(service))
    this.#resources.set(service, found)
    return found
  }
}

function toExportedSpan(span: FinishedSpan, resource: Resource): ExportedSpan {
  const { traceId, spanId, parentSpanId, startMs, durationMs } = span
  return {
    name: span.name,
    kind: SDK_SPAN_KINDS[span.kind],
    spanContext: () => ({ traceId, spanId, traceFlags: 1 }),
    ...(parentSpanId !== undefined && {
      parentSpanContext: { traceId, spanId: parentSpanId, traceFlags: 1 },
    }),
    parentSpanId,
    startTime: toHrTime(startMs),
    endTime: toHrTime(startMs + durationMs),
    duration: toHrTime(durationMs),
    ended: true,
    status: { code: SDK_STATUS_CODES[span.status] },
    attributes: span.attributes,
    links: span.links.map((link) => ({ context: { ...link, traceFlags: 1 } })),
    events: [],
    resource,
    instrumentationScope: SCOPE,
    instrumentationLibrary: SCOPE,
    droppedAttributesCount: 0,
    droppedEventsCount: 0,
    droppedLinksCount: 0,
  }
}
