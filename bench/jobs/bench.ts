/**
 * `jobs`: commits an order together with a job, which then writes one shipment to the same database.
 *
 * It compares a service with DBOS. `../queue` compares the job queues.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { PRODUCERS } from '../events/pipeline.ts'
import type { Benchmark, Role, Subject } from '../method/benchmark.ts'
import { startChild } from '../method/child.ts'
import { runMaintenance, startPostgres } from '../method/postgres.ts'
import { cpuMetrics, measureCpu } from '../method/server-cpu.ts'
import { type Burst, rampUp, warmUpByCount } from '../method/warm-up.ts'

const WORKER = new URL('./worker.ts', import.meta.url)

const BURST_MS = 1_500
/** DBOS marks its jobs as complete after the last handler has run. */
const CLEANUP_MS = 50

/** The benchmark of jobs. */
export const jobs: Benchmark = {
  description: `${PRODUCERS} producers commit orders with jobs, until every job has committed its write`,
  metrics: [{ name: 'rate', unit: 'jobs/s, end to end', better: 'higher' }, ...cpuMetrics('job')],
  samplesPerRound: 1,
  usesPeers: true,
  subjects: [subject('dbos', 'peer'), subject('holdfast', 'other')],
}

function subject(name: string, role: Role): Subject {
  return {
    name,
    role,
    async start(resources) {
      const postgres = resources.adopt(await startPostgres(), (server) => server.stop())
      const url = await postgres.fresh('shop')
      const child = await startChild(resources, WORKER, [name, url])
      const burst: Burst = (ms) => child.run('burst', ms)
      const finishLoad = async (): Promise<void> => {
        await sleep(CLEANUP_MS)
        await runMaintenance(url)
        if (role === 'peer') child.suspend()
      }
      await warmUpByCount(burst)
      await finishLoad()
      return async () => {
        child.resume()
        await rampUp(burst)
        const sample = await measureCpu([postgres], () => burst(BURST_MS))
        await finishLoad()
        return sample
      }
    },
  }
}
