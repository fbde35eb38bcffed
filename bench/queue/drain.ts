/** `drain`: how fast one worker process completes a backlog. */
import assert from 'node:assert/strict'
import type { Benchmark, Sample, Sampler } from '../method/benchmark.ts'
import { execute, queryRows } from '../method/postgres.ts'
import { measureCpu } from '../method/server-cpu.ts'
import { compareQueues, type Deployment } from './deployment.ts'
import { backlogTypes, type Variant } from './library.ts'

/** A small backlog before each sample reopens the connections that a pool has closed meanwhile. */
const RAMP_UP_JOBS = 150
const SLOW_POLLER_JOBS_PER_TYPE = 4

/** Further ways to write a row exactly once. They are not peers, so that each has its own ratio. */
const WRITERS = {
  'holdfast, batch': 'other',
  'holdfast, batch of 500': 'other',
  'holdfast, defer': 'other',
  'graphile-worker, transaction': 'other',
  'pg-boss, transaction': 'other',
  'pg-boss, shared transactions': 'other',
} as const

/** Returns the benchmark for one variant. */
export function drain(jobsPerType: number, variant: Variant): Benchmark {
  const types = variant.hasOneType ? 'one type' : `each of ${backlogTypes(variant).length} types`
  const tenants = variant.tenants === 'one per job' ? ' with a tenant each' : ''
  const keys =
    variant.keys === undefined
      ? ''
      : ` with ${variant.keys} ordered ${variant.keys === 1 ? 'key' : 'keys'}`
  const backlog = `${jobsPerType} jobs of ${types}${tenants}${keys}`
  const work = variant.writesRow ? 'write a row exactly once' : 'do nothing'
  return compareQueues(variant, {
    description: `a worker completes ${backlog}, which ${work}`,
    metrics: [{ name: 'rate', unit: 'jobs/s', better: 'higher' }],
    roles: variant.writesRow && !variant.usesDefaults ? WRITERS : {},
    start: (deployment) => start(deployment, variant, jobsPerType),
  })
}

async function start(
  deployment: Deployment,
  variant: Variant,
  jobsPerType: number,
): Promise<Sampler> {
  const producer = await deployment.startProducer({ isDelayed: false })
  const worker = await deployment.startWorker()
  const typeCount = backlogTypes(variant).length

  const drainBacklog = async (
    perType: number,
    afterFill?: () => Promise<void>,
  ): Promise<Sample> => {
    const count = perType * typeCount
    await worker.run('begin')
    // Unlike a restart, this keeps the worker's connections open.
    worker.suspend()
    await producer.run('fill', perType)
    await afterFill?.()
    const sample = await measureCpu(deployment.servers, async () => {
      const startMs = performance.now()
      worker.resume()
      await worker.run('waitForStarts', count)
      await producer.run('waitUntilFinished')
      const rate = (1_000 * count) / (performance.now() - startMs)
      return { rate, ...(await worker.run('end', count)) }
    })
    if (variant.writesRow) await verifyAndDeleteShipments(deployment.directUrl, count)
    return sample
  }

  const size = deployment.pollsSlowly ? SLOW_POLLER_JOBS_PER_TYPE : jobsPerType
  const measure: Sampler = () => drainBacklog(size, () => vacuumTables(deployment.directUrl))
  await measure()
  return async () => {
    if (!deployment.pollsSlowly) await drainBacklog(RAMP_UP_JOBS / typeCount)
    return measure()
  }
}

/** Removes earlier backlogs, and tells the planner of this one. It skips the catalog, which every connection caches. */
async function vacuumTables(url: string): Promise<void> {
  const tables = await queryRows(url, 'select relid::regclass as name from pg_stat_user_tables')
  await execute(
    url,
    `vacuum (analyze, truncate false) ${tables.map(({ name }) => name).join(', ')}`,
  )
}

async function verifyAndDeleteShipments(url: string, jobs: number): Promise<void> {
  const [found] = await queryRows(
    url,
    `with deleted as (delete from shipments returning order_id)
    select count(*)::int as shipments, count(distinct order_id)::int as orders
    from deleted`,
  )
  assert.deepEqual(found, { shipments: jobs, orders: jobs })
}
