/**
 * Makes the typed calls of a workload act as the requests of an authenticated end user.
 */
import { type AnyPrincipal, encodePrincipal, header, type Network } from 'holdfast/internal'

/**
 * Returns a network whose requests carry the principal, and ask the service to apply the rule of
 * the operation's public route.
 */
export function asEndUser(network: Network, principal: AnyPrincipal): Network {
  const added = { [header.principal]: encodePrincipal(principal), [header.authorize]: 'true' }
  return {
    listen: async (address, handler) => network.listen(address, handler),
    send: async (origin, request) => {
      const { method, path, headers, body, signal, responseBytesMax } = request
      const unchanged = { method, path, body, signal, responseBytesMax }
      return network.send(origin, { ...unchanged, headers: { ...added, ...headers } })
    },
  }
}
