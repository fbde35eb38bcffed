/**
 * The options of a call that only Holdfast can set. They are stored under a symbol that no entry
 * point exports, so an application cannot attach them to a key that it forwards from a user.
 */
import type { CallOptions } from '../model/call.ts'

/** What Holdfast knows about a call that it makes itself. */
export interface InternalOptions {
  /** True if Holdfast generated the idempotency key, so that no user can have chosen it. */
  readonly isKeyGenerated?: boolean
  /** True if the generated key cannot be sent again after the current request has ended. */
  readonly isKeyTransient?: boolean
  /** The JSON that a Holdfast service receives, whatever the current schema makes of the input. */
  readonly stored?: { readonly json?: unknown } | undefined
}

const INTERNAL: unique symbol = Symbol('internal call options')
const NONE: InternalOptions = {}

type ExtendedOptions = CallOptions & { readonly [INTERNAL]?: InternalOptions }

/** Returns a copy of `options` that also has the internal options. */
export function withInternalOptions(options: CallOptions, internal: InternalOptions): CallOptions {
  const extended: ExtendedOptions = { ...options, [INTERNAL]: internal }
  return extended
}

/** Returns the internal options of a call. */
export function internalOptionsOf(options: ExtendedOptions): InternalOptions {
  return options[INTERNAL] ?? NONE
}
