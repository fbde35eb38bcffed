/**
 * Reports an error that no caller receives, as an `error` event.
 */
import { type Code, isHoldfastError } from '../base/errors/index.ts'
import type { TelemetryListener } from './events.ts'

/** The service in which an error has occurred. A `ServiceContext` is one. */
export interface ErrorSource {
  readonly service: { readonly name: string }
  readonly onTelemetry: TelemetryListener
}

/** The optional fields of an `error` event. */
export interface ErrorDetails {
  /** @defaultValue the code of a `HoldfastError`, and otherwise none */
  readonly code?: Code | undefined
  /** @defaultValue none */
  readonly traceId?: string | undefined
  /** @defaultValue false */
  readonly isFinal?: boolean | undefined
}

/** `operation` names what has failed, such as `relay` or `orders.place`. */
export function reportError(
  source: ErrorSource,
  operation: string,
  error: unknown,
  { code = isHoldfastError(error) ? error.code : undefined, traceId, isFinal }: ErrorDetails = {},
): void {
  source.onTelemetry({
    type: 'error',
    service: source.service.name,
    operation,
    code,
    error,
    traceId,
    ...(isFinal === true && { isFinal }),
  })
}
