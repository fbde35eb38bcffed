/** `pooler`: the command of `transfer`, directly and through PgBouncer in transaction mode. */
import { startPgBouncer } from '../../test/support/pgbouncer.ts'
import type { Benchmark, Subject } from '../method/benchmark.ts'
import { startPostgres } from '../method/postgres.ts'
import { cpuMetrics } from '../method/server-cpu.ts'
import { RATE, startTransfers } from '../transfer/bench.ts'

/** The benchmark of a connection pooler's cost. */
export const pooler: Benchmark = {
  description: 'an idempotent money transfer, directly and through PgBouncer',
  metrics: [RATE, ...cpuMetrics('transfer', 'PostgreSQL and PgBouncer')],
  samplesPerRound: 3,
  usesPeers: false,
  subjects: [subject('direct', 'baseline'), subject('pgbouncer', 'other')],
}

function subject(name: 'direct' | 'pgbouncer', role: Subject['role']): Subject {
  return {
    name,
    role,
    async start(resources) {
      const postgres = resources.adopt(await startPostgres(), (server) => server.stop())
      const url = await postgres.fresh('bank')
      if (name === 'direct') return startTransfers(resources, 'holdfast', url, [postgres])
      const pgBouncer = resources.use(await startPgBouncer([url], 'transaction'))
      return startTransfers(resources, 'holdfast', pgBouncer.through(url), [postgres, pgBouncer])
    },
  }
}
