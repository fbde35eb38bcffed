/**
 * The identities of simulated processes. As with mutual TLS, a server learns who sent a request
 * from the network, whatever the request's headers claim.
 */
import { client, edge, type OutgoingRequest, type System } from 'holdfast/internal'

/** The name of the workload's process, and its default identity. */
export const WORKLOAD_NAME = 'client'

/** The withheld header in which the workload selects another identity for one request. */
export const ACT_AS_HEADER = 'holdfast-sim-caller'

/** Returns the verified caller of a request that a process of the service `sender` has sent. */
export function verifiedCaller(sender: string, { withheldHeaders }: OutgoingRequest): string {
  return sender === WORKLOAD_NAME ? (withheldHeaders?.[ACT_AS_HEADER] ?? sender) : sender
}

/** Edges are slow to build, and every process start needs them. */
const cache = new WeakMap<System, System>()

/**
 * Declares the workload as a client that may call every operation. If the system declares a client
 * with the workload's name, that declaration applies instead.
 */
export function withWorkloadClient(system: System): System {
  if (system.clients.some(({ name }) => name === WORKLOAD_NAME)) return system
  const cached = cache.get(system)
  if (cached !== undefined) return cached
  const uses = system.services.map(({ contract }) =>
    edge(contract, { deadline: '1s', only: 'all' }),
  )
  const extended = {
    ...system,
    clients: [...system.clients, client(WORKLOAD_NAME, { uses, assertsPrincipal: true })],
  }
  cache.set(system, extended)
  return extended
}
