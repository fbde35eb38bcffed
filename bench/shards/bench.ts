/**
 * `shards`: the cost of routing and fencing, and of moving a bucket between two servers under load.
 *
 * The subjects without a move each use one server, so that sharding gains nothing from a second WAL.
 */
import { type Benchmark, type Role, type Subject, valueOf } from '../method/benchmark.ts'
import { startChild } from '../method/child.ts'
import { connected, type PostgresServer, startPostgres } from '../method/postgres.ts'
import { cpuMetrics, measureCpu } from '../method/server-cpu.ts'
import { MOVED_CUSTOMER } from './service.ts'

const WORKER = new URL('./worker.ts', import.meta.url)
const MOVER = new URL('./mover.ts', import.meta.url)

const WARM_UP_MS = 3_000
const SAMPLE_MS = 1_000

/** The benchmark of sharding. */
export const shards: Benchmark = {
  description: 'an idempotent command on one database, on two shards, and while a bucket moves',
  metrics: [
    { name: 'rate', unit: 'commands/s, 16 callers', better: 'higher' },
    ...cpuMetrics('command'),
    { name: 'p50Ms', unit: 'ms of latency at p50, without a move', better: 'lower' },
    { name: 'movingPercent', unit: '% of that throughput during a move', better: 'higher' },
    { name: 'pauseMs', unit: 'ms for which the mover pauses the bucket', better: 'lower' },
    {
      name: 'stallRatio',
      unit: "the bucket's slowest write, in median latencies",
      better: 'lower',
    },
    { name: 'moverMib', unit: "MiB resident at the mover's peak", better: 'lower' },
  ],
  samplesPerRound: 1,
  usesPeers: false,
  subjects: [
    routingSubject('unsharded', 'baseline', ['a']),
    routingSubject('holdfast', 'other', ['a', 'b']),
    routingSubject("holdfast, caller's key", 'other', ['a', 'b'], 'chosen'),
    movingSubject('move, 5,000 rows', 5_000),
    movingSubject('move, 500,000 rows', 500_000),
  ],
}

function routingSubject(
  name: string,
  role: Role,
  databases: readonly string[],
  keys: 'generated' | 'chosen' = 'generated',
): Subject {
  return {
    name,
    role,
    async start(resources) {
      const postgres = resources.adopt(await startPostgres(), (server) => server.stop())
      const urls: string[] = []
      for (const database of databases) urls.push(await postgres.fresh(database))
      const worker = await startChild(resources, WORKER, [keys, ...urls])
      await worker.run('callFor', WARM_UP_MS)
      return () => measureCpu([postgres], () => worker.run('callFor', SAMPLE_MS))
    },
  }
}

function movingSubject(name: string, rows: number): Subject {
  return {
    name,
    role: 'other',
    async start(resources) {
      const urls: string[] = []
      const servers: PostgresServer[] = []
      for (const database of ['a', 'b']) {
        const server = await startPostgres(['wal_level=logical'])
        servers.push(server)
        urls.push(await resources.adopt(server, () => server.stop()).fresh(database))
      }
      const worker = await startChild(resources, WORKER, ['generated', ...urls])
      const mover = await startChild(resources, MOVER, urls)
      await fillBucket(urls[valueOf(await mover.run('owner'), 'index')] ?? '', rows)
      await worker.run('callFor', WARM_UP_MS)
      return async () => {
        const steady = await measureCpu(servers, () => worker.run('callFor', SAMPLE_MS))
        const [rate, p50Ms] = [valueOf(steady, 'rate'), valueOf(steady, 'p50Ms')]
        await worker.run('start')
        const move = await mover.run('move')
        const moving = await worker.run('stop')
        const movingPercent = (100 * valueOf(moving, 'rate')) / rate
        return {
          ...steady,
          movingPercent,
          stallRatio: valueOf(moving, 'stallMs') / p50Ms,
          ...move,
        }
      }
    },
  }
}

async function fillBucket(url: string, rows: number): Promise<void> {
  const client = await connected(url)
  try {
    await client.query(
      `insert into cart_lines select $1, gen_random_uuid(), repeat('x', 100) from generate_series(1, $2)`,
      [MOVED_CUSTOMER, rows],
    )
    await client.query('vacuum analyze cart_lines')
  } finally {
    await client.end()
  }
}
