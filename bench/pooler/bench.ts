/** `pooler`: the subjects of `transfer` through PgBouncer, in transaction mode and with its default settings. */
import { startPgBouncer } from '../../test/support/pgbouncer.ts'
import { installServers } from '../../tools/test/install-servers.ts'
import type { Benchmark, Role, Subject } from '../method/benchmark.ts'
import { queryRows, startPostgres } from '../method/postgres.ts'
import type { Statements } from '../transfer/baseline.ts'
import { startTransfers, transferMetrics, type Variant } from '../transfer/sampler.ts'

/** The benchmark of a command behind a connection pooler. */
export const pooler: Benchmark = {
  description: 'an idempotent money transfer through PgBouncer',
  metrics: transferMetrics('PostgreSQL and PgBouncer'),
  samplesPerRound: 1,
  usesPeers: false,
  subjects: [subject('fastify + pg', 'baseline'), subject('holdfast', 'other')],
}

function subject(name: string, role: Role): Subject {
  return {
    name,
    role,
    async start(resources) {
      const postgres = resources.adopt(await startPostgres(), (server) => server.stop())
      const directUrl = await postgres.fresh('bank')
      installServers(['pgbouncer'])
      const pgBouncer = resources.use(
        await startPgBouncer([directUrl], 'transaction', ['stats_users = postgres']),
      )
      const url = pgBouncer.through(directUrl)
      const variant: Variant =
        role === 'baseline'
          ? { server: 'fastify', statements: await chooseStatements(url) }
          : { server: 'holdfast', writes: 'query' }
      return startTransfers(resources, variant, url, [postgres, pgBouncer])
    },
  }
}

/** Chooses named statements if PgBouncer supports them, which it does by default from version 1.24. */
export async function chooseStatements(url: string): Promise<Statements> {
  const rows = await queryRows(new URL('pgbouncer', url).href, 'show config')
  const isSupported = rows.some(
    ({ key, value }) => key === 'max_prepared_statements' && value !== '0',
  )
  const statements = isSupported ? 'named' : 'unnamed'
  console.error(`  with this PgBouncer, the baseline uses ${statements} statements`)
  return statements
}
