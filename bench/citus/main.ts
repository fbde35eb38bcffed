/**
 * `npm run bench -- citus BIN_DIR`: the subjects of `transfer` on one Citus cluster, with the coordinator's share of
 * the servers' work. It is not part of `npm run bench`, because it needs PostgreSQL programs that have the extension.
 */
import { loadavg } from 'node:os'
import { findCitusProblem, startCitus } from '../../test/support/citus-cluster.ts'
import { type Role, type Subject, valueOf } from '../method/benchmark.ts'
import { queryRows } from '../method/postgres.ts'
import { renderText } from '../method/report.ts'
import { runRounds } from '../method/rounds.ts'
import { readServerCpuUs } from '../method/server-cpu.ts'
import { startTransfers, transferMetrics, type Variant } from '../transfer/sampler.ts'

const ROUNDS = 7

const [bin] = process.argv.slice(2)
const problem = bin === undefined ? 'Usage: npm run bench -- citus BIN_DIR' : findCitusProblem(bin)
if (problem !== undefined) {
  console.error(problem)
  process.exit(2)
}

await using citus = await startCitus({ bin, settings: 'max_connections = 300', isDirect: true })
const nodes = await Promise.all(
  [citus.coordinator, ...citus.workers].map(async (node) => ({
    url: node.url,
    pid: await node.readPid(),
  })),
)

/** Returns the CPU time and the WAL position of each server, beginning with the coordinator. */
async function readUsage(): Promise<{ cpuUs: number[]; walBytes: number[] }> {
  const wal = "select (pg_current_wal_insert_lsn() - '0/0')::float8 as bytes"
  const rows = await Promise.all(nodes.map(({ url }) => queryRows(url, wal)))
  return {
    cpuUs: nodes.map(({ pid }) => readServerCpuUs(pid)),
    walBytes: rows.map(([row]) => Number(row?.['bytes'])),
  }
}

function coordinatorPercent(before: readonly number[], after: readonly number[]): number {
  const [own = 0, ...others] = after.map((value, index) => value - (before[index] ?? 0))
  return (100 * own) / others.reduce((sum, each) => sum + each, own)
}

function subject(name: string, role: Role, schema: string, variant: Variant): Subject {
  return {
    name,
    role,
    async start(resources) {
      await citus.query(`create schema ${schema}`)
      const url = `${citus.coordinator.url}?options=-csearch_path%3D${schema}`
      const sample = await startTransfers(
        resources,
        { ...variant, isDistributed: true },
        url,
        nodes,
      )
      return async () => {
        const before = await readUsage()
        const result = await sample()
        const after = await readUsage()
        const cpuPercent = coordinatorPercent(before.cpuUs, after.cpuUs)
        return {
          ...result,
          cpuPercent,
          coordinatorUs: (valueOf(result, 'serverUs') * cpuPercent) / 100,
          walPercent: coordinatorPercent(before.walBytes, after.walBytes),
        }
      }
    },
  }
}

const run = await runRounds(
  {
    description: 'an idempotent money transfer on a coordinator and two workers',
    metrics: [
      ...transferMetrics('all servers'),
      { name: 'coordinatorUs', unit: 'µs of CPU per transfer, the coordinator', better: 'lower' },
      { name: 'cpuPercent', unit: "% of the servers' CPU, the coordinator", better: 'lower' },
      { name: 'walPercent', unit: "% of the servers' WAL, the coordinator", better: 'lower' },
    ],
    samplesPerRound: 1,
    usesPeers: false,
    subjects: [
      subject('fastify + pg', 'baseline', 'by_hand', { server: 'fastify', statements: 'named' }),
      subject('holdfast', 'other', 'bank', { server: 'holdfast', writes: 'query' }),
    ],
  },
  ROUNDS,
  (line) => console.error(`citus: ${line}`),
)
console.log(`${renderText(run)}\n\nLoad average: ${loadavg().join(', ')}`)
