/** Runs one subject of the `sagas` benchmark. Arguments: the engine, the database's URL and the endpoint's origin. */
import { randomUUID } from 'node:crypto'
import { serve } from '../method/child.ts'
import { loadPeer } from '../method/peers.ts'
import { cpuUs, memoryUsage } from '../method/usage.ts'
import { CONCURRENCY, POOL_SIZE, type StartEngine, type Workload } from './engine.ts'

const [, , name = '', databaseUrl = '', endpointOrigin = ''] = process.argv

const startEngine =
  name === 'holdfast'
    ? (await import('./holdfast.ts')).startHoldfast
    : await loadPeer<StartEngine>('sagas.js', 'engines', name)
const engine = await startEngine({ databaseUrl, endpointOrigin, poolSize: POOL_SIZE })

serve({
  local: (ms = 0) => burst('local', ms),
  calls: (ms = 0) => burst('calls', ms),
  memory: async () => memoryUsage(),
})

/** Starts a saga whenever one completes, for `ms`, and then waits for the last ones. */
async function burst(workload: Workload, ms: number): Promise<Record<string, number>> {
  const [beforeUs, startMs] = [cpuUs(), performance.now()]
  let sagas = 0
  const runInTurn = async (): Promise<void> => {
    do {
      await engine[workload](randomUUID())
      sagas += 1
    } while (performance.now() < startMs + ms)
  }
  await Promise.all(Array.from({ length: CONCURRENCY }, runInTurn))
  return { count: sagas, seconds: (performance.now() - startMs) / 1_000, cpuUs: cpuUs() - beforeUs }
}
