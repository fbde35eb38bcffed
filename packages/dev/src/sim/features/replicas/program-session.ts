/**
 * A program's session on a streaming replica, as the wire protocol server uses it. Its statements
 * never wait for locks, and it ignores `SET`.
 */
import type { WireResult } from '../../database/postgres.ts'
import { toWireResult } from '../../database/transaction-state.ts'
import { isWireError, type WireSession } from '../../database/wire-session.ts'
import { never } from '../../kernel/current-process.ts'
import type { ReplicaConnection } from './replica-connection.ts'

/** A replica has already taken its snapshot when it runs a statement, so `SET TRANSACTION` would fail. */
const SET = /^\s*set\b/i

/** Adapts a connection to the wire protocol server. */
export function toProgramSession(connection: ReplicaConnection): WireSession {
  return {
    exchange: async (queries) => {
      const results: WireResult[] = []
      try {
        for (const query of queries) {
          const result = SET.test(query.text)
            ? { rows: [], rowCount: 0 }
            : await connection.run(query)
          results.push(toWireResult(result))
        }
        return { results }
      } catch (error) {
        if (!isWireError(error)) throw error
        return { results, error }
      }
    },
    get status() {
      return connection.isInTransaction ? 'open' : 'idle'
    },
    broken: never(),
    onNotification: undefined,
    isCheckedOut: false,
    cancel: () => {},
    close: () => connection.release(),
    onCheckout: () => {},
    onCheckin: () => {},
  }
}
