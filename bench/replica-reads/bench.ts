/** `replica-reads`: the latency of a read-your-writes query and an eventual one, on a caught-up replica. */
import { startReplicatedCluster } from '../../test/support/replicas/cluster.ts'
import { type Session, startRegisters } from '../../test/support/replicas/running.ts'
import type { Benchmark, Role, Subject } from '../method/benchmark.ts'
import { installPostgres } from '../method/postgres.ts'

const WARM_UP_READS = 2_000
const SAMPLE_READS = 500

/** The benchmark of the position token's cost. */
export const replicaReads: Benchmark = {
  description: 'one query at a time on a replica that has caught up',
  metrics: [{ name: 'latencyUs', unit: 'µs per query', better: 'lower' }],
  samplesPerRound: 3,
  usesPeers: false,
  subjects: [
    subject('eventual', 'eventual', 'baseline'),
    subject('read-your-writes', 'own', 'other'),
  ],
}

function subject(name: string, query: string, role: Role): Subject {
  return {
    name,
    role,
    async start(resources) {
      installPostgres()
      const { primary, replicas } = resources.use(await startReplicatedCluster())
      const registers = resources.use(await startRegisters(primary, [replicas[0]]))
      const writer: Session = {}
      await registers.call(writer, 'store/write', 'name', 1)
      await registers.untilReplicaServes(writer, `store/${query}`)
      const session = role === 'baseline' ? undefined : writer
      const measure = async (count: number): Promise<number> => {
        registers.routes.length = 0
        const startedMs = performance.now()
        for (let done = 0; done < count; done += 1)
          await registers.call(session ?? {}, `store/${query}`, 'name')
        const durationMs = performance.now() - startedMs
        const served = registers.routes.filter(({ replica }) => replica !== undefined).length
        if (served < 0.99 * count)
          throw new Error(`The replica served ${served} of ${count} queries.`)
        return (1_000 * durationMs) / count
      }
      await measure(WARM_UP_READS)
      return async () => ({ latencyUs: await measure(SAMPLE_READS) })
    },
  }
}
