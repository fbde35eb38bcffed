/** Enqueues jobs and starts runs as a web process does, without a worker of its own. */
import {
  standaloneWork,
  type StandaloneWork,
} from '../../packages/holdfast/src/adapters/jobs-in.ts'
import { type Database, frameworkExecutor } from '../../packages/holdfast/src/db/index.ts'
import { type WorkerDeclarations, workerSystem } from '../../packages/holdfast/src/model/index.ts'

export function workOn(db: Database, declarations: WorkerDeclarations): StandaloneWork {
  return standaloneWork(workerSystem(declarations), (_service, run) =>
    db.transaction({ timeoutMs: 30_000 }, (tx) => run(frameworkExecutor(tx))),
  )
}
