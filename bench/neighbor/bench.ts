/** `neighbor`: one tenant's latencies, alone and beside a tenant that sends failing events and slow workflows. */
import { type Benchmark, type Subject, valueOf } from '../method/benchmark.ts'
import { startChild } from '../method/child.ts'
import { startPostgres } from '../method/postgres.ts'
import { quantile } from '../method/statistics.ts'
import { add, load } from './load.ts'

const WARM_UP_MS = 4_000
const SAMPLE_MS = 4_000

/** The benchmark of the isolation of tenants. */
export const neighbor: Benchmark = {
  description:
    "a tenant's latencies while another one uses its whole quota for failing events and slow workflows",
  metrics: [
    { name: 'requestP99Ms', unit: 'ms, 99th percentile of a request', better: 'lower' },
    {
      name: 'deliveryP99Ms',
      unit: 'ms, 99th percentile from the request to the subscriber',
      better: 'lower',
    },
    {
      name: 'eventLoopP99Ms',
      unit: "ms, 99th percentile of the event loop's delay",
      better: 'lower',
    },
    { name: 'nodeCpuPercent', unit: '% of a core that Node uses', better: 'lower' },
  ],
  samplesPerRound: 1,
  usesPeers: false,
  subjects: [
    subject('alone', 'baseline', 0),
    subject('neighbor, 1 event per request', 'other', 1),
    subject('neighbor, 20 events per request', 'other', 20),
  ],
}

function subject(name: string, role: Subject['role'], failingEvents: number): Subject {
  return {
    name,
    role,
    async start(resources) {
      const postgres = await startPostgres()
      resources.defer(() => postgres.stop())
      const url = await postgres.fresh('office')
      const child = await startChild(resources, new URL('./worker.ts', import.meta.url), [url])
      // The neighbor's backlog must not use the CPU while another subject is measured.
      const run = async (ms: number) => {
        child.resume()
        const origin = `http://127.0.0.1:${valueOf(await child.run('begin'), 'port')}`
        const [results] = await Promise.all([
          load(ms, () => add(origin, 'acme', 1)),
          failingEvents > 0 && load(ms, () => add(origin, 'evil', failingEvents)),
        ])
        const sample = await child.run('end', results.filter((each) => each !== undefined).length)
        child.suspend()
        return {
          ...sample,
          requestP99Ms: quantile(
            results.map((each) => each ?? Infinity),
            0.99,
          ),
        }
      }
      await run(WARM_UP_MS)
      return async () => {
        await run(1_000)
        return run(SAMPLE_MS)
      }
    },
  }
}
