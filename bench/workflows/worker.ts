/**
 * Runs one subject of the `workflows` benchmark. Arguments: its name, the database's URL, the endpoint's origin and the
 * port of the engine's server.
 */
import { randomBytes, randomUUID } from 'node:crypto'
import { serve } from '../method/child.ts'
import { loadPeer } from '../method/peers.ts'
import { cpuUs } from '../method/usage.ts'
import { CONCURRENCY, POOL_SIZE, type StartEngine, type Workload } from './engine.ts'

const [, , name = '', databaseUrl = '', endpointOrigin = '', serverPort] = process.argv

const options = { databaseUrl, endpointOrigin, poolSize: POOL_SIZE, serverPort: Number(serverPort) }
const engine = name.startsWith('holdfast')
  ? await (
      await import('./holdfast.ts')
    ).startHoldfast(
      options,
      name.endsWith('defer') ? 'defer' : name.endsWith('steps') ? 'sdk' : 'query',
      name.endsWith('encrypted')
        ? { HOLDFAST_ENCRYPTION_KEYS: randomBytes(32).toString('hex') }
        : {},
    )
  : await (
      await loadPeer<StartEngine>('workflows.js', 'engines', name)
    )(options)

serve({
  local: (ms = 0) => burst('local', ms),
  calls: (ms = 0) => burst('calls', ms),
})

/** Starts a workflow whenever one completes, for `ms`, and then waits for the last ones. */
async function burst(workload: Workload, ms: number): Promise<Record<string, number>> {
  const [beforeUs, startMs] = [cpuUs(), performance.now()]
  let workflows = 0
  const runInTurn = async (): Promise<void> => {
    do {
      await engine[workload](randomUUID())
      workflows += 1
    } while (performance.now() < startMs + ms)
  }
  await Promise.all(Array.from({ length: CONCURRENCY }, runInTurn))
  return {
    count: workflows,
    seconds: (performance.now() - startMs) / 1_000,
    cpuUs: cpuUs() - beforeUs,
  }
}
