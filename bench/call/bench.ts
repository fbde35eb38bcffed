/**
 * `call`: a small JSON request between two processes over loopback, with 1, 32 and 256 concurrent callers.
 *
 * The primary metric is the CPU time of both processes, which depends less on other load than throughput does.
 */
import { mkdtempDisposableSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { ensureCertificates } from '../../packages/dev/src/cli/certs/dev-certificates.ts'
import {
  type Benchmark,
  type Role,
  type Sample,
  type Subject,
  valueOf,
} from '../method/benchmark.ts'
import { type Child, startChild } from '../method/child.ts'
import { startCollector } from '../method/collector.ts'

/** Pairs of concurrency and duration in ms. V8 reoptimizes when the load changes, so every load is warmed up. */
const WARM_UP = [
  [1, 300],
  [256, 1_000],
  [32, 2_500],
] as const
const SAMPLE_MS = 100
/** An unmeasured run before each sample refills the CPU caches. */
const RAMP_UP_MS = 10

/** The benchmark of calls between services. */
export const call: Benchmark = {
  description: 'a small JSON request between two processes over loopback',
  metrics: [
    { name: 'cpuUs', unit: 'µs of CPU per call, both processes, 32 callers', better: 'lower' },
    { name: 'rate32', unit: 'calls/s, 32 callers', better: 'higher' },
    { name: 'p99Us', unit: 'µs of latency at p99, 32 callers', better: 'lower' },
    { name: 'rate1', unit: 'calls/s, 1 caller', better: 'higher' },
    { name: 'rate256', unit: 'calls/s, 256 callers', better: 'higher' },
    { name: 'failed', unit: '% of calls that failed', better: 'lower' },
  ],
  samplesPerRound: 3,
  usesPeers: true,
  subjects: [
    subject('trpc', 'peer'),
    subject('orpc', 'peer'),
    subject('connect', 'peer'),
    subject('hono + undici', 'peer'),
    subject('fastify + undici', 'peer'),
    subject('node:http + undici', 'baseline'),
    subject('holdfast', 'other'),
    subject('node:https + undici, mutual TLS', 'other'),
    subject('holdfast, mutual TLS', 'other'),
    subject('moleculer (TCP, policies)', 'peer'),
    subject('moleculer (TCP)', 'peer'),
    subject('nestjs (TCP)', 'peer'),
    subject('grpc-js', 'peer'),
    // These two export traces, record metrics and write logs.
    subject('holdfast, telemetry', 'other'),
    subject('fastify + undici, telemetry', 'other'),
  ],
}

/** The two processes of one subject. */
interface Pair {
  readonly server: Child
  readonly client: Child
}

/** Starts the server and the client of the named subject. */
async function startPair(resources: AsyncDisposableStack, name: string): Promise<Pair> {
  const extra = name.endsWith('mutual TLS') ? [await createCertificates(resources)] : []
  if (name.endsWith('telemetry')) extra.push(await startCollector(resources))
  const start = (file: string, ...args: readonly string[]): Promise<Child> =>
    startChild(resources, new URL(file, import.meta.url), [name, ...args, ...extra])
  const server = await start('./server.ts')
  const client = await start('./client.ts', String(valueOf(await server.run('port'), 'port')))
  return { server, client }
}

/** Issues the certificates of `echo` and `bench`, and returns their folder. */
async function createCertificates(resources: AsyncDisposableStack): Promise<string> {
  const { path } = resources.use(mkdtempDisposableSync(join(tmpdir(), 'holdfast-bench-')))
  await ensureCertificates(path, ['echo', 'bench'])
  return join(path, 'certs')
}

function subject(name: string, role: Role): Subject {
  return {
    name,
    role,
    async start(resources) {
      const pair = await startPair(resources, name)
      for (const [callers, ms] of WARM_UP) await pair.client.run('callFor', callers, ms)
      return () => sample(pair)
    },
  }
}

async function sample(pair: Pair): Promise<Sample> {
  const high = await measure(pair, 256)
  const medium = await measure(pair, 32)
  const single = await measure(pair, 1)
  const total = (key: string): number =>
    valueOf(high, key) + valueOf(medium, key) + valueOf(single, key)
  return {
    cpuUs: valueOf(medium, 'cpuUs') / valueOf(medium, 'succeeded'),
    rate32: valueOf(medium, 'rate'),
    p99Us: valueOf(medium, 'p99Us'),
    rate1: valueOf(single, 'rate'),
    rate256: valueOf(high, 'rate'),
    failed: (100 * total('failed')) / (total('failed') + total('succeeded')),
  }
}

async function measure({ server, client }: Pair, callers: number): Promise<Sample> {
  await client.run('callFor', callers, RAMP_UP_MS)
  const serverBeforeUs = valueOf(await server.run('cpu'), 'cpuUs')
  const result = await client.run('callFor', callers, SAMPLE_MS)
  const serverUs = valueOf(await server.run('cpu'), 'cpuUs') - serverBeforeUs
  return { ...result, cpuUs: valueOf(result, 'cpuUs') + serverUs }
}
