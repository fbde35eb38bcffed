/**
 * Reports whether a URL leads to a pooler, for diagnostics. Holdfast's behavior does not depend on
 * the pooler's mode.
 */
import { databaseError } from '../sqlstate.ts'
import type { PgConnection } from './connection.ts'
import { CONNECT_MS_MAX, Connector } from './connector.ts'
import type { PostgresOptions } from './pool.ts'

/**
 * `transaction` is proven by two clients that reach the same server process, or by one that reaches
 * two. `session` means that neither was observed.
 */
export type PoolerMode = 'direct' | 'session' | 'transaction'

const ROUNDS = 5

/** Opens two connections and changes nothing. @throws HF_DB_*, HF_CONFIG_INVALID (effect none) */
export async function detectPoolerMode(options: PostgresOptions): Promise<PoolerMode> {
  const connector = new Connector(options)
  await using opened = new AsyncDisposableStack()
  const open = async (): Promise<PgConnection> => {
    const connection = await connector.open(CONNECT_MS_MAX)
    opened.defer(() => connection.destroy())
    return connection
  }
  const first = await open()
  if (first.session?.isPooled !== true) return 'direct'
  const connections = [first, await open()]
  const pairs = new Set<string>()
  const pids = new Set<number | undefined>()
  for (let count = 0; count < 2 * ROUNDS; count += 1) {
    const result = await connections[count % 2]
      ?.query<{ pid: number }>('select pg_backend_pid() as pid')
      .catch((error: unknown) => Promise.reject(databaseError(error)))
    pairs.add(`${count % 2} ${result?.rows[0]?.pid}`)
    pids.add(result?.rows[0]?.pid)
  }
  return pairs.size === 2 && pids.size === 2 ? 'session' : 'transaction'
}
