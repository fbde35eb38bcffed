/**
 * Checks that each replica of a service follows its primary, and can honor position tokens.
 */
import { connectPostgres } from '../../../core/db/postgres/pool.ts'
import { findMismatch, identifyServer } from '../server-probe.ts'
import type { ServerState } from '../server-state.ts'
import type { Clock } from '../../../core/base/world/world.ts'
import { nodeRandom, nodeTimers } from '../../../core/base/world/node.ts'
import {
  type CheckResult,
  fail,
  fromError,
  pass,
  runCheck,
  unknown,
  type Verdict,
} from '../../../cli/doctor/check.ts'

type PostgresOptions = Parameters<typeof connectPostgres>[0]

/** Four WAL segments. A healthy replica is rarely more than a fraction of one behind. */
const LAG_BYTES_MAX = 64n * 1024n * 1024n

/** The servers of one service. */
export interface ReplicaServers {
  readonly primary: PostgresOptions
  readonly replicas: ReadonlyMap<string, PostgresOptions>
}

/** Returns one result for each replica. */
export async function checkReplicas(
  service: string,
  { primary, replicas }: ReplicaServers,
  clock: Clock,
): Promise<readonly CheckResult[]> {
  const identify = async (options: PostgresOptions): Promise<ServerState> => {
    const pool = connectPostgres({ ...options, poolSize: 1 })
    try {
      return await identifyServer(pool, { clock, timers: nodeTimers, random: nodeRandom })
    } finally {
      await pool.close()
    }
  }
  const checks = Array.from(replicas, ([name, options]) =>
    runCheck('replica', service, async () => {
      const verdict = await Promise.all([identify(primary), identify(options)]).then(
        ([leading, following]) => judgeReplica(leading, following),
        (error: unknown) => fromError(error, 'fail'),
      )
      return { ...verdict, detail: `${name}: ${verdict.detail}` }
    }),
  )
  return Promise.all(checks)
}

function judgeReplica(primary: ServerState, replica: ServerState): Verdict {
  const mismatch = findMismatch(primary, replica)
  if (mismatch !== undefined)
    return fail(mismatch, 'Set DATABASE_REPLICA_URL to streaming standbys of the primary.')
  if (primary.wal === undefined || replica.wal === undefined) {
    return unknown(
      'WAL positions are not available, so the primary serves every query that has a position token',
      'Let the role execute pg_control_system and the pg_*_wal_*_lsn functions, if the server has them.',
    )
  }
  const { timeline, lsn } = replica.wal
  const lagBytes = primary.wal.lsn > lsn ? primary.wal.lsn - lsn : 0n
  const repair = 'Check primary_conninfo, pg_is_wal_replay_paused() and the log of the replica.'
  if (timeline !== undefined && timeline !== primary.wal.timeline)
    return fail(
      `it follows timeline ${timeline}, but the primary is on ${primary.wal.timeline}`,
      repair,
    )
  if (lagBytes > LAG_BYTES_MAX) return fail(`it is ${lagBytes} bytes behind the primary`, repair)
  if (timeline !== undefined) return pass(`it is streaming, and ${lagBytes} bytes behind`)
  return unknown(
    'it is not streaming, or the role may not see that, so it honors a position token only after the next heartbeat',
    `On the primary, run: grant pg_read_all_stats to <the service's role>. If the role has it: ${repair}`,
  )
}
