/**
 * The client for programs that are not Holdfast services.
 */
import type { Call } from '../model/index.ts'
import { type ClientOptions, createClient as createCall } from '../rpc/index.ts'
import { applicationTracer } from './telemetry/joining-tracer.ts'

/**
 * Creates a client for a program that is not a Holdfast service. Services accept its calls only if
 * the system declares it under `name`, with `client`. A call has a principal only if it passes one,
 * even if it is made inside a handler.
 *
 * If the application has an OpenTelemetry SDK, each call is a child of its active span.
 *
 * @example
 * const call = createClient({ world, name: 'support', resolve: () => 'http://payments:8080' })
 * const receipt = await call(pay.authorize, { orderId: 'o1', cents: 500 })
 */
export function createClient(options: ClientOptions): Call {
  return createCall(options, applicationTracer(options.name ?? 'anonymous'))
}
