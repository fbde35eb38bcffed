/** `drain`: how fast one worker process completes a backlog. */
import assert from 'node:assert/strict'
import type { Benchmark, Role, Sample, Sampler } from '../method/benchmark.ts'
import { execute, queryRows } from '../method/postgres.ts'
import { measureCpu } from '../method/server-cpu.ts'
import { CPU_METRICS, deploy, describeVariant, queueRoles, type Variant } from './deployment.ts'
import { TYPES } from './library.ts'

/** A small backlog before each sample reopens the connections that a pool has closed meanwhile. */
const RAMP_UP_JOBS_PER_TYPE = 5

/** Returns the benchmark for one variant. */
export function drain(jobsPerType: number, variant: Variant): Benchmark {
  const roles: Record<string, Role> = {
    ...queueRoles(variant),
    ...(variant.writesRow && {
      'holdfast, defer': 'other',
      'pg-boss, shared transactions': 'other',
    }),
  }
  const backlog = `${jobsPerType} jobs of each of ${TYPES.length} types`
  const work = variant.writesRow ? 'write a row exactly once' : 'do nothing'
  return {
    description: `a worker completes ${backlog}, which ${work}${describeVariant(variant)}`,
    metrics: [{ name: 'rate', unit: 'jobs/s', better: 'higher' }, ...CPU_METRICS],
    samplesPerRound: 1,
    usesPeers: true,
    subjects: Object.entries(roles).map(([name, role]) => ({
      name,
      role,
      start: (resources) => start(resources, name, variant, jobsPerType),
    })),
  }
}

async function start(
  resources: AsyncDisposableStack,
  subject: string,
  variant: Variant,
  jobsPerType: number,
): Promise<Sampler> {
  const deployment = await deploy(resources, subject, variant)
  const producer = await deployment.startProducer({ isDelayed: false })
  const worker = await deployment.startWorker()

  const drainBacklog = async (
    perType: number,
    afterFill?: () => Promise<void>,
  ): Promise<Sample> => {
    const count = perType * TYPES.length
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

  const measure: Sampler = () => drainBacklog(jobsPerType, () => vacuumTables(deployment.directUrl))
  await measure()
  return async () => {
    await drainBacklog(RAMP_UP_JOBS_PER_TYPE)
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
