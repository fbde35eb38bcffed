/** `consumers`: how the rate of an edge with a slow handler grows with the consumer's instances, on each transport. */
import { KafkaCluster } from '../../test/support/kafka-server.ts'
import { RedisServer } from '../../test/support/redis-server.ts'
import type { Benchmark, Subject } from '../method/benchmark.ts'
import { startChild } from '../method/child.ts'
import { startPostgres } from '../method/postgres.ts'

/** Each starts what the transport needs, and returns its URL. */
const SERVERS: Readonly<Record<string, (resources: AsyncDisposableStack) => Promise<string>>> = {
  'load balancer': async () => '',
  Kafka: async (resources) =>
    resources.adopt(await KafkaCluster.start(), (each) => each.stop()).url,
  Redis: async (resources) => resources.adopt(await RedisServer.start(), (each) => each.stop()).url,
}

/** The benchmark of scaling a consumer. */
export const consumers: Benchmark = {
  description: 'one and eight instances drain a backlog of events whose handler takes 200 ms',
  metrics: [{ name: 'rate', unit: 'events/s', better: 'higher' }],
  samplesPerRound: 1,
  usesPeers: false,
  subjects: Object.entries(SERVERS).flatMap(([transport, startServer]) =>
    [1, 8].map((instances): Subject => ({
      name: `${transport}, ${instances}`,
      role: 'other',
      async start(resources) {
        const postgres = resources.adopt(await startPostgres(), (each) => each.stop())
        const urls = [
          await postgres.fresh('source'),
          await postgres.fresh('target'),
          await startServer(resources),
        ]
        const child = await startChild(resources, new URL('./worker.ts', import.meta.url), [
          String(instances),
          ...urls,
        ])
        await child.run('drain')
        return async () => child.run('drain')
      },
    })),
  ),
}
