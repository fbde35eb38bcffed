/**
 * `rebuild`: clears a projection and applies the whole history to it again.
 */
import { type Benchmark, type Role, type Subject, valueOf } from '../method/benchmark.ts'
import { FIXED_HEAP_FLAGS, startChild } from '../method/child.ts'
import { startPostgres } from '../method/postgres.ts'
import { cpuMetrics, measureCpu } from '../method/server-cpu.ts'
import { ACCOUNTS, EVENTS_PER_ACCOUNT } from './rebuild-store.ts'

const WORKER = new URL('./rebuild-worker.ts', import.meta.url)
const EVENTS = ACCOUNTS * EVENTS_PER_ACCOUNT

/** The benchmark of projection rebuilds. */
export const rebuild: Benchmark = {
  description: `Rebuilds the balances of ${ACCOUNTS} accounts from ${EVENTS} events`,
  metrics: [{ name: 'rate', unit: 'events/s', better: 'higher' }, ...cpuMetrics('event')],
  samplesPerRound: 1,
  usesPeers: true,
  subjects: [
    subject('emmett', 'peer'),
    subject('holdfast', 'other'),
    subject('holdfast-per-event', 'other'),
  ],
}

function subject(name: string, role: Role): Subject {
  return {
    name,
    role,
    async start(resources) {
      const postgres = resources.adopt(await startPostgres(), (server) => server.stop())
      const url = await postgres.fresh('rebuild')
      const worker = await startChild(resources, WORKER, [name, url], FIXED_HEAP_FLAGS)
      await worker.run('load')
      await worker.run('rebuild')
      return async () => {
        const result = await measureCpu([postgres], async () => ({
          ...(await worker.run('rebuild')),
          count: EVENTS,
        }))
        return { ...result, rate: EVENTS / valueOf(result, 'seconds') }
      }
    },
  }
}
