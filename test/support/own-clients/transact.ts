/** Opens a transaction as Holdfast does, without a worker. */
import { nodeClock, nodeRandom, nodeTimers } from '../../../src/core/base/world/node.ts'
import type { ClientHandle } from '../../../src/core/db/database.ts'
import { transactThrough } from '../../../src/core/db/sql-clients/client-transaction.ts'

const HOST = {
  database: undefined,
  world: { clock: nodeClock, timers: nodeTimers, random: nodeRandom },
  onErrorAfterCommit() {},
}

export function transact<T>(
  db: object,
  work: (tx: unknown, client: ClientHandle) => PromiseLike<T>,
): Promise<T> {
  return transactThrough(db, HOST, { timeoutMs: 120_000 }, async (_, client) =>
    work(client.tx, client),
  )
}
