/**
 * Asks one server for its state, and finds out whether it offers the WAL functions. Some managed
 * services do not, and an administrator can revoke them.
 */
import type { Connection, ConnectionPool } from '../../core/db/connection.ts'
import { databaseError, isServerError } from '../../core/db/sqlstate.ts'
import { PooledConnection } from '../../core/db/pooled-connection.ts'
import { Deadline } from '../../core/base/time/deadline.ts'
import type { World } from '../../core/base/world/world.ts'
import { readStateBetween, type ServerState } from './server-state.ts'

/** The parts of a `World` that replica routing uses. */
export type ReplicaWorld = Pick<World, 'clock' | 'timers' | 'random'>

/** A server that needs longer than this for a trivial statement counts as unavailable. */
const PROBE_TIMEOUT_MS = 2_000

/** Permission denied, undefined function, and feature not supported. */
const UNSUPPORTED = new Set<unknown>(['42501', '42883', '0A000'])

/** Runs `work` on a connection of the pool, within `PROBE_TIMEOUT_MS`. @throws HF_DB_* */
export async function withConnection<T>(
  pool: ConnectionPool,
  { clock, timers }: ReplicaWorld,
  work: (connection: Connection) => Promise<T>,
): Promise<T> {
  const deadline = Deadline.in(clock, PROBE_TIMEOUT_MS)
  let pooled: PooledConnection | undefined
  try {
    pooled = new PooledConnection(await pool.acquire(PROBE_TIMEOUT_MS), deadline, timers)
    const value = await pooled.run(work)
    pooled.release()
    return value
  } catch (cause) {
    const error = databaseError(cause)
    await pooled?.rollback({ discard: error.code === 'HF_DB_READ_ONLY' })
    throw error
  }
}

/** Reads the state without the heartbeat, so that it works in any database. @throws HF_DB_* */
export async function identifyServer(
  pool: ConnectionPool,
  world: ReplicaWorld,
): Promise<ServerState> {
  const read = async (wal: boolean): Promise<ServerState> =>
    withConnection(pool, world, async (connection) => {
      return (await readStateBetween(connection, { wal, heartbeat: false })).state
    })
  try {
    return await read(true)
  } catch (error) {
    const { cause } = databaseError(error)
    if (!isServerError(cause) || !UNSUPPORTED.has(Reflect.get(Object(cause), 'code'))) throw error
    return read(false)
  }
}

/** The mismatch that a failover can cause. */
export const IS_PRIMARY = 'it is a primary, not a standby'

/** Returns why `candidate` is not a replica of `primary`, or `undefined` if it can be one. */
export function findMismatch(primary: ServerState, candidate: ServerState): string | undefined {
  const [expected, actual] = [primary.wal?.cluster, candidate.wal?.cluster]
  if (expected !== undefined && actual !== undefined && expected !== actual)
    return `it belongs to another cluster: its system identifier is ${actual}, and the primary's is ${expected}`
  if (candidate.database !== primary.database)
    return `it is the database '${candidate.database}', but the primary is '${primary.database}'`
  return candidate.isReplica ? undefined : IS_PRIMARY
}
