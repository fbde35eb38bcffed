/** `pooler`: the money transfer of `call`, directly and through PgBouncer in transaction mode. */
import { startPgBouncer } from '../../test/support/pgbouncer.ts'
import { startPair } from '../call/bench.ts'
import { type Benchmark, type Subject, valueOf } from '../method/benchmark.ts'
import { startPostgres } from '../method/postgres.ts'

const CALLERS = 32
const WARM_UP_MS = 2_500
const SAMPLE_MS = 500

/** The benchmark of a connection pooler's cost. */
export const pooler: Benchmark = {
  description: 'an idempotent money transfer, directly and through PgBouncer',
  metrics: [{ name: 'rate', unit: 'transfers/s, 32 callers', better: 'higher' }],
  samplesPerRound: 3,
  usesPeers: false,
  subjects: [subject('direct', 'baseline'), subject('pgbouncer', 'other')],
}

function subject(name: 'direct' | 'pgbouncer', role: Subject['role']): Subject {
  return {
    name,
    role,
    async start(resources) {
      const postgres = await startPostgres()
      resources.defer(() => postgres.stop())
      const url = await postgres.fresh('bank')
      const databaseUrl =
        name === 'direct'
          ? url
          : resources.use(await startPgBouncer([url], 'transaction')).through(url)
      const { client } = await startPair(resources, 'holdfast, transfer', { databaseUrl })
      await client.run('callFor', CALLERS, WARM_UP_MS)
      return async () => ({
        rate: valueOf(await client.run('callFor', CALLERS, SAMPLE_MS), 'rate'),
      })
    },
  }
}
