/** Enqueues jobs and starts runs as a web process does, without a worker of its own. */
import { createHoldfast, type Holdfast } from '../../packages/holdfast/src/core/client/client.ts'
import type { Database } from '../../packages/holdfast/src/core/db/database.ts'
import { frameworkExecutor } from '../../packages/holdfast/src/core/db/framework-schema.ts'
import {
  defineWork,
  type WorkerDeclarations,
} from '../../packages/holdfast/src/core/runtime/work.ts'

export function workOn(db: Database, declarations: WorkerDeclarations): Holdfast {
  return createHoldfast({
    application: { name: 'worker', works: [defineWork(declarations)] },
    transact: (_subject, run) =>
      db.transaction({ timeoutMs: 30_000 }, (tx) => run(frameworkExecutor(tx))),
  })
}
