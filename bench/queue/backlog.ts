/**
 * `drain-million`: the rate while one tenant has a large backlog, and how long another tenant's jobs wait behind it.
 *
 * The backlog never ends, so the worker holds its jobs between the samples. Suspending it would let their leases expire.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { type Benchmark, type Sampler, valueOf } from '../method/benchmark.ts'
import { runMaintenance } from '../method/postgres.ts'
import { measureCpu } from '../method/server-cpu.ts'
import { compareQueues, type Deployment } from './deployment.ts'
import { TYPES } from './library.ts'

const FILL_JOBS_PER_TYPE = 1_000
const RAMP_UP_MS = 500
const SAMPLE_MS = 2_000
/** A queue with one order would make these jobs wait for the whole backlog, so their wait counts only up to a limit. */
const SMALL = { jobs: 9, perSecond: 20, waitMsMax: 1_000 }

/** Returns the benchmark for a backlog of this size. */
export function largeBacklog(jobs: number): Benchmark {
  return compareQueues(
    { tenants: 'large and small' },
    {
      description: `one tenant has ${jobs.toLocaleString('en-US')} jobs of ${TYPES.length} types waiting, which do nothing`,
      metrics: [
        { name: 'rate', unit: 'jobs/s', better: 'higher' },
        {
          name: 'smallMs',
          unit: `ms at p50 until another tenant's job starts, counted up to ${SMALL.waitMsMax}`,
          better: 'lower',
        },
      ],
      start: (deployment) => start(deployment, jobs),
    },
  )
}

async function start(deployment: Deployment, jobs: number): Promise<Sampler> {
  const producer = await deployment.startProducer({ isDelayed: false })
  const addJobs = async (count: number): Promise<void> => {
    for (let left = Math.ceil(count / TYPES.length); left > 0; left -= FILL_JOBS_PER_TYPE)
      await producer.run('fill', Math.min(left, FILL_JOBS_PER_TYPE))
    await runMaintenance(deployment.directUrl)
  }
  await addJobs(jobs)
  const worker = await deployment.startWorker()

  const measure: Sampler = async () => {
    await worker.run('release')
    await sleep(RAMP_UP_MS)
    const sample = await measureCpu(deployment.servers, () => worker.run('countFor', SAMPLE_MS))
    await producer.run('placeAtRate', SMALL.jobs, SMALL.perSecond)
    const small = await worker.run('waitForSmallTenant', SMALL.jobs, SMALL.waitMsMax)
    await addJobs(valueOf(await worker.run('hold'), 'count'))
    return { ...sample, ...small }
  }
  await measure()
  return measure
}
