/**
 * Makes the server end the transaction of a client that has vanished, and so release its locks.
 *
 * If only a part of a round trip arrives, the server runs that part and waits for the rest. Neither
 * `statement_timeout` nor `idle_in_transaction_session_timeout` applies to that wait. Two other settings do:
 *
 * - `transaction_timeout` works whatever is between the client and the server, but needs PostgreSQL 17.
 * - TCP keepalives work on every version, and also end a transaction whose deadline is far away. They detect only
 *   the loss of the server's direct peer, so a pooler or a proxy needs keepalives of its own.
 *
 * Invariants:
 *   timeout-ends-only-abandoned-sessions: `transaction_timeout` ends the session, so it expires only when the client
 *     would have discarded the connection anyway (`Statement.abandonedAfterMs`).
 *   shorter-server-timeout-stays: A shorter `transaction_timeout` of the server, the role or the URL stays in force.
 *
 * Rejected alternative: a Sync message after each statement. It starts the idle timeout, but can itself be lost.
 */
import type { Statement } from '../connection.ts'

const KEEPALIVES_SQL = `
  select set_config(name, wanted.value, false)
  from (values
    ('tcp_keepalives_idle', '5s'),
    ('tcp_keepalives_interval', '2s'),
    ('tcp_keepalives_count', '5'),
    -- No probes are sent while a response is unacknowledged, so that case needs its own limit.
    ('tcp_user_timeout', '15s')
  ) as wanted(name, value)
  join pg_settings using (name)
  -- Keep a value that was chosen for this URL, role or database.
  where source not in ('client', 'user', 'database', 'database user')`

/** The statement after which the server closes a direct connection that is unreachable for 15 seconds. */
export const SET_KEEPALIVES: Statement = { text: KEEPALIVES_SQL, params: [] }

/** True for a script that undoes `SET_KEEPALIVES`, as the one that follows each migration does. */
export function resetsKeepalives({ text, params }: Statement): boolean {
  return params === undefined && /\breset all\b/i.test(text)
}

/**
 * Returns the values to assign to `transaction_timeout`, in order, when the statements begin a transaction.
 *
 * @param defaultMs - The session's own value, which is 0 for no limit, and null before PostgreSQL 17.
 */
export function transactionTimeoutsMs(
  statements: readonly Statement[],
  defaultMs: number | null,
): readonly number[] {
  // A wrapper of the connection may have put statements of its own first.
  const ms = statements.find((each) => each.abandonedAfterMs !== undefined)?.abandonedAfterMs
  if (ms === undefined || defaultMs === null) return []
  if (defaultMs === 0) return [ms]
  // The server's timer is already running, and ignores a new value unless 0 has stopped it first.
  return ms < defaultMs ? [0, ms] : []
}
