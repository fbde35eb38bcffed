/** `enqueue`: how many transactions an application commits if each inserts an order and enqueues a job. */
import { PRODUCERS } from '../events/pipeline.ts'
import type { Benchmark, Role, Sampler } from '../method/benchmark.ts'
import { runMaintenance } from '../method/postgres.ts'
import { measureCpu } from '../method/server-cpu.ts'
import { CPU_METRICS, deploy, describeVariant, queueRoles, type Variant } from './deployment.ts'
import { TYPES } from './library.ts'

const WARM_UP_ORDERS = 2_000
/** PostgreSQL caches a statement's plan after five executions on a connection. */
const RAMP_UP_ORDERS = 8 * PRODUCERS
const SAMPLE_MS = 700

/** Returns the benchmark for one variant. */
export function enqueue(variant: Variant): Benchmark {
  const roles: Record<string, Role> = {
    'no job': 'baseline',
    ...queueRoles(variant),
    ...(variant.commitMs !== undefined && { 'pg-boss, polling': 'other' }),
  }
  return {
    description: `${PRODUCERS} connections commit orders with jobs of ${TYPES.length} types${describeVariant(variant)}`,
    metrics: [{ name: 'rate', unit: 'transactions/s', better: 'higher' }, ...CPU_METRICS],
    samplesPerRound: 1,
    usesPeers: true,
    subjects: Object.entries(roles).map(([name, role]) => ({
      name,
      role,
      start: (resources) => start(resources, name, variant),
    })),
  }
}

async function start(
  resources: AsyncDisposableStack,
  subject: string,
  variant: Variant,
): Promise<Sampler> {
  const deployment = await deploy(resources, subject, variant)
  const producer = await deployment.startProducer({ isDelayed: true })
  await producer.run('warmUp', WARM_UP_ORDERS)
  await runMaintenance(deployment.directUrl)
  await producer.run('placeCount', RAMP_UP_ORDERS)
  return () => measureCpu(deployment.servers, () => producer.run('placeFor', SAMPLE_MS))
}
