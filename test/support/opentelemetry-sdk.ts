/** The OpenTelemetry setup of an application. */
import { context, trace } from '@opentelemetry/api'
import { AsyncLocalStorageContextManager } from '@opentelemetry/context-async-hooks'
import { OTLPTraceExporter } from '@opentelemetry/exporter-trace-otlp-http'
import { BatchSpanProcessor, TracerProvider } from '@opentelemetry/sdk-trace'

/** An SDK that is registered until it is disposed of. */
export interface RegisteredSdk extends AsyncDisposable {
  /** Resolves when the collector has all spans that have ended. */
  flush(): Promise<void>
}

/** Registers an SDK that sends its spans as JSON to the collector at `origin`. */
export function registerSdk(origin: string): RegisteredSdk {
  const exporter = new OTLPTraceExporter({ url: `${origin}/v1/traces`, timeoutMillis: 120_000 })
  const processor = new BatchSpanProcessor({
    exporter,
    scheduledDelayMillis: 100,
    exportTimeoutMillis: 120_000,
  })
  const provider = new TracerProvider({ spanProcessors: [processor] })
  context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable())
  trace.setGlobalTracerProvider(provider)
  return {
    async flush() {
      await processor.forceFlush()
      // The processor does not wait for a batch that it had already begun to send.
      await exporter.forceFlush()
    },
    async [Symbol.asyncDispose]() {
      trace.disable()
      context.disable()
      await provider.shutdown()
    },
  }
}
