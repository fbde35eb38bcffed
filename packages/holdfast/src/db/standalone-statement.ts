/**
 * Runs one long statement outside any transaction.
 */
import type { PooledConnection } from './pooled-connection.ts'
import { databaseError } from './sqlstate.ts'

/**
 * A timeout from the startup message shows that this is the connection's own session. Behind a
 * pooler, SET would change the session of another client.
 */
const LIFT_OWN_TIMEOUT = `
  select set_config(name, '0', false) from pg_settings
  where name = 'statement_timeout' and source = 'client'`

/** Runs the statement without the connection's default timeout, and releases the connection. */
export async function runStandalone(pooled: PooledConnection, text: string): Promise<void> {
  let isLifted = false
  try {
    isLifted = (await pooled.run(async (each) => each.query(LIFT_OWN_TIMEOUT))).rows.length > 0
    await pooled.run(async (each) => each.script(text))
    if (isLifted) await pooled.run(async (each) => each.script('reset statement_timeout'))
    pooled.release()
  } catch (error) {
    await pooled.rollback({ discard: isLifted })
    throw databaseError(error)
  }
}
