/**
 * Finds the OpenTelemetry SDK that the application has registered.
 *
 * Every copy of `@opentelemetry/api` 1.x shares its registrations through one global symbol. It is
 * read here for each operation, for three reasons: the application may register its SDK after
 * Holdfast has started, the API may not be installed, and the API's own lookup
 * ignores an SDK that was registered through an older minor version.
 */
import type * as OpenTelemetry from '@opentelemetry/api'
import { ACTIVE_SPAN } from './sdk-context.ts'

const REGISTRATIONS = Symbol.for('opentelemetry.js.api.1')

/** The context key with which the SDK's own exporters turn off instrumentation. */
const SUPPRESS_TRACING = Symbol.for('OpenTelemetry SDK Context Key SUPPRESS_TRACING')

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
