/**
 * `events`: commits an order together with its event, and applies the event exactly once in a second database.
 *
 * The peers poll, so they are suspended while another subject is measured. A process can be suspended inside a
 * transaction, so each subject has its own PostgreSQL server.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { type Benchmark, type Role, type Subject, valueOf } from '../method/benchmark.ts'
import { startChild } from '../method/child.ts'
import { runMaintenance, startPostgres } from '../method/postgres.ts'
import { PREVIOUS, releaseFlags } from '../method/previous-release.ts'
import { cpuMetrics, measureCpu } from '../method/server-cpu.ts'
import { type Burst, rampUp, warmUpByCount } from '../method/warm-up.ts'
import { PRODUCERS } from './pipeline.ts'

const WORKER = new URL('./worker.ts', import.meta.url)

const BURST_MS = 1_000
const STEADY_LOAD_MS = 500
/** A job queue marks its jobs as complete after the last handler has run. */
const CLEANUP_MS = 50

/** The benchmark of event delivery. */
export const events: Benchmark = {
  description: `${PRODUCERS} producers commit orders with events, until the consumer has committed every event`,
  metrics: [
    { name: 'rate', unit: 'events/s, end to end', better: 'higher' },
    ...cpuMetrics('event'),
    { name: 'p50Ms', unit: "ms of latency at p50, at half the subject's rate", better: 'lower' },
    { name: 'p99Ms', unit: "ms of latency at p99, at half the subject's rate", better: 'lower' },
  ],
  samplesPerRound: 1,
  usesPeers: true,
  subjects: [
    subject('dbos', 'peer'),
    subject('pg-transactional-outbox', 'peer'),
    subject('pg-boss', 'peer'),
    subject('graphile-worker', 'peer'),
    subject(PREVIOUS, 'other'),
    subject('holdfast', 'other'),
    subject('holdfast, defer', 'other'),
    subject('holdfast, batch subscription', 'other'),
    subject('holdfast, batch subscription, defer', 'other'),
    subject('holdfast, idempotency key', 'other'),
    subject('hand-written outbox', 'baseline'),
  ],
}

function subject(name: string, role: Role): Subject {
  return {
    name,
    role,
    async start(resources) {
      const postgres = resources.adopt(await startPostgres(), (server) => server.stop())
      const urls = [await postgres.fresh('source'), await postgres.fresh('target')]
      const child = await startChild(resources, WORKER, [name, ...urls], releaseFlags(name))
      const burst: Burst = (ms) => child.run('burst', ms)
      const finishLoad = async (): Promise<void> => {
        await sleep(CLEANUP_MS)
        await runMaintenance(...urls)
        if (role === 'peer') child.suspend()
      }
      await warmUpByCount(burst)
      await finishLoad()
      return async () => {
        child.resume()
        await rampUp(burst)
        const sample = await measureCpu([postgres], () => burst(BURST_MS))
        const latency = await child.run('steadyLoad', valueOf(sample, 'rate') / 2, STEADY_LOAD_MS)
        await finishLoad()
        return { ...sample, ...latency }
      }
    },
  }
}
