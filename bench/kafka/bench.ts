/** `kafka`: the workload of `events` through one Kafka broker. */
import { KafkaCluster } from '../../test/support/kafka-server.ts'
import { installServers } from '../../tools/test/install-servers.ts'
import { PRODUCERS } from '../events/pipeline.ts'
import { type Benchmark, type Role, type Subject, valueOf } from '../method/benchmark.ts'
import { startChild } from '../method/child.ts'
import { type PostgresServer, runMaintenance, startPostgres } from '../method/postgres.ts'
import { canReadServerCpu, cpuMetrics, measureCpu, readServerCpuUs } from '../method/server-cpu.ts'
import { type Burst, rampUp, warmUpByCount } from '../method/warm-up.ts'

const WORKER = new URL('../events/worker.ts', import.meta.url)

const BURST_MS = 2_000

/** The benchmark of Kafka. */
export const kafka: Benchmark = {
  description: `${PRODUCERS} producers commit orders with events, until a consumer has committed every event from Kafka`,
  metrics: [
    { name: 'rate', unit: 'events/s, end to end', better: 'higher' },
    ...cpuMetrics('event'),
    { name: 'kafkaUs', unit: 'µs of CPU per event, Kafka', better: 'lower' },
  ],
  samplesPerRound: 1,
  usesPeers: false,
  subjects: [
    pipeline('holdfast', 'other'),
    pipeline('holdfast, batch subscription', 'other'),
    pipeline('hand-written outbox', 'baseline'),
  ],
}

let servers: { readonly cluster: KafkaCluster; readonly postgres: PostgresServer } | undefined

/** The subjects share the servers, so that the JVM is equally warm for each. */
async function getServers(resources: AsyncDisposableStack): Promise<NonNullable<typeof servers>> {
  installServers(['kafka'])
  resources.defer(() => (servers = undefined))
  return (servers ??= {
    cluster: resources.adopt(await KafkaCluster.start(), (each) => each.stop()),
    postgres: resources.adopt(await startPostgres(), (each) => each.stop()),
  })
}

function pipeline(name: string, role: Role): Subject {
  return {
    name,
    role,
    async start(resources) {
      const { cluster, postgres } = await getServers(resources)
      const id = name.replaceAll(/\W/g, '')
      const urls = [await postgres.fresh(`${id}_source`), await postgres.fresh(`${id}_target`)]
      const child = await startChild(resources, WORKER, [name, ...urls, cluster.url])
      const burst: Burst = (ms) => child.run('burst', ms)
      await warmUpByCount(burst)
      await runMaintenance(...urls)
      return async () => {
        await rampUp(burst)
        const beforeUs = readKafkaCpuUs(cluster)
        const sample = await measureCpu([postgres], () => burst(BURST_MS))
        const kafkaUs = (readKafkaCpuUs(cluster) - beforeUs) / valueOf(sample, 'count')
        await runMaintenance(...urls)
        return canReadServerCpu ? { ...sample, kafkaUs } : sample
      }
    },
  }
}

function readKafkaCpuUs(cluster: KafkaCluster): number {
  if (!canReadServerCpu) return Number.NaN
  return cluster.servers.reduce((sum, { pid }) => sum + readServerCpuUs(pid), 0)
}
