/** `enqueue`: how many transactions an application commits if each inserts an order and enqueues a job. */
import { PRODUCERS } from '../events/pipeline.ts'
import type { Benchmark, Sampler } from '../method/benchmark.ts'
import { runMaintenance } from '../method/postgres.ts'
import { measureCpu } from '../method/server-cpu.ts'
import { compareQueues, type Deployment } from './deployment.ts'
import { TYPES, type Variant } from './library.ts'

const WARM_UP_ORDERS = 2_000
/** PostgreSQL caches a statement's plan after five executions on a connection. */
const RAMP_UP_ORDERS = 8 * PRODUCERS
const SAMPLE_MS = 700

/** Returns the benchmark for one variant. */
export function enqueue(variant: Variant): Benchmark {
  return compareQueues(variant, {
    description: `${PRODUCERS} connections commit orders with jobs of ${TYPES.length} types`,
    metrics: [{ name: 'rate', unit: 'transactions/s', better: 'higher' }],
    roles: {
      'no job': 'baseline',
      ...(variant.commitMs !== undefined && { 'pg-boss, polling': 'other' }),
    },
    start,
  })
}

async function start(deployment: Deployment): Promise<Sampler> {
  const producer = await deployment.startProducer({ isDelayed: true })
  await producer.run('warmUp', WARM_UP_ORDERS)
  await runMaintenance(deployment.directUrl)
  await producer.run('placeCount', RAMP_UP_ORDERS)
  return () => measureCpu(deployment.servers, () => producer.run('placeFor', SAMPLE_MS))
}
