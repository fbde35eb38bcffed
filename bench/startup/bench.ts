/**
 * `startup`, `memory` and `install`: the startup time, resident memory and disk space of a minimal service.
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
import { PEERS_DIR, RUNTIME_PACKAGE_DIR } from '../method/paths.ts'
import { startPostgres } from '../method/postgres.ts'
import { MIB } from '../method/usage.ts'
import { listDependencies, measureFootprint, packageBytes } from './footprint.ts'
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

/** The benchmark of a worker in an existing application. */
export const library: Benchmark = {
  description: 'a server whose one route enqueues a job, with a worker in the same process',
  metrics: [
    { name: 'ms', unit: 'ms to the first response', better: 'lower' },
    { name: 'idleMib', unit: 'MiB after the first response', better: 'lower' },
  ],
  samplesPerRound: 3,
  usesPeers: true,
  subjects: serviceSubjects(
    async (service) => ({
      ms: service.firstResponseMs,
      idleMib: valueOf(await usageWhenIdle(service), 'rss') / MIB,
    }),
    { program: 'worker.ts', peers: ['pg-boss', 'dbos'] },
  ),
}

/** The benchmark of disk space. */
export const install: Benchmark = {
  description: 'disk space of a minimal service with its PostgreSQL driver',
  metrics: [
    { name: 'totalMb', unit: 'MB installed, including dependencies', better: 'lower' },
    { name: 'packages', unit: 'packages installed', better: 'lower' },
    { name: 'packageMb', unit: 'MB unpacked, the runtime package alone', better: 'lower' },
  ],
  samplesPerRound: 1,
  usesPeers: true,
  subjects: [
    peerFootprint('node:http', 'baseline', ['pg']),
    peerFootprint('fastify', 'peer', ['fastify', 'pg']),
    peerFootprint('hono', 'peer', ['hono', '@hono/node-server', 'pg']),
    peerFootprint('moleculer', 'peer', ['moleculer', 'pg']),
    {
      name: 'holdfast',
      role: 'other',
      async start(resources) {
        const { packageDir } = installRuntimePackage(resources)
        const ownBytes = packageBytes(packageDir)
        const { bytes, packages } = measureFootprint(
          RUNTIME_PACKAGE_DIR,
          listDependencies(packageDir),
        )
        return async () => ({
          totalMb: (ownBytes + bytes) / 1e6,
          packages: packages + 1,
          packageMb: ownBytes / 1e6,
        })
      },
    },
  ],
}

function peerFootprint(name: string, role: Role, packageNames: readonly string[]): Subject {
  return {
    name,
    role,
    async start() {
      const { bytes, packages } = measureFootprint(PEERS_DIR, packageNames)
      return async () => ({ totalMb: bytes / 1e6, packages })
    },
  }
}

/** Returns subjects that start a new process for every sample. */
function serviceSubjects(
  measure: (service: RunningService) => Promise<Sample>,
  { program = 'hello.ts', peers = ['fastify', 'hono'] } = {},
): Subject[] {
  const subject = (name: string, role: Role): Subject => ({
    name,
    role,
    async start(resources) {
      const module =
        name === 'holdfast'
          ? installRuntimePackage(resources, program).main
          : join(PEERS_DIR, 'hello.js')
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
    ...peers.map((name) => subject(name, 'peer')),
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
