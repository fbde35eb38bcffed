/**
 * Finds the OpenTelemetry SDK that the application has registered.
 *
 * Every copy of `@opentelemetry/api` 1.x shares its registrations through one global symbol. It is
 * read here for each operation, for three reasons: the application may register its SDK after
 * Holdfast has started, a process without an SDK should not load the API, and the API's own lookup
 * ignores an SDK that was registered through an older minor version.
 */
import { createRequire } from 'node:module'
import type * as OpenTelemetry from '@opentelemetry/api'

const REGISTRATIONS = Symbol.for('opentelemetry.js.api.1')

/** The context key with which the SDK's own exporters turn off instrumentation. */
const SUPPRESS_TRACING = Symbol.for('OpenTelemetry SDK Context Key SUPPRESS_TRACING')

/** The context key of the active span. */
const ACTIVE_SPAN = Symbol.for('OpenTelemetry Context Key SPAN')

/** What the application has registered. */
export interface Registrations {
  readonly trace?: OpenTelemetry.TracerProvider
  readonly metrics?: OpenTelemetry.MeterProvider
  readonly context?: OpenTelemetry.ContextManager
}

const globals: { readonly [REGISTRATIONS]?: Registrations } = Object(globalThis)

/** Returns `undefined` if the application has registered nothing. */
export function findRegistrations(): Registrations | undefined {
  return globals[REGISTRATIONS]
}

let api: typeof OpenTelemetry | undefined
let hasWarned = false

/** Imports the API if the application has registered a tracer. Bundlers follow only this import. */
export async function prepareApi(): Promise<void> {
  if (findRegistrations()?.trace !== undefined) api ??= await import('@opentelemetry/api')
}

/** Returns the API. If the SDK came after startup, this loads it synchronously, because a span is about to start. */
export function loadApi(): typeof OpenTelemetry {
  try {
    const loaded: typeof OpenTelemetry = api ?? createRequire(import.meta.url)('@opentelemetry/api')
    api = loaded
    return loaded
  } catch (error) {
    if (!hasWarned)
      process.emitWarning(
        'Holdfast drops its spans until it has loaded @opentelemetry/api. Register the OpenTelemetry SDK before you start Holdfast.',
      )
    hasWarned = true
    prepareApi().catch(() => {})
    throw error
  }
}

/**
 * Hides `work` from automatic instrumentation. It would record each attempt again and append a
 * second `traceparent`, which makes the header invalid.
 */
export function withoutInstrumentation<T>(work: () => T): T {
  const manager = findRegistrations()?.context
  if (manager === undefined) return work()
  return manager.with(manager.active().setValue(SUPPRESS_TRACING, true), work)
}

/** Runs `work` without an active span, so that the servers and loops it starts inherit none. */
export function withoutActiveSpan<T>(work: () => T): T {
  const manager = findRegistrations()?.context
  if (manager === undefined) return work()
  return manager.with(manager.active().deleteValue(ACTIVE_SPAN), work)
}
