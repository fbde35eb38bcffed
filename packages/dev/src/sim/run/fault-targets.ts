/**
 * Collects the possible fault targets of one run and the operations that faults affected, for the
 * coverage report.
 */
import type { System } from 'holdfast/internal'
import type { SimulatedNetwork } from '../network/network.ts'
import type { SeedResult } from './results.ts'
import type { Cluster } from '../cluster/cluster.ts'
import { findOperationName, listOperations } from '../checks/operations.ts'

/** Returns the coverage fields of a seed's result. */
export function collectFaultTargets(
  system: System,
  { processes, servers, readReplicas, sharded }: Cluster,
  network: SimulatedNetwork,
  hasBroker: boolean,
): Pick<SeedResult, 'faultTargets' | 'operationsFaulted'> {
  const faultTargets = {
    edges: network.edges,
    processes: processes.map(({ name }) => name),
    // Every program is given a database, even if it never connects.
    databases: [...servers].filter(([, { isUsed }]) => isUsed).map(([name]) => name),
    synchronous: [...servers.values()]
      .filter(({ replication }) => replication.isSynchronous)
      .map(({ name }) => name),
    streamingReplicas: readReplicas.names,
    shards: sharded.flatMap(({ shards }) => shards.map(({ server }) => server.name)),
    brokered: hasBroker ? system.eventEdges.map(({ name }) => name) : [],
    operations: listOperations(system),
    serviceOf: Object.fromEntries(
      processes
        .filter(({ name, service }) => name !== service)
        .map(({ name, service }) => [name, service]),
    ),
  }
  const operationsFaulted = network.faultedMessages.flatMap(({ kind, target, request }) => {
    const operation = findOperationName(system, target, request)
    return operation === undefined ? [] : [`${kind} ${operation}`]
  })
  return { faultTargets, operationsFaulted }
}
