/**
 * `workflows`: runs three-step workflows from their start to their completion, and checks that each step had one effect.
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
import { type Child, startChild } from '../method/child.ts'
import { connected, startPostgres } from '../method/postgres.ts'
import { PREVIOUS, releaseFlags } from '../method/previous-release.ts'
import { cpuMetrics, measureCpu } from '../method/server-cpu.ts'
import { warmUp } from '../method/warm-up.ts'
import { countCommits, takeEffectCount } from './database.ts'
import { CONCURRENCY, EFFECTS_TABLE, STEPS, type Workload } from './engine.ts'
import { startRestate, type StartServer, startTemporal } from './servers.ts'

const WORKER = new URL('./worker.ts', import.meta.url)
const ENDPOINT = new URL('./endpoint.ts', import.meta.url)

const WARM_UP_BURST_MS = 700
const BURST_MS = 1_500

const WORKLOADS = ['local', 'calls'] as const
const LABELS = { local: 'with local steps', calls: 'with calls' }

/** The benchmark of workflow throughput. */
export const workflows: Benchmark = {
  description: `${CONCURRENCY} concurrent workflows of ${STEPS} local transactions, or of ${STEPS} HTTP calls`,
  metrics: [
    { name: 'localRate', unit: 'workflows/s with local steps', better: 'higher' },
    ...costMetrics('local'),
    { name: 'callsRate', unit: 'workflows/s with calls', better: 'higher' },
    ...costMetrics('calls'),
  ],
  samplesPerRound: 1,
  usesPeers: true,
  subjects: [
    subject('temporal', 'peer', startTemporal),
    subject('restate', 'peer', startRestate),
    subject('dbos', 'peer'),
    subject('openworkflow', 'peer'),
    subject(PREVIOUS, 'other'),
    subject('holdfast', 'other'),
    subject('holdfast, encrypted', 'other'),
    subject('holdfast, defer', 'other'),
    subject('holdfast, SDK steps', 'other'),
  ],
}

function costMetrics(workload: Workload): readonly Metric[] {
  return prefixMetrics(workload, LABELS[workload], [
    ...cpuMetrics('workflow', "PostgreSQL and the engine's server"),
    { name: 'commits', unit: 'commits in PostgreSQL per workflow', better: 'lower' },
  ])
}

interface Processes {
  readonly worker: Child
  readonly endpoint: Child
  readonly client: Client
  /** The servers whose CPU time is counted. */
  readonly servers: readonly { readonly pid: number }[]
}

function subject(name: string, role: Role, startServer?: StartServer): Subject {
  return {
    name,
    role,
    async start(resources) {
      const server = await startServer?.(resources)
      const postgres = resources.adopt(await startPostgres(), (each) => each.stop())
      const url = await postgres.fresh('workflows')
      const client = resources.adopt(await connected(url), (each) => each.end())
      await client.query(EFFECTS_TABLE)
      const endpoint = await startChild(resources, ENDPOINT, [])
      const origin = `http://127.0.0.1:${valueOf(await endpoint.run('address'), 'port')}`
      const args = [name, url, origin, String(server?.port ?? 0)]
      const worker = await startChild(resources, WORKER, args, releaseFlags(name))
      const servers = server === undefined ? [postgres] : [postgres, server]
      const processes = { worker, endpoint, client, servers }
      for (const workload of WORKLOADS) {
        const rates = await warmUp(() => measure(processes, workload, WARM_UP_BURST_MS))
        console.error(
          `  warm-up ${LABELS[workload]}: ${rates.map(Math.round).join(', ')} workflows/s`,
        )
      }
      return async () => {
        const samples: Sample[] = []
        for (const workload of WORKLOADS) {
          // A few unmeasured workflows reopen idle connections.
          await measure(processes, workload, 100)
          samples.push(prefixSample(workload, await measure(processes, workload, BURST_MS)))
        }
        return Object.assign({}, ...samples)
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
    throw new Error(`${count} workflows of ${STEPS} steps had ${effects} effects.`)
  return { ...burst, rate: count / valueOf(burst, 'seconds'), commits: commits / count }
}
