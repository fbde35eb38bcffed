/**
 * Reports a foreign table or a Citus table that becomes writable while the service runs. The service
 * continues, because it may never write to that table. Its next start is refused.
 */
import { findNonAtomicWrites } from '../db/atomic-commit.ts'
import { BackgroundLoop } from '../runtime/background/background-loop.ts'
import type { BackgroundWorker } from '../runtime/background/background-worker.ts'
import type { Runtime } from '../runtime/runtime.ts'

const INTERVAL_MS = 60_000

/** Creates the worker for one database on a PostgreSQL server. */
export function watchAtomicCommits(context: Runtime): BackgroundWorker {
  const { database, work } = context
  const loop = new BackgroundLoop(context, {
    name: 'atomic-commit',
    async step() {
      const error = await database.transaction({ timeoutMs: 5_000, readOnly: true }, (tx) =>
        findNonAtomicWrites(tx, work.name, database.awaitCommits !== undefined),
      )
      if (error !== undefined) loop.report(error)
      return INTERVAL_MS
    },
  })
  return { start: () => loop.start(INTERVAL_MS), stop: () => loop.stop() }
}
