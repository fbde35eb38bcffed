/** Starts the servers and the processes of one subject of the queue benchmarks. */
import { startPgBouncer } from '../../test/support/pgbouncer.ts'
import { RedisServer } from '../../test/support/redis-server.ts'
import { installServers, installTool } from '../../tools/test/install-servers.ts'
import { INBOX_TABLE, ORDERS_TABLE, SHIPMENTS_TABLE } from '../events/pipeline.ts'
import {
  type Benchmark,
  type Metric,
  type Role,
  type Sampler,
  valueOf,
} from '../method/benchmark.ts'
import { type Child, startChild } from '../method/child.ts'
import { execute, type PostgresServer, startPostgres } from '../method/postgres.ts'
import { PREVIOUS, releaseFlags } from '../method/previous-release.ts'
import { cpuMetrics } from '../method/server-cpu.ts'
import { type Settings, type Variant, WORKER_POOL_SIZE } from './library.ts'

const PROXY = new URL('../method/delay-proxy.ts', import.meta.url)
const PRODUCER = new URL('./producer.ts', import.meta.url)
const WORKER = new URL('./worker.ts', import.meta.url)

/** The running servers of a subject. The producer creates the queue's tables, so it must start first. */
export interface Deployment {
  readonly directUrl: string
  /** True for pg-boss with its defaults, which starts one job of each type every two seconds, and so needs fewer jobs. */
  readonly pollsSlowly: boolean
  /** The processes whose CPU time is counted. The delay proxy is not among them. */
  readonly servers: readonly { readonly pid: number }[]
  startProducer(options: { readonly isDelayed: boolean }): Promise<Child>
  startWorker(): Promise<Child>
}

/** What one benchmark adds to the setup that all share. */
export interface Workload {
  /** The variant is appended to it. */
  readonly description: string
  /** The CPU time of Node and of `Deployment.servers` is appended to them. */
  readonly metrics: readonly [Metric, ...Metric[]]
  /** Subjects besides the queues. */
  readonly roles?: Readonly<Record<string, Role>>
  /** Starts and warms up the processes of one subject. */
  start(deployment: Deployment): Promise<Sampler>
}

/** Returns a benchmark that runs a workload on each queue, with servers of its own. */
export function compareQueues(variant: Variant, workload: Workload): Benchmark {
  // A baseline is the first row.
  const roles = Object.entries({ ...queueRoles(variant), ...workload.roles }).toSorted(
    ([, one], [, other]) => Number(other === 'baseline') - Number(one === 'baseline'),
  )
  return {
    description: workload.description + describeVariant(variant),
    metrics: [...workload.metrics, ...cpuMetrics('job', 'the servers')],
    samplesPerRound: 1,
    usesPeers: true,
    subjects: roles.map(([name, role]) => ({
      name,
      role,
      start: async (resources) => workload.start(await deploy(resources, name, variant)),
    })),
  }
}

/** Returns the end of a benchmark's description. */
function describeVariant({ hasPooler, delayMs, commitMs, usesDefaults }: Variant): string {
  return [
    usesDefaults ? ', with default settings' : '',
    hasPooler ? ', through PgBouncer' : '',
    delayMs ? `, with ${delayMs} ms per round trip` : '',
    commitMs ? `, with ${commitMs} ms per commit` : '',
  ].join('')
}

/** Returns the roles by subject. Only PostgreSQL queues are peers. BullMQ is omitted if only PostgreSQL is affected. */
function queueRoles({ hasPooler, commitMs, keys }: Variant): Readonly<Record<string, Role>> {
  if (keys !== undefined)
    return { 'ordered events': 'baseline', 'ordered jobs': 'other', 'ordered batches': 'other' }
  return {
    'pg-boss': 'peer',
    'graphile-worker': 'peer',
    [PREVIOUS]: 'other',
    holdfast: 'other',
    ...(!hasPooler && !commitMs && { bullmq: 'other' }),
  }
}

/** Starts the servers that a subject needs in a variant. */
export async function deploy(
  resources: AsyncDisposableStack,
  subject: string,
  variant: Variant,
): Promise<Deployment> {
  const { hasPooler = false, delayMs = 0, commitMs = 0, usesDefaults = false } = variant
  const postgres = await startQueueServer(resources, commitMs)
  const directUrl = await postgres.fresh('shop')
  await execute(directUrl, ORDERS_TABLE + SHIPMENTS_TABLE + INBOX_TABLE)
  const pooler = hasPooler ? resources.use(await startPooler(directUrl)) : undefined
  const redis = subject === 'bullmq' ? await startRedis(resources) : undefined
  const local: Settings = {
    ...variant,
    subject,
    url: pooler?.through(directUrl) ?? directUrl,
    directUrl,
    listenUrl: pooler && directUrl,
    redisUrl: redis?.url,
    isDelayed: false,
  }
  const delayed: Settings = {
    ...local,
    isDelayed: delayMs > 0,
    url: await addDelay(resources, local.url, delayMs),
    redisUrl: redis && (await addDelay(resources, redis.url, delayMs)),
  }
  return {
    directUrl,
    pollsSlowly: usesDefaults && subject === 'pg-boss',
    servers: [postgres, pooler, redis].filter((server) => server !== undefined),
    startProducer: ({ isDelayed }) =>
      startChild(
        resources,
        PRODUCER,
        [JSON.stringify(isDelayed ? delayed : local)],
        releaseFlags(subject),
      ),
    startWorker: () =>
      startChild(resources, WORKER, [JSON.stringify(delayed)], releaseFlags(subject)),
  }
}

/** Starts PostgreSQL, with `commitMs` added to each flush of its log. */
export async function startQueueServer(
  resources: AsyncDisposableStack,
  commitMs: number,
): Promise<PostgresServer> {
  const settings = [`commit_delay=${1_000 * commitMs}`, 'commit_siblings=0']
  return resources.adopt(await startPostgres(settings), (server) => server.stop())
}

/** Starts the Redis server of BullMQ, which flushes its log once a second. */
export async function startRedis(resources: AsyncDisposableStack): Promise<RedisServer> {
  installServers(['redis-server'])
  return resources.adopt(await RedisServer.start(['--appendfsync', 'everysec']), (server) =>
    server.stop(),
  )
}

/** By default, starts PgBouncer 1.24, which supports prepared statements. */
function startPooler(url: string): ReturnType<typeof startPgBouncer> {
  process.env['TEST_PGBOUNCER'] ??= installTool('pgbouncer-trixie')
  return startPgBouncer([url], 'transaction', [`default_pool_size = ${WORKER_POOL_SIZE}`])
}

/** Returns a URL that reaches the same server with a delay in each round trip. */
export async function addDelay(
  resources: AsyncDisposableStack,
  url: string,
  delayMs: number,
): Promise<string> {
  if (delayMs === 0) return url
  const proxy = await startChild(resources, PROXY, [new URL(url).port, String(delayMs)])
  return Object.assign(new URL(url), { port: valueOf(await proxy.run('port'), 'port') }).href
}
