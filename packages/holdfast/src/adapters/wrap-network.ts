/**
 * An internal option of `serve` that lets `holdfast dev` intercept outgoing requests. It is a
 * symbol, so that no configuration can set it.
 */
import type { Network } from '../base/world/index.ts'

/** The key of the option. */
export const WRAP_NETWORK: unique symbol = Symbol('wrapNetwork')

/** The options of `serve` that are not public. */
export interface InternalServeOptions {
  readonly [WRAP_NETWORK]?: (network: Network) => Network
}

/** Returns the function in the option, or one that changes nothing. */
export function networkWrapperOf(options: object): (network: Network) => Network {
  const internal: InternalServeOptions = options
  return internal[WRAP_NETWORK] ?? ((network) => network)
}
