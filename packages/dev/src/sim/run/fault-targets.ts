/**
 * Collects the possible fault targets of one run and the operations that faults affected, for the
 * coverage report.
 */
import type { System } from 'holdfast/internal'
import type { SimulatedNetwork } from '../network/network.ts'
import type { SimulatedFeature } from '../features/simulated-feature.ts'
import type { FaultTargets } from '../kernel/faults/coverage.ts'
import type { SeedResult } from './results.ts'
import type { Cluster } from '../cluster/cluster.ts'
import { findOperationName, listOperations } from '../checks/operations.ts'

/** Returns the coverage fields of a seed's result. */
export function collectFaultTargets(
  system: System,
  { processes, servers, features }: Cluster & { readonly features: readonly SimulatedFeature[] },
  network: SimulatedNetwork,
  hasBroker: boolean,
): Pick<SeedResult, 'faultTargets' | 'operationsFaulted'> {
  const faultTargets: FaultTargets = {
    edges: network.edges,
    processes: processes.map(({ name }) => name),
    // Every program is given a database, even if it never connects.
    databases: [...servers].filter(([, { isUsed }]) => isUsed).map(([name]) => name),
    synchronous: [...servers.values()]
      .filter(({ replication }) => replication.isSynchronous)
      .map(({ name }) => name),
    brokered: hasBroker
      ? system.eventEdges
          .filter(({ topic, isPushed }) => topic === undefined && !isPushed)
          .map(({ name }) => name)
      : [],
    operations: listOperations(system),
    serviceOf: Object.fromEntries(
      processes
        .filter(({ name, service }) => name !== service)
        .map(({ name, service }) => [name, service]),
    ),
  }
  for (const feature of features) Object.assign(faultTargets, feature.faultTargets)
  const operationsFaulted = network.faultedMessages.flatMap(({ kind, target, request }) => {
    const operation = findOperationName(system, target, request)
    return operation === undefined ? [] : [`${kind} ${operation}`]
  })
  return { faultTargets, operationsFaulted }
}
