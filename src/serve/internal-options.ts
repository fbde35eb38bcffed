/**
 * The options of `serve` that `holdfast dev` sets. They are symbols, so that no configuration can.
 */
import type { Network } from '../core/base/world/world.ts'
import type { ServiceHost } from '../services/host/host.ts'

/** Intercepts outgoing requests. */
export const WRAP_NETWORK: unique symbol = Symbol('wrapNetwork')

/** Receives each host. */
export const ON_HOST_STARTED: unique symbol = Symbol('onHostStarted')

/** The options of `serve` that are not public. */
export interface InternalServeOptions {
  readonly [WRAP_NETWORK]?: (network: Network) => Network
  readonly [ON_HOST_STARTED]?: (host: ServiceHost) => void
}

/** Returns the function in the option, or one that changes nothing. */
export function networkWrapperOf(options: object): (network: Network) => Network {
  const internal: InternalServeOptions = options
  return internal[WRAP_NETWORK] ?? ((network) => network)
}
