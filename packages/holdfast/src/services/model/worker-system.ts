/**
 * The system behind `startWorker`: one service without operations, on the application's own database (ADR 0104).
 */
import { type Contract, contract } from '../../calls/model/contract.ts'
import type { Dependency } from '../../core/model/dependency.ts'
import { type DatabaseOptions, type HandlerExecutor, sql } from '../../core/model/executor.ts'
import type { Job } from '../../core/model/jobs/job.ts'
import { invalidDeclaration } from '../../core/model/options.ts'
import type { Schedule } from '../../core/model/schedules/schedule.ts'
import { type Service, service } from './service.ts'
import type { Subscription } from '../../core/model/subscription.ts'
import { type System, system } from './system.ts'
import type { Workflow } from '../../core/model/workflows/workflow.ts'

/** What a worker runs. A service can list the same values. */
export interface WorkerDeclarations {
  /** @defaultValue none */
  readonly jobs?: readonly Job[] | undefined
  /** @defaultValue none */
  readonly workflows?: readonly Workflow[] | undefined
  /** @defaultValue none */
  readonly schedules?: readonly Schedule<Contract, HandlerExecutor>[] | undefined
  /** Each needs the option `subscriber`. @defaultValue none */
  readonly subscriptions?: readonly Subscription<Contract, HandlerExecutor>[] | undefined
  /** The values that they obtain with `use`, in the order in which they are created. @defaultValue none */
  readonly dependencies?: readonly Dependency[] | undefined
}

/** The name of that service and its system, in logs, metrics and the CLI. */
export const WORKER = 'worker'

/**
 * Returns the system of a worker. `migrations` creates the application's tables in a test or a simulation.
 *
 * @throws HF_DECLARATION_INVALID if a declaration belongs to a service, or two have the same name.
 */
export function workerSystem(
  {
    jobs = [],
    workflows = [],
    schedules = [],
    subscriptions = [],
    dependencies = [],
  }: WorkerDeclarations,
  migrations?: DatabaseOptions['migrations'],
): System {
  const unnamed = subscriptions.find(({ subscriber }) => subscriber === undefined)?.event
  if (unnamed !== undefined)
    throw invalidDeclaration(
      `subscription to '${unnamed.contract}.${unnamed.name}'`,
      "in a worker, its events are stored under a name. Add the option `subscriber`, as in `subscribe(event, handler, { subscriber: 'billing' })`",
    )
  const db = sql({ migrations, migratedBy: 'external', schemaName: 'public' })
  const declared: Contract = contract(WORKER, {})
  const options = { jobs, workflows, schedules, subscriptions, dependencies, handlers: {} }
  return system(WORKER, { services: [service(declared, db, options)] })
}

/** True if other workers use the service's tables, so that it can start work which it does not run (O3 in `schema-owner.ts`). */
export function sharesTables({ db }: Pick<Service, 'db'>): boolean {
  return db.schemaName === 'public' && db.sharding === undefined
}

/** True if the service has a worker's subscriptions, whose handlers can start the work of any other worker. */
export function handlesSharedEvents(own: Pick<Service, 'db' | 'subscriptions'>): boolean {
  return sharesTables(own) && own.subscriptions.some(({ subscriber }) => subscriber !== undefined)
}

/** True if work that the service stores for this declaration is run by the service, or can be by another worker. */
export function canStart(own: Pick<Service, 'name' | 'db' | 'jobs'>, job: Job): boolean {
  if (own.jobs.includes(job)) return true
  if (job.input === undefined || (job.service ?? own.name) !== own.name) return false
  if (own.db.sharding !== undefined) return false
  return (
    sharesTables(own) || (job.run === undefined && own.jobs.some(({ name }) => name === job.name))
  )
}

/** Returns the declarations among the exports of a module, except those without `run`. */
export function findDeclarations(exports: Readonly<Record<string, unknown>>): WorkerDeclarations {
  const values = [...new Set(Object.values(exports).flat())]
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
  return hasWork(worker) ? worker : undefined
}

/** True if the system of a worker has anything to run. */
export function hasWork({ services }: System): boolean {
  return services.some(({ jobs, subscriptions }) => jobs.length + subscriptions.length > 0)
}

/** True for the result of `system`. */
export function isSystem(value: unknown): value is System {
  return typeof value === 'object' && value !== null && 'eventEdges' in value && 'services' in value
}
