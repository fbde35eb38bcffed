/**
 * `job-workers`: whether more workers drain the backlog of one type faster.
 *
 * The delay makes round trips the limit instead of CPU time. The plain jobs show the ratio that the machine permits.
 */
import type { Benchmark, Subject } from '../method/benchmark.ts'
import { startChild } from '../method/child.ts'
import { startPostgres } from '../method/postgres.ts'
import { addDelay } from './deployment.ts'

const WORKER = new URL('./scale-out-worker.ts', import.meta.url)
const DELAY_MS = 50

/** The benchmark of twelve workers against one. */
export const jobWorkers: Benchmark = {
  description: `1 or 12 workers drain no-op jobs of one type, with ${DELAY_MS} ms per round trip`,
  metrics: [{ name: 'rate', unit: 'jobs/s', better: 'higher' }],
  samplesPerRound: 1,
  usesPeers: false,
  subjects: ['plain', 'key per job', 'tenant per job'].flatMap((kind) => [
    subject(kind, 1),
    subject(kind, 12),
  ]),
}

function subject(kind: string, workers: number): Subject {
  return {
    name: `${kind}, ${workers}`,
    role: 'other',
    async start(resources) {
      const postgres = resources.adopt(await startPostgres(), (server) => server.stop())
      const directUrl = await postgres.fresh('shop')
      const url = await addDelay(resources, directUrl, DELAY_MS)
      const child = await startChild(resources, WORKER, [kind, String(workers), url, directUrl])
      await child.run('drain')
      return () => child.run('drain')
    },
  }
}
