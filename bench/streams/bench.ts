/**
 * `streams`: loads an event-sourced account and appends one event to it.
 *
 * Each subject has its own PostgreSQL server with the same settings, so that it pays only for its own vacuuming.
 */
import { type Benchmark, type Role, type Subject, valueOf } from '../method/benchmark.ts'
import { FIXED_HEAP_FLAGS, startChild } from '../method/child.ts'
import { runMaintenance, startPostgres } from '../method/postgres.ts'
import { cpuMetrics, measureCpu } from '../method/server-cpu.ts'
import { type Burst, rampUp, warmUpByCount } from '../method/warm-up.ts'
import { CONCURRENCY, STREAM_LENGTH } from './store.ts'

const WORKER = new URL('./worker.ts', import.meta.url)

const BURST_MS = 2_000

/** The benchmark of load-and-append. */
export const streams: Benchmark = {
  description: `${CONCURRENCY} concurrent load-and-append commands on streams of up to ${STREAM_LENGTH} events`,
  metrics: [{ name: 'rate', unit: 'commands/s', better: 'higher' }, ...cpuMetrics('command')],
  samplesPerRound: 1,
  usesPeers: true,
  subjects: [subject('emmett', 'peer'), subject('holdfast', 'other')],
}

function subject(name: string, role: Role): Subject {
  return {
    name,
    role,
    async start(resources) {
      const postgres = resources.adopt(await startPostgres(), (server) => server.stop())
      const url = await postgres.fresh('streams')
      const worker = await startChild(resources, WORKER, [name, url], FIXED_HEAP_FLAGS)
      const burst: Burst = (ms) => worker.run('burst', ms)
      await warmUpByCount(burst)
      await runMaintenance(url)
      return async () => {
        await rampUp(burst)
        const sample = await measureCpu([postgres], () => burst(BURST_MS))
        return { ...sample, rate: valueOf(sample, 'count') / valueOf(sample, 'seconds') }
      }
    },
  }
}
