/**
 * Where the faults of one run could have struck and where they did, for the coverage report.
 */
import type { System } from 'holdfast/internal'
import type { SimulatedNetwork } from '../network/network.ts'
import type { SeedResult } from '../options.ts'
import type { Plant } from '../cluster.ts'
import { operationIn, operationsOf } from '../shrink/operations.ts'

/** The coverage fields of a seed's result. */
export function faultPlaces(
  system: System,
  { everybody, servers }: Plant,
  network: SimulatedNetwork,
  hasBroker: boolean,
): Pick<SeedResult, 'places' | 'operationsStruck'> {
  const places = {
    edges: network.edges,
    processes: everybody.map(({ name }) => name),
    databases: [...servers.keys()],
    brokered: hasBroker ? system.eventEdges.map(({ name }) => name) : [],
    operations: operationsOf(system),
    serviceOf: Object.fromEntries(
      everybody
        .filter(({ name, service }) => name !== service)
        .map(({ name, service }) => [name, service]),
    ),
  }
  const operationsStruck = network.messagesStruck.flatMap(({ kind, target, request }) => {
    const operation = operationIn(system, target, request)
    return operation === undefined ? [] : [`${kind} ${operation}`]
  })
  return { places, operationsStruck }
}
