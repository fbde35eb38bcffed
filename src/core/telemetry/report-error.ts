/**
 * Reports an error that no caller receives, as an `error` event.
 */
import type { Code } from '../base/errors/code.ts'
import { isHoldfastError } from '../base/errors/error.ts'
import type { ErrorEvent, FailedWork, TelemetryListener } from './events.ts'

/** The worker in which an error has occurred. A `Runtime` is one. */
export interface ErrorSource {
  readonly work: { readonly name: string }
  readonly onTelemetry: TelemetryListener
  readonly errorHook?: ((event: ErrorEvent) => void) | undefined
}

/** The optional fields of an `error` event. */
export interface ErrorDetails {
  /** @defaultValue the code of a `HoldfastError`, and otherwise none */
  readonly code?: Code | undefined
  /** @defaultValue none */
  readonly traceId?: string | undefined
  /** @defaultValue false */
  readonly isFinal?: boolean | undefined
  /** @defaultValue none */
  readonly work?: FailedWork | undefined
  /**
   * True if another event already describes the failure to the log and to tests, as for `fail`. Only the
   * application's `onError` then receives the error.
   *
   * @defaultValue false
   */
  readonly hasOwnEvent?: boolean | undefined
}

/** `operation` names what has failed, such as `relay` or `orders.place`. */
export function reportError(
  source: ErrorSource,
  operation: string,
  error: unknown,
  details: ErrorDetails = {},
): void {
  const { code = isHoldfastError(error) ? error.code : undefined, traceId, isFinal, work } = details
  const event: ErrorEvent = {
    type: 'error',
    service: source.work.name,
    operation,
    code,
    error,
    traceId,
    ...(isFinal === true && { isFinal }),
    ...(work !== undefined && { work }),
  }
  if (details.hasOwnEvent === true) source.errorHook?.(event)
  else source.onTelemetry(event)
}
