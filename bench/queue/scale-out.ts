/**
 * `job-workers`: whether more workers drain the backlog of one type faster.
 *
 * The delay makes round trips the limit instead of CPU time. The plain jobs show the ratio that the machine permits.
 */
import type { Benchmark, Sample, Subject } from '../method/benchmark.ts'
import { startChild } from '../method/child.ts'
import { PREVIOUS, releaseFlags } from '../method/previous-release.ts'
import { warmUp } from '../method/warm-up.ts'
import { addDelay, startQueueServer } from './deployment.ts'

const WORKER = new URL('./scale-out-worker.ts', import.meta.url)
const DELAY_MS = 50
const COMMIT_MS = 5

interface Setup {
  readonly kind: string
  readonly workers: number
  /** The number of measured jobs. */
  readonly jobsPerWorker: number
  readonly delayMs?: number
  readonly commitMs?: number
}

/** The benchmark of twelve workers against one. */
export const jobWorkers: Benchmark = compare(
  `1 or 12 workers drain no-op jobs of one type, with ${DELAY_MS} ms per round trip`,
  ['plain', 'key per job', 'tenant per job'].flatMap((kind) => {
    const setup = { kind, workers: 12, jobsPerWorker: 200, delayMs: DELAY_MS }
    return [subject(`${kind}, 1`, { ...setup, workers: 1 }), subject(`${kind}, 12`, setup)]
  }),
)

/** The benchmark that shows whether the claims of one type wait for each other's commits. */
export const jobWorkersSlowCommit: Benchmark = compare(
  `12 workers drain no-op jobs of one type, with ${COMMIT_MS} ms per commit`,
  [PREVIOUS, 'holdfast'].map((name) =>
    subject(name, { kind: 'plain', workers: 12, jobsPerWorker: 500, commitMs: COMMIT_MS }),
  ),
)

function compare(description: string, subjects: readonly Subject[]): Benchmark {
  return {
    description,
    metrics: [{ name: 'rate', unit: 'jobs/s', better: 'higher' }],
    samplesPerRound: 1,
    usesPeers: false,
    subjects,
  }
}

function subject(
  name: string,
  { kind, workers, jobsPerWorker, delayMs = 0, commitMs = 0 }: Setup,
): Subject {
  return {
    name,
    role: 'other',
    async start(resources) {
      const postgres = await startQueueServer(resources, commitMs)
      const directUrl = await postgres.fresh('shop')
      const url = await addDelay(resources, directUrl, delayMs)
      const args = [kind, String(workers), url, directUrl]
      const child = await startChild(resources, WORKER, args, releaseFlags(name))
      const drain = (): Promise<Sample> => child.run('drain', jobsPerWorker)
      await warmUp(drain)
      return drain
    },
  }
}
