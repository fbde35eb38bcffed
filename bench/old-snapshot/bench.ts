/**
 * `old-snapshot`: workflows and delayed events while a transaction holds an old snapshot, as `pg_dump` does.
 *
 * PostgreSQL keeps every row version and index entry that the snapshot might see. A statement that scans from the
 * start of an index then becomes slower with each operation. The baseline is only warmed up, to save time, so
 * whatever else makes a larger table slower also counts against the snapshot.
 */
import {
  type Benchmark,
  prefixMetrics,
  prefixSample,
  type Role,
  type Subject,
} from '../method/benchmark.ts'
import { startChild } from '../method/child.ts'
import { connected, startPostgres } from '../method/postgres.ts'
import { cpuMetrics, measureCpu } from '../method/server-cpu.ts'

const WORKER = new URL('./worker.ts', import.meta.url)

const EARLIER_OPERATIONS = 100_000
const WARM_UP_OPERATIONS = 10_000
const SAMPLE_OPERATIONS = 2_000
/** A few unmeasured operations reopen idle connections. */
const RAMP_UP_OPERATIONS = 100

/** The benchmark of work that piles up behind an old snapshot. */
export const oldSnapshot: Benchmark = {
  description: `workflows of one step and delayed events, after ${EARLIER_OPERATIONS} of each under an old snapshot`,
  metrics: [
    { name: 'workflowRate', unit: 'workflows/s', better: 'higher' },
    ...prefixMetrics('workflow', 'with one step', cpuMetrics('workflow')),
    { name: 'eventRate', unit: 'delayed events/s', better: 'higher' },
    ...prefixMetrics('event', 'delayed by 1 ms', cpuMetrics('event')),
  ],
  samplesPerRound: 1,
  usesPeers: false,
  subjects: [subject('no snapshot', 'baseline'), subject('holdfast', 'other')],
}

function subject(name: string, role: Role): Subject {
  return {
    name,
    role,
    async start(resources) {
      const postgres = resources.adopt(await startPostgres(), (server) => server.stop())
      const url = await postgres.fresh('shop')
      const worker = await startChild(resources, WORKER, [url])
      if (role !== 'baseline') {
        const holder = resources.adopt(await connected(url), (client) => client.end())
        await holder.query('begin isolation level repeatable read read only; select 1')
      }
      const earlier = role === 'baseline' ? WARM_UP_OPERATIONS : EARLIER_OPERATIONS
      await worker.run('workflow', earlier)
      await worker.run('event', earlier)
      const measure = async (kind: 'workflow' | 'event') => {
        await worker.run(kind, RAMP_UP_OPERATIONS)
        return prefixSample(
          kind,
          await measureCpu([postgres], () => worker.run(kind, SAMPLE_OPERATIONS)),
        )
      }
      return async () => ({ ...(await measure('workflow')), ...(await measure('event')) })
    },
  }
}
