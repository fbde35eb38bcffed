/** Enqueues jobs and starts runs as a web process does, without a worker of its own. */
import { createHoldfast, type Holdfast } from '../../src/core/client/client.ts'
import type { Database } from '../../src/core/db/database.ts'
import { frameworkExecutor } from '../../src/core/db/framework-schema.ts'
import { defineWork, type WorkerDeclarations } from '../../src/core/runtime/work.ts'

export function workOn(db: Database, declarations: WorkerDeclarations): Holdfast {
  return createHoldfast({
    application: { name: 'worker', works: [defineWork(declarations)] },
    transact: (_subject, run) =>
      db.transaction({ timeoutMs: 30_000 }, (tx) => run(frameworkExecutor(tx))),
  })
}
