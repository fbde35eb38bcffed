/**
 * The telemetry of the subject `holdfast, telemetry`: 10% of traces exported with OTLP, metrics for
 * every call, and one log line per request. The peer in `bench/peers/telemetry.js` does the same.
 */
import { Instruments } from '../../src/core/telemetry/process/instruments.ts'
import { createRecorder } from '../../src/services/metrics/recorder.ts'
import { MemorySink } from '../../src/core/metrics/memory-sink.ts'
import type { Service } from '../../src/services/model/service.ts'
import type { System } from '../../src/services/model/system.ts'
import type { LogSink } from '../../src/core/telemetry/logger.ts'
import type { TelemetryListener } from '../../src/core/telemetry/events.ts'
import type { Tracer } from '../../src/core/telemetry/tracer.ts'
import { registerSdk } from '../method/opentelemetry-sdk.ts'

/** What a server or a client needs to report its work. */
export interface Telemetry {
  readonly tracer: Tracer
  readonly logs: LogSink
  readonly onTelemetry: TelemetryListener
}

/** Sets up one service as `serve` does in production. */
export async function openTelemetry(
  system: System,
  service: Service,
  collector: string,
): Promise<Telemetry> {
  registerSdk(collector)
  const instruments = new Instruments({
    environment: { NODE_ENV: 'production' },
    onTelemetry: createRecorder(system, [service], new MemorySink()),
  })
  await instruments.open()
  const { logs, onTelemetry } = instruments
  return { tracer: instruments.tracerFor(service.name), logs, onTelemetry }
}
