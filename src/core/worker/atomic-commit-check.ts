/**
 * Reports a foreign table or a Citus table that becomes writable while the service runs, and refuses the transactions
 * that write to it. The service continues, because it may never do that. Its next start is refused.
 */
import { findNonAtomicWrites, hasRemoteSources } from '../db/atomic-commit.ts'
import { allowRemoteWrites, refuseRemoteWrites } from '../db/remote-writes.ts'
import { currentTransaction } from '../db/transaction-context.ts'
import { BackgroundLoop } from '../runtime/background/background-loop.ts'
import type { BackgroundWorker } from '../runtime/background/background-worker.ts'
import type { Runtime } from '../runtime/runtime.ts'

const INTERVAL_MS = 60_000

/** Creates the worker for one database on a PostgreSQL server. */
export function watchAtomicCommits(context: Runtime): BackgroundWorker {
  const { database, work } = context
  const isDistributed = database.awaitCommits !== undefined
  let isRefusing = false
  const loop = new BackgroundLoop(context, {
    name: 'atomic-commit',
    async step() {
      if (!isRefusing && !(await hasRemoteSources(database))) return INTERVAL_MS
      const error = await database.transaction({ timeoutMs: 5_000, readOnly: true }, async (tx) => {
        const found = await findNonAtomicWrites(tx, work.name, isDistributed)
        const place = { address: currentTransaction()?.address, schema: tx.schema }
        if (found === undefined) allowRemoteWrites(place)
        else refuseRemoteWrites(place)
        return found
      })
      isRefusing = error !== undefined
      if (error !== undefined) loop.report(error)
      return INTERVAL_MS
    },
  })
  return { start: () => loop.start(INTERVAL_MS), stop: () => loop.stop() }
}
