/**
 * `transfer`: an idempotent money transfer over HTTP, on a local database and on one that is 1 ms away.
 *
 * The CPU time is that of the serving process and PostgreSQL. The client and the proxy that adds the delay are not
 * counted, but they share the machine's cores.
 */
import {
  type Benchmark,
  type Metric,
  prefixMetrics,
  prefixSample,
  type Role,
  type Sampler,
  type Subject,
  valueOf,
} from '../method/benchmark.ts'
import { startChild } from '../method/child.ts'
import { startPostgres } from '../method/postgres.ts'
import { cpuMetrics, measureCpu } from '../method/server-cpu.ts'

const SERVER = new URL('./server.ts', import.meta.url)
const CLIENT = new URL('./client.ts', import.meta.url)
const PROXY = new URL('./delay-proxy.ts', import.meta.url)

const CALLERS = 32
const DELAY_MS = 1
/** V8 optimizes after a number of calls. After 3,000 transfers, the CPU time of each is still falling. */
const WARM_UP_TRANSFERS = 15_000
const SAMPLE_MS = 600
const SINGLE_CALLER_MS = 150
/** An unmeasured run before each sample reopens idle connections, and fills their caches. */
const RAMP_UP_MS = 700

/** The throughput that the sampler of `startTransfers` reports. */
export const RATE: Metric = {
  name: 'rate',
  unit: `transfers/s, ${CALLERS} callers`,
  better: 'higher',
}

const DETAILS: readonly Metric[] = [
  ...cpuMetrics('transfer'),
  { name: 'p50Us', unit: 'µs of latency at p50, 1 caller', better: 'lower' },
  { name: 'p99Us', unit: `µs of latency at p99, ${CALLERS} callers`, better: 'lower' },
  { name: 'failed', unit: 'calls that failed in a sample', better: 'lower' },
]

/** The benchmark of a command that does real work. */
export const transfer: Benchmark = {
  description: 'an idempotent money transfer of four statements, over HTTP and on PostgreSQL',
  metrics: [
    RATE,
    ...DETAILS,
    ...prefixMetrics('delayed', `with ${DELAY_MS} ms of delay`, [RATE, ...DETAILS]),
    { name: 'addedMs', unit: 'ms for which the proxy really held a request', better: 'lower' },
  ],
  samplesPerRound: 2,
  usesPeers: false,
  subjects: [
    subject('fastify + pg', 'baseline'),
    subject('holdfast', 'other'),
    subject('holdfast, defer', 'other'),
  ],
}

function subject(name: string, role: Role): Subject {
  return {
    name,
    role,
    async start(resources) {
      const postgres = resources.adopt(await startPostgres(), (server) => server.stop())
      const local = await startTransfers(resources, name, await postgres.fresh('local'), [postgres])
      const url = new URL(await postgres.fresh('delayed'))
      const proxy = await startChild(resources, PROXY, [url.port, String(DELAY_MS)])
      url.port = String(valueOf(await proxy.run('port'), 'port'))
      const delayed = await startTransfers(resources, name, url.href, [postgres])
      await proxy.run('takeDelay')
      return async () => ({
        ...(await local()),
        ...prefixSample('delayed', await delayed()),
        ...(await proxy.run('takeDelay')),
      })
    },
  }
}

/** Starts and warms up the server and the client of the named subject. The CPU time of `servers` is counted. */
export async function startTransfers(
  resources: AsyncDisposableStack,
  name: string,
  databaseUrl: string,
  servers: readonly { readonly pid: number }[],
): Promise<Sampler> {
  const server = await startChild(resources, SERVER, [name, databaseUrl])
  const port = valueOf(await server.run('port'), 'port')
  const client = await startChild(resources, CLIENT, [name, String(port)])
  const readCpuUs = async (): Promise<number> => valueOf(await server.run('cpu'), 'cpuUs')
  await client.run('callFor', 1, SINGLE_CALLER_MS)
  for (let count = 0; count < WARM_UP_TRANSFERS;)
    count += Math.max(valueOf(await client.run('callFor', CALLERS, 1_000), 'succeeded'), 100)
  return async () => {
    await client.run('callFor', CALLERS, RAMP_UP_MS)
    const loaded = await measureCpu(servers, async () => {
      const beforeUs = await readCpuUs()
      const calls = await client.run('callFor', CALLERS, SAMPLE_MS)
      const cpuUs = (await readCpuUs()) - beforeUs
      return { ...calls, count: valueOf(calls, 'succeeded'), cpuUs }
    })
    const single = await client.run('callFor', 1, SINGLE_CALLER_MS)
    return { ...loaded, p50Us: valueOf(single, 'p50Us') }
  }
}
