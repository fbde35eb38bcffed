/**
 * `HoldfastError`, the error type for environmental failures. Each error has a code and an effect.
 *
 * Invariants:
 *   effect-none-is-certain: `effect` is 'none' only if the operation definitely had no effect. Otherwise it is
 *     'unknown'.
 *   errors-explain-without-secrets: `message` says what happened and `fix` says how to fix it. Neither contains a
 *     secret or a stack trace.
 */
import { isError } from './is-error.ts'
import { catalog } from './catalog.ts'
import type { Code, Effect } from './code.ts'

/**
 * Tells the caller whether to retry. `never` means that a retry will not help, usually because a
 * downstream service has already retried. `elsewhere` means that another instance may have
 * capacity. `later` means that no instance has capacity now.
 */
export type RetryHint = 'never' | 'elsewhere' | 'later'

/**
 * The response of an external service that caused an error. Holdfast neither logs nor forwards it.
 */
export interface ExternalResponse {
  readonly status: number
  /** Names are lowercase. `set-cookie` is removed. */
  readonly headers: Readonly<Record<string, string>>
  /**
   * The first 8,192 bytes of the decompressed body as UTF-8 text. Empty if it could not be
   * decompressed.
   */
  readonly body: string
  /** True if the body was longer than that. */
  readonly isTruncated: boolean
}

/**
 * Describes one occurrence of an error. `detail` says what happened, with the relevant value and
 * limit.
 */
export interface HoldfastErrorOptions {
  readonly detail: string
  /** The edge involved, if any, such as `orders>payments.authorize`. */
  readonly edge?: string
  /** Overrides the catalog's fix with a more specific one. */
  readonly fix?: string | undefined
  /** Overrides the catalog's default effect. */
  readonly effect?: Effect
  /** The minimum delay before a retry, in ms. It is sent as `Retry-After`. */
  readonly retryAfterMs?: number
  /** Sent to callers as `holdfast-retry`, so that retries do not multiply across hops. */
  readonly retryHint?: RetryHint | undefined
  /**
   * Machine-readable details, such as validation issues. They must be JSON and safe to send to
   * clients.
   */
  readonly data?: unknown
  readonly response?: ExternalResponse | undefined
  readonly cause?: unknown
}

/**
 * Represents an environmental failure. `code` is stable, and `effect` determines whether a retry is
 * safe.
 */
export class HoldfastError extends Error {
  override readonly name: string = 'HoldfastError'
  readonly code: Code
  readonly effect: Effect
  readonly detail: string
  readonly fix: string
  readonly edge: string | undefined
  readonly retryAfterMs: number | undefined
  readonly retryHint: RetryHint | undefined
  readonly data: unknown
  /** Set if the error was caused by a response from an external service. */
  readonly response: ExternalResponse | undefined

  constructor(code: Code, options: HoldfastErrorOptions) {
    const entry = catalog[code]
    const prefix = options.edge === undefined ? '' : `${options.edge}: `
    super(`${prefix}${entry.title}: ${options.detail}`, { cause: options.cause })
    this.code = code
    this.effect = options.effect ?? entry.effect
    this.detail = options.detail
    this.fix = options.fix ?? entry.fix
    this.edge = options.edge
    this.retryAfterMs = options.retryAfterMs
    this.retryHint = options.retryHint
    this.data = options.data
    this.response = options.response
  }
}

/** Next.js bundles several copies of the class, and one copy can receive the errors of another. */
const BRAND = Symbol.for('holdfast.error')
Object.defineProperty(HoldfastError.prototype, BRAND, { value: true })

/** Returns true if `value` is a `HoldfastError` and, if `code` is given, has that code. */
export function isHoldfastError(value: unknown, code?: Code): value is HoldfastError {
  const isKnown = value instanceof HoldfastError || isFromOtherCopy(value)
  return isKnown && (code === undefined || value.code === code)
}

/** A copy of another version can have codes that this catalog lacks. */
function isFromOtherCopy(value: unknown): value is HoldfastError {
  return isError(value) && BRAND in value && 'code' in value && isCode(value.code)
}

/** Maximum depth to which a `cause` chain is followed. */
const CAUSE_DEPTH_MAX = 8

/** Returns the first `HoldfastError` among an error and its causes. */
export function findHoldfastError(thrown: unknown): HoldfastError | undefined {
  let error = thrown
  for (let depth = 0; depth < CAUSE_DEPTH_MAX && isError(error); depth += 1) {
    if (isHoldfastError(error)) break
    try {
      error = error.cause
    } catch {
      // A getter that throws must not keep the error from being handled.
      return undefined
    }
  }
  return isHoldfastError(error) ? error : undefined
}

/**
 * Rejects a cursor or a token that a client has sent back. Unlike the HF_INPUT_INVALID of a call that
 * a handler makes, it is the mistake of the handler's own caller, so it passes through the handler.
 */
export class InvalidTokenError extends HoldfastError {
  constructor(message: string) {
    super('HF_INPUT_INVALID', {
      detail: message,
      fix: 'Pass the value exactly as you received it.',
      data: [{ path: '', message }],
    })
  }
}

/** True for a code in the catalog. */
export function isCode(value: unknown): value is Code {
  return typeof value === 'string' && Object.hasOwn(catalog, value)
}

/** Creates an HF_USAGE error. */
export function usageError(detail: string): HoldfastError {
  return new HoldfastError('HF_USAGE', { detail })
}
