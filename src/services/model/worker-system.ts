/**
 * Presents the declarations of a worker as a system with one service, for the tools that handle both: the command
 * line, the test kit and the simulator. `startWorker` itself does not use it.
 */
import { type Contract, contract } from '../../calls/model/contract.ts'
import type { Dependency } from '../../core/model/dependency.ts'
import type { DatabaseOptions, HandlerExecutor } from '../../core/model/executor.ts'
import type { Job } from '../../core/model/jobs/job.ts'
import type { Schedule } from '../../core/model/schedules/schedule.ts'
import { service } from './service.ts'
import type { Subscription } from '../../core/model/subscription.ts'
import { type System, system } from './system.ts'
import type { Workflow } from '../../core/model/workflows/workflow.ts'
import { defineWork, hasWork, type WorkerDeclarations } from '../../core/runtime/work.ts'
import { WORKER } from '../../core/model/worker-name.ts'

/**
 * Returns the system of a worker. `migrations` creates the application's tables in a test or a simulation.
 *
 * @throws HF_DECLARATION_INVALID if a declaration belongs to a service, or two have the same name.
 */
export function workerSystem(
  declarations: WorkerDeclarations,
  migrations?: DatabaseOptions['migrations'],
): System {
  const { db } = defineWork(declarations)
  const {
    jobs = [],
    workflows = [],
    schedules = [],
    subscriptions = [],
    dependencies = [],
  } = declarations
  const declared: Contract = contract(WORKER, {})
  const options = { jobs, workflows, schedules, subscriptions, dependencies, handlers: {} }
  return system(WORKER, { services: [service(declared, { ...db, migrations }, options)] })
}

const LISTS = ['jobs', 'workflows', 'schedules', 'subscriptions', 'dependencies']

/** Returns the items of an exported list, or those in the lists of an object that is meant for `startWorker`. */
function unpack(value: unknown): readonly unknown[] {
  if (Array.isArray(value)) return value
  const object = Object(value)
  // A service has such lists too, but only its system can run them.
  if (Object.hasOwn(object, 'contract')) return []
  const lists = LISTS.filter((name) => Object.hasOwn(object, name)).map((name) => object[name])
  return [value, ...lists.filter(Array.isArray).flat()]
}

/** Returns the declarations among the exports of a module, except those without `run`. */
export function findDeclarations(exports: Readonly<Record<string, unknown>>): WorkerDeclarations {
  const values = [...new Set(Object.values(exports).flatMap(unpack))]
  // Only the function that declares each kind creates objects with both members.
  const having = <T>(...members: readonly (keyof T & string)[]): T[] =>
    values.filter((value) => members.every((each) => each in Object(value))) as T[]
  return {
    jobs: having<Job>('onDuplicate', 'run').filter(({ run }) => run !== undefined),
    workflows: having<Workflow>('job', 'run').filter(({ run }) => run !== undefined),
    schedules: having<Schedule<Contract, HandlerExecutor>>('cron', 'handler'),
    subscriptions: having<Subscription<Contract, HandlerExecutor>>('event', 'onDeadLetter'),
    dependencies: having<Dependency>('create', 'close'),
  }
}

/** Returns the first system among the exports of a module, or else that of a worker with the exported declarations. */
export function findSystem(exports: Readonly<Record<string, unknown>>): System | undefined {
  const declared = Object.values(exports).find(isSystem)
  if (declared !== undefined) return declared
  const worker = workerSystem(findDeclarations(exports))
  return worker.services.some(hasWork) ? worker : undefined
}

/** True for the result of `system`. */
export function isSystem(value: unknown): value is System {
  return typeof value === 'object' && value !== null && 'eventEdges' in value && 'services' in value
}
