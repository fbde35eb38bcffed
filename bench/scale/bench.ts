/**
 * `scale`: checks that the cost of one operation stays flat as the backlog, the inbox, the number of edges and the
 * number of partitions grow.
 *
 * There are no peers. The baseline is Holdfast in a small system, and the `holdfast` row is a large system.
 */
import { PARTITIONS as PARTITIONS_PER_EDGE } from '../../packages/holdfast/src/execution/outbox/index.ts'
import type { Benchmark, Role, Subject } from '../method/benchmark.ts'
import { type Child, FIXED_HEAP_FLAGS, startChild } from '../method/child.ts'
import { startPostgres } from '../method/postgres.ts'

interface Size {
  /** Events waiting in the outbox, and idempotency keys stored in the inbox. */
  readonly rows: number
  readonly edges: number
  readonly partitions: number
}

const SMALL: Size = { rows: 10_000, edges: 10, partitions: 1 }
const LARGE: Size = { rows: 1_000_000, edges: 1_000, partitions: 64 }

/** In a large system, V8's pretenuring decisions differ from process to process, and so would the results. */
const FLAGS = [...FIXED_HEAP_FLAGS, '--no-allocation-site-pretenuring']

/** The benchmark of how costs grow with the size of a system. */
export const scale: Benchmark = {
  description: `a large system (${describe(LARGE)}) against a small one (${describe(SMALL)})`,
  metrics: [
    { name: 'drainUs', unit: 'µs per event while draining the backlog', better: 'lower' },
    { name: 'commandUs', unit: 'µs per command with an idempotency key', better: 'lower' },
    { name: 'emitUs', unit: 'µs of CPU per command that emits an event', better: 'lower' },
    { name: 'callUs', unit: 'µs of CPU per call', better: 'lower' },
    { name: 'mapUs', unit: 'µs of CPU per edge to build the map', better: 'lower' },
    { name: 'deliverUs', unit: 'µs of CPU per event across all partitions', better: 'lower' },
  ],
  samplesPerRound: 1,
  usesPeers: false,
  subjects: [subject('small system', 'baseline', SMALL), subject('holdfast', 'other', LARGE)],
}

function describe({ rows, edges, partitions }: Size): string {
  return `rows: ${rows}, edges: ${edges}, partitions: ${partitions}`
}

function subject(name: string, role: Role, { rows, edges, partitions }: Size): Subject {
  return {
    name,
    role,
    async start(resources) {
      const postgres = resources.adopt(await startPostgres(), (server) => server.stop())
      const startWorker = async (kind: string, size: number, databases: number): Promise<Child> => {
        const urls: string[] = []
        while (urls.length < databases) urls.push(await postgres.fresh(`${kind}_${urls.length}`))
        const module = new URL(`./${kind}-worker.ts`, import.meta.url)
        return startChild(resources, module, [String(size), ...urls], FLAGS)
      }
      const subscribers = Math.ceil(partitions / PARTITIONS_PER_EDGE)
      const workers = [
        await startWorker('backlog', rows, 2),
        await startWorker('edges', edges, 0),
        await startWorker('partitions', partitions, 1 + subscribers),
      ]
      return async () => {
        const sample: Record<string, number> = {}
        for (const worker of workers) Object.assign(sample, await worker.run('sample'))
        return sample
      }
    },
  }
}
