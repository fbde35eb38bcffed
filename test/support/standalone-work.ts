/** Enqueues jobs and starts runs as a web process does, without a worker of its own. */
import { createHoldfast, type Holdfast } from '../../packages/holdfast/src/adapters/holdfast.ts'
import type { Database } from '../../packages/holdfast/src/db/database.ts'
import { frameworkExecutor } from '../../packages/holdfast/src/db/framework-schema.ts'
import { type WorkerDeclarations, workerSystem } from '../../packages/holdfast/src/model/worker.ts'

export function workOn(db: Database, declarations: WorkerDeclarations): Holdfast {
  return createHoldfast({
    system: workerSystem(declarations),
    transact: (_subject, run) =>
      db.transaction({ timeoutMs: 30_000 }, (tx) => run(frameworkExecutor(tx))),
  })
}
