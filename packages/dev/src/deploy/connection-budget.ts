/**
 * Chooses pool sizes that fit the connections that each database server allows.
 *
 * Invariant: the budget holds during a rollout, when every service can have twice its replicas.
 * `maxSurge` does not limit that, because Kubernetes does not count pods that are terminating. A
 * migration runs before the rollout, and needs no more connections than one instance.
 */
import { connectionsPerInstance } from 'holdfast/internal'
import { listProcessGroups } from './processes.ts'
import { invalidSettings } from './settings.ts'
import type { Workload } from './workloads.ts'

/** The default of `HOLDFAST_DB_POOL_SIZE`. */
export const POOL_SIZE_DEFAULT = 10

/** With one connection, background work and requests would wait for each other. */
const POOL_SIZE_MIN = 2

/** The default number of instances, with which one can be replaced without an outage. */
export const REPLICAS_DEFAULT = 2

/** The pool size of each workload, and a description of each server's budget. */
export interface ConnectionBudget {
  readonly poolSizes: ReadonlyMap<Workload, number>
  readonly notes: readonly string[]
}

/** Returns the most connections that the instances of a workload open, on all its shards. */
export function countConnections(workload: Workload, poolSize: number, instances: number): number {
  const { service, databaseVariables } = workload
  return instances * databaseVariables.length * connectionsPerInstance(service, poolSize)
}

/**
 * Gives each workload without a `poolSize` the largest one that fits, up to the default. Workloads
 * with equal `database` settings share a server.
 *
 * @throws HF_USAGE (effect none) if none fits.
 */
export function planConnections(workloads: readonly Workload[]): ConnectionBudget {
  const poolSizes = new Map<Workload, number>()
  const servers = Map.groupBy(workloads, ({ settings: { database = {} } }) =>
    JSON.stringify([
      database.cidrs,
      database.namespace,
      database.podLabels,
      database.port,
      database.maxConnections,
    ]),
  )
  const notes = [...servers.values()].map((sharing) => {
    const max = sharing[0]?.settings.database?.maxConnections
    const total = (size: number): number =>
      sharing.flatMap(listProcessGroups).reduce((sum, { workload: each }) => {
        const { poolSize = size, replicas = REPLICAS_DEFAULT } = each.settings
        return sum + countConnections(each, poolSize, 2 * replicas)
      }, 0)
    let size = POOL_SIZE_DEFAULT
    while (size > POOL_SIZE_MIN && total(size) > (max ?? Infinity)) size -= 1
    for (const each of sharing) poolSizes.set(each, each.settings.poolSize ?? size)
    const names = sharing.map(({ name }) => name).join(', ')
    const need = `${names} can open ${total(size)} database connections during a rollout`
    if (max === undefined)
      return `${need}. Set \`database.maxConnections\` to fit the pools to your server.`
    if (total(size) <= max) return `${need}, of ${max} allowed.`
    throw invalidSettings(
      `${need}, but database.maxConnections is ${max}. Lower \`replicas\` or \`poolSize\`, allow more connections, or use a pooler`,
    )
  })
  return { poolSizes, notes }
}
