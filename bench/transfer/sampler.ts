/** Runs, measures and verifies one subject of `transfer`, `transfer-production` or `pooler`. */
import assert from 'node:assert/strict'
import { type Metric, type Sample, type Sampler, valueOf } from '../method/benchmark.ts'
import { startChild } from '../method/child.ts'
import { queryRows, runMaintenance } from '../method/postgres.ts'
import { cpuMetrics, measureCpu } from '../method/server-cpu.ts'
import { rampUp, warmUpByCount } from '../method/warm-up.ts'
import type { Statements } from './baseline.ts'
import type { Writes } from './holdfast.ts'
import type { Production } from './production.ts'
import { INITIAL_BALANCE } from './workload.ts'

const SERVER = new URL('./server.ts', import.meta.url)
const CLIENT = new URL('./client.ts', import.meta.url)

const CALLERS = 32
const SAMPLE_MS = 1_200
const SINGLE_CALLER_MS = 150

const COUNT_EFFECTS = `
  with movement (id, cents) as materialized (select source, -cents from transfer union all select target, cents from transfer),
    balances as materialized (select id, balance from account)
  select (select count(*)::int / 2 from movement) as transfers, count(*)::int as "wrongBalances"
  from balances left join (select id, sum(cents) from movement group by id) as moved using (id)
  where balance <> ${INITIAL_BALANCE} + coalesce(sum, 0)`

/** The server that a subject runs. */
export type Variant = { readonly production?: Production; readonly isDistributed?: boolean } & (
  | { readonly server: 'holdfast'; readonly writes: Writes }
  | { readonly server: 'fastify'; readonly statements: Statements }
)

/** Returns the metrics that the sampler reports. `servers` names the processes other than Node. */
export function transferMetrics(servers?: string): readonly [Metric, ...Metric[]] {
  return [
    { name: 'rate', unit: `transfers/s, ${CALLERS} callers`, better: 'higher' },
    ...cpuMetrics('transfer', servers),
    { name: 'clientUs', unit: 'µs of CPU per transfer, the client', better: 'lower' },
    { name: 'p50Us', unit: 'µs of latency at p50, 1 caller', better: 'lower' },
    { name: 'p99Us', unit: `µs of latency at p99, ${CALLERS} callers`, better: 'lower' },
    { name: 'failed', unit: 'calls that failed in a sample', better: 'lower' },
  ]
}

/**
 * Starts and warms up a server and its client. The CPU time of `servers` is counted. Disposing `resources` fails
 * unless each transfer took effect once.
 *
 * @param flags - Node's flags for the server.
 */
export async function startTransfers(
  resources: AsyncDisposableStack,
  variant: Variant,
  databaseUrl: string,
  servers: readonly { readonly pid: number }[],
  flags?: readonly string[],
): Promise<Sampler> {
  const server = await startChild(resources, SERVER, [JSON.stringify(variant), databaseUrl], flags)
  const port = String(valueOf(await server.run('port'), 'port'))
  const { production } = variant
  const client = await startChild(
    resources,
    CLIENT,
    production ? [port, production.signingKey] : [port],
  )
  resources.defer(async () =>
    assertEffects(databaseUrl, valueOf(await client.run('finish'), 'sent')),
  )
  const readCpuUs = async (): Promise<number> => valueOf(await server.run('cpu'), 'cpuUs')
  const burst = async (ms: number): Promise<Sample> => {
    const beforeUs = await readCpuUs()
    const calls = await client.run('callFor', CALLERS, ms)
    const count = valueOf(calls, 'succeeded')
    const clientUs = valueOf(calls, 'cpuUs') / count
    return { ...calls, count, clientUs, cpuUs: (await readCpuUs()) - beforeUs }
  }
  await client.run('callFor', 1, SINGLE_CALLER_MS)
  await warmUpByCount(burst)
  await runMaintenance(databaseUrl)
  return async () => {
    await rampUp(burst)
    const loaded = await measureCpu(servers, () => burst(SAMPLE_MS))
    const single = await client.run('callFor', 1, SINGLE_CALLER_MS)
    return { ...loaded, p50Us: valueOf(single, 'p50Us') }
  }
}

/** @throws unless the database has this many transfers, and each has moved its money once */
export async function assertEffects(url: string, transfers: number): Promise<void> {
  const rows = await queryRows(url, COUNT_EFFECTS)
  assert.deepEqual(rows, [{ transfers, wrongBalances: 0 }])
}
