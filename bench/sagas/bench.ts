/**
 * `sagas`: runs three-step sagas from their start to their completion, and checks that each step had one effect.
 *
 * Each subject has its own PostgreSQL server with the same settings, so that it pays only for its own vacuuming.
 */
import type { Client } from 'pg'
import {
  type Benchmark,
  type Metric,
  prefixMetrics,
  prefixSample,
  type Role,
  type Sample,
  type Subject,
  valueOf,
} from '../method/benchmark.ts'
import { type Child, FIXED_HEAP_FLAGS, startChild } from '../method/child.ts'
import { connected, startPostgres } from '../method/postgres.ts'
import { cpuMetrics, measureCpu } from '../method/server-cpu.ts'
import { MIB } from '../method/usage.ts'
import { addSleepingSagas, countCommits, takeEffectCount } from './database.ts'
import { CONCURRENCY, EFFECTS_TABLE, STEPS, type Workload } from './engine.ts'

const WORKER = new URL('./worker.ts', import.meta.url)
const ENDPOINT = new URL('./endpoint.ts', import.meta.url)

const WARM_UP_MS = 4_000
const BURST_MS = 1_500

const LABELS = { local: 'with local steps', calls: 'with calls' }

/** The benchmark of saga throughput. */
export const sagas: Benchmark = {
  description: `${CONCURRENCY} concurrent sagas of ${STEPS} local transactions, or of ${STEPS} HTTP calls`,
  metrics: [
    { name: 'localRate', unit: 'sagas/s with local steps', better: 'higher' },
    ...costMetrics('local'),
    { name: 'callsRate', unit: 'sagas/s with calls', better: 'higher' },
    ...costMetrics('calls'),
    { name: 'heapMib', unit: 'MiB of heap after garbage collection', better: 'lower' },
  ],
  samplesPerRound: 1,
  usesPeers: true,
  subjects: [
    subject('dbos', 'peer', { engine: 'dbos' }),
    subject('openworkflow', 'peer', { engine: 'openworkflow' }),
    subject('holdfast', 'other', { engine: 'holdfast' }),
    subject('holdfast, a million sleeping', 'other', { engine: 'holdfast', sleeping: 1_000_000 }),
  ],
}

function costMetrics(workload: Workload): readonly Metric[] {
  return prefixMetrics(workload, LABELS[workload], [
    ...cpuMetrics('saga'),
    { name: 'commits', unit: 'commits per saga', better: 'lower' },
  ])
}

interface Processes {
  readonly worker: Child
  readonly endpoint: Child
  readonly client: Client
  /** The servers whose CPU time is counted. */
  readonly servers: readonly { readonly pid: number }[]
}

function subject(
  name: string,
  role: Role,
  { engine, sleeping = 0 }: { readonly engine: string; readonly sleeping?: number },
): Subject {
  return {
    name,
    role,
    async start(resources) {
      const postgres = resources.adopt(await startPostgres(), (server) => server.stop())
      const url = await postgres.fresh('sagas')
      const client = resources.adopt(await connected(url), (each) => each.end())
      await client.query(EFFECTS_TABLE)
      const endpoint = await startChild(resources, ENDPOINT, [])
      const origin = `http://127.0.0.1:${valueOf(await endpoint.run('address'), 'port')}`
      const flags = [...FIXED_HEAP_FLAGS, '--expose-gc']
      const worker = await startChild(resources, WORKER, [engine, url, origin], flags)
      const processes = { worker, endpoint, client, servers: [postgres] }
      await measure(processes, 'local', WARM_UP_MS)
      await measure(processes, 'calls', WARM_UP_MS)
      if (sleeping > 0) await addSleepingSagas(client, sleeping)
      return async () => {
        const samples: Sample[] = []
        for (const workload of ['local', 'calls'] as const) {
          // A few unmeasured sagas reopen idle connections.
          await measure(processes, workload, 100)
          samples.push(await measure(processes, workload, BURST_MS))
        }
        const heapMib = valueOf(await worker.run('memory'), 'heapUsed') / MIB
        return Object.assign({ heapMib }, ...samples)
      }
    },
  }
}

/** Runs one burst. @throws if the number of effects is not the number of steps */
async function measure(
  { worker, endpoint, client, servers }: Processes,
  workload: Workload,
  ms: number,
): Promise<Sample> {
  const commitsBefore = await countCommits(client)
  const burst = await measureCpu(servers, () => worker.run(workload, ms))
  const commits = (await countCommits(client)) - commitsBefore - 1
  const count = valueOf(burst, 'count')
  const effects =
    workload === 'local'
      ? await takeEffectCount(client)
      : valueOf(await endpoint.run('takeCount'), 'count')
  if (effects !== count * STEPS)
    throw new Error(`${count} sagas of ${STEPS} steps had ${effects} effects.`)
  return prefixSample(workload, {
    ...burst,
    rate: count / valueOf(burst, 'seconds'),
    commits: commits / count,
  })
}
