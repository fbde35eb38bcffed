/**
 * `startup` and `memory`: the startup time and resident memory of a minimal service.
 *
 * Every subject has one route that queries PostgreSQL. Holdfast also checks its migrations, as it does at every start.
 */
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import {
  type Benchmark,
  type Role,
  type Sample,
  type Subject,
  valueOf,
} from '../method/benchmark.ts'
import { PEERS_DIR } from '../method/paths.ts'
import { startPostgres } from '../method/postgres.ts'
import { MIB } from '../method/usage.ts'
import { installRuntimePackage } from './package.ts'
import { type RunningService, startService } from './service.ts'

const REQUESTS = 1_000
/** A process is idle when it uses at most `cpuMs` during one interval. */
const IDLE = { cpuMs: 10, intervalMs: 100, checksMax: 100 }

/** The benchmark of startup time. */
export const startup: Benchmark = {
  description: 'time from starting a process to its first response',
  metrics: [
    { name: 'ms', unit: 'ms to the first response', better: 'lower' },
    { name: 'cpuMs', unit: 'ms of CPU to the first response', better: 'lower' },
  ],
  samplesPerRound: 7,
  usesPeers: true,
  subjects: serviceSubjects(async (service) => ({
    ms: service.firstResponseMs,
    cpuMs: valueOf(await service.usage(), 'cpuMs'),
  })),
}

/** The benchmark of resident memory. */
export const memory: Benchmark = {
  description: 'resident memory of a minimal service',
  metrics: [
    { name: 'idleMib', unit: 'MiB after the first response', better: 'lower' },
    { name: 'laterMib', unit: `MiB after ${REQUESTS} requests`, better: 'lower' },
  ],
  samplesPerRound: 1,
  usesPeers: true,
  subjects: serviceSubjects(async (service) => {
    const idleMib = valueOf(await usageWhenIdle(service), 'rss') / MIB
    for (let n = 0; n < REQUESTS; n += 1) await service.request()
    return { idleMib, laterMib: valueOf(await service.usage(), 'rss') / MIB }
  }),
}

/** Returns subjects that start a new process for every sample. */
function serviceSubjects(measure: (service: RunningService) => Promise<Sample>): Subject[] {
  const subject = (name: string, role: Role): Subject => ({
    name,
    role,
    async start(resources) {
      const module =
        name === 'holdfast' ? installRuntimePackage(resources) : join(PEERS_DIR, 'hello.js')
      const postgres = resources.adopt(await startPostgres(), (server) => server.stop())
      const databaseUrl = await postgres.fresh('hello')
      const sample = async (): Promise<Sample> => {
        await using processes = new AsyncDisposableStack()
        return await measure(await startService(processes, module, [name], databaseUrl))
      }
      // The first start applies the migrations and fills the file system cache.
      await sample()
      return sample
    },
  })
  return [
    subject('node:http', 'baseline'),
    subject('fastify', 'peer'),
    subject('hono', 'peer'),
    subject('holdfast', 'other'),
  ]
}

/** V8 keeps compiling in the background after the first response, and then releases that memory. */
async function usageWhenIdle(service: RunningService): Promise<Sample> {
  let previous = await service.usage()
  for (let check = 0; check < IDLE.checksMax; check += 1) {
    await sleep(IDLE.intervalMs)
    const current = await service.usage()
    if (valueOf(current, 'cpuMs') - valueOf(previous, 'cpuMs') <= IDLE.cpuMs) return current
    previous = current
  }
  throw new Error(`The service did not become idle within ${IDLE.checksMax * IDLE.intervalMs} ms.`)
}
