/** `job-latency`: the time from the call that enqueues a job to its start in another process. */
import { type Benchmark, type Sample, type Sampler, valueOf } from '../method/benchmark.ts'
import type { Child } from '../method/child.ts'
import { runMaintenance } from '../method/postgres.ts'
import { measureCpu } from '../method/server-cpu.ts'
import { compareQueues, type Deployment } from './deployment.ts'
import { TYPES, type Variant } from './library.ts'

const WARM_UP_JOBS = 1_000
const CONSECUTIVE_MS = { warmUp: 1_500, rampUp: 100, sample: 400 }
const STEADY = { jobs: 60, perSecond: 60 }
/** One job of each type, spread over one polling interval. More would measure a backlog. */
const SLOW_POLLER = { jobs: TYPES.length, perSecond: TYPES.length / 2 }

/** Returns the benchmark for one variant. */
export function jobLatency(variant: Variant): Benchmark {
  const steady = `${STEADY.perSecond} jobs per second`
  return compareQueues(variant, {
    description: `the time from an enqueue to the job's start, with ${TYPES.length} types`,
    metrics: [
      { name: 'p50Ms', unit: `ms at p50, ${steady}`, better: 'lower' },
      { name: 'p95Ms', unit: `ms at p95, ${steady}`, better: 'lower' },
      { name: 'consecutiveMs', unit: 'ms at p50, consecutive jobs', better: 'lower' },
    ],
    start,
  })
}

async function start(deployment: Deployment): Promise<Sampler> {
  // The producer's round trips would add the same time to each subject, and hide the differences between the workers.
  const producer = await deployment.startProducer({ isDelayed: false })
  const worker = await deployment.startWorker()
  const load = deployment.pollsSlowly ? SLOW_POLLER : STEADY
  const warmUpJobs = deployment.pollsSlowly ? load.jobs : WARM_UP_JOBS
  await producer.run('warmUp', warmUpJobs)
  await worker.run('waitForStarts', warmUpJobs)
  await producer.run('waitUntilFinished')
  await runMaintenance(deployment.directUrl)
  await runConsecutive(producer, worker, CONSECUTIVE_MS.warmUp)
  return async () => {
    await runConsecutive(producer, worker, CONSECUTIVE_MS.rampUp)
    const consecutive = await runConsecutive(producer, worker, CONSECUTIVE_MS.sample)
    const steady = await measureCpu(deployment.servers, () => runSteady(producer, worker, load))
    await producer.run('waitUntilFinished')
    return { ...steady, consecutiveMs: valueOf(consecutive, 'p50Ms') }
  }
}

/** Enqueues each job as soon as the previous one has started. */
async function runConsecutive(producer: Child, worker: Child, ms: number): Promise<Sample> {
  await worker.run('begin')
  const endMs = performance.now() + ms
  let count = 0
  do {
    count += 1
    await Promise.all([worker.run('waitForStarts', count), producer.run('placeCount', 1)])
  } while (performance.now() < endMs)
  return worker.run('end', count)
}

async function runSteady(
  producer: Child,
  worker: Child,
  { jobs, perSecond }: typeof STEADY,
): Promise<Sample> {
  await worker.run('begin')
  const sent = await producer.run('placeAtRate', jobs, perSecond)
  await worker.run('waitForStarts', jobs)
  const started = await worker.run('end', jobs)
  return { ...started, cpuUs: valueOf(sent, 'cpuUs') + valueOf(started, 'cpuUs') }
}
