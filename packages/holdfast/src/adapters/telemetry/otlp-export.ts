/**
 * What the exports of spans and of metrics have in common: the resource, timestamps, and bounded calls of an exporter.
 */
import type { HrTime } from '@opentelemetry/api'
import { afterUnref, nodeTimers } from '../../base/world/index.ts'
import { withoutInstrumentation } from './application-sdk.ts'

/** The longest that shutdown waits for the last export. */
const FLUSH_MS_MAX = 3_000

/** The instrumentation scope of all spans and metrics. */
export const SCOPE = { name: 'holdfast' }

/** The methods that all OpenTelemetry exporters have. A result's `code` is 0 for a success. */
export interface Exporter<Batch> {
  export(batch: Batch, done: (result: { code: number; error?: Error }) => void): void
  shutdown(): Promise<void>
}

/** The part of the SDK's `Resource` that exporters read. */
export interface Resource {
  readonly attributes: Readonly<Record<string, string>>
}

/** Creates a resource. Backends choose their views by its language. */
export function createResource(attributes: Resource['attributes']): Resource {
  const sdk = { 'telemetry.sdk.language': 'nodejs', 'telemetry.sdk.name': 'holdfast' }
  return { attributes: { ...sdk, ...attributes } }
}

/** Converts milliseconds to seconds and nanoseconds. */
export function toHrTime(ms: number): HrTime {
  return [Math.floor(ms / 1_000), Math.floor((ms % 1_000) * 1e6)]
}

/** Sends one batch. It rejects if the exporter throws, fails or takes longer than `timeoutMs`. */
export async function sendBatch<Batch>(
  exporter: Exporter<Batch>,
  batch: Batch,
  timeoutMs: number,
): Promise<void> {
  const { promise: sent, resolve, reject } = Promise.withResolvers<void>()
  const cancel = afterUnref(timeoutMs, () => reject(new Error('the export timed out')))
  try {
    withoutInstrumentation(() =>
      exporter.export(batch, ({ code, error }) => (code === 0 ? resolve() : reject(error))),
    )
    await sent
  } finally {
    cancel()
  }
}

/** Waits for the last exports and shuts the exporter down. It resolves within `FLUSH_MS_MAX`, and never rejects. */
export async function closeExporter(
  exporter: Exporter<never>,
  lastExports: Promise<unknown>,
): Promise<void> {
  const { promise: expired, resolve } = Promise.withResolvers<void>()
  const cancel = nodeTimers.after(FLUSH_MS_MAX, resolve)
  await Promise.race([expired, lastExports.then(async () => exporter.shutdown()).catch(() => {})])
  cancel()
}
