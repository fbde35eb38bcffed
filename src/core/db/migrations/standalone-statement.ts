/**
 * Runs one long statement outside any transaction.
 */
import { HoldfastError } from '../../base/errors/error.ts'
import type { PooledConnection } from '../pooled-connection.ts'
import { databaseError } from '../sqlstate.ts'

/**
 * A timeout from the startup message shows that this is the connection's own session. Behind a
 * pooler, SET would change the session of another client.
 */
const LIFT_OWN_TIMEOUT = `
  select set_config(name, '0', false) from pg_settings
  where name in ('statement_timeout', 'lock_timeout') and source = 'client'`

const SEARCH_PATH = `select current_schemas(false)::text as path`

/** Runs the statement without the connection's default timeouts, and releases the connection. */
export async function runStandalone(
  pooled: PooledConnection,
  text: string,
  isQualified: boolean,
): Promise<void> {
  let isLifted = false
  try {
    if (!isQualified) await assertSameSearchPath(pooled)
    const [lifted] = await pooled.runAll([{ text: LIFT_OWN_TIMEOUT, params: [] }])
    isLifted = (lifted?.rows.length ?? 0) > 0
    await pooled.runAll([{ text, isStandalone: true }])
    if (isLifted) await pooled.runAll([{ text: 'reset statement_timeout; reset lock_timeout' }])
    pooled.release()
  } catch (error) {
    await pooled.rollback({ discard: isLifted })
    throw databaseError(error)
  }
}

/** The statement could otherwise act on a table with the same name in another schema. */
async function assertSameSearchPath(pooled: PooledConnection): Promise<void> {
  const read = async (isStandalone: boolean): Promise<string | undefined> => {
    const statement = { text: SEARCH_PATH, params: [], isStandalone }
    return (await pooled.runAll<{ path: string }>([statement]))[0]?.rows[0]?.path
  }
  if ((await read(false)) === (await read(true))) return
  throw new HoldfastError('HF_CONFIG_INVALID', {
    detail:
      "behind a pooler, the URL's search_path does not apply to a statement outside a transaction",
    fix: 'Set it with ALTER ROLE instead, or run `holdfast migrate` on a direct connection.',
  })
}
