/**
 * A schedule runs a handler, enqueues a job or starts a workflow, by a cron expression or at an interval.
 */
import { type Duration, durationMs } from '../../base/time/duration.ts'
import type { EventGroup } from '../event.ts'
import type { HandlerExecutor } from '../executor.ts'
import {
  type BasePrepareContext,
  type HandlerDefinition,
  toHandler,
  type TransactionContext,
} from '../handler.ts'
import type { JobReference } from '../jobs/job-client.ts'
import type { Job, JobSchedule, ScheduledWork } from '../jobs/job.ts'
import { assertKnownOptions, invalidDeclaration } from '../options.ts'
import {
  type ClientOption,
  type ClientSource,
  toClientSource,
  type TransactionOf,
} from '../own-client.ts'
import type { RetryPolicy } from '../retry-policy.ts'
import { findCallerLocation } from '../source-location.ts'
import { findNameProblem, type QueueOptions, resolveQueueOptions } from '../work-queue.ts'
import type { WorkflowReference } from '../workflows/workflow-client.ts'
import type { Workflow } from '../workflows/workflow.ts'
import { resolveTiming, TIMING_OPTIONS, type TimingOptions } from './timing.ts'
import { assertNoSurplus } from '../surplus-arguments.ts'

/** The options of a schedule with a handler, apart from `run`. */
export interface ScheduleOptions extends TimingOptions, Pick<QueueOptions, 'retry'> {
  /** Identifies the schedule across deploys. */
  readonly name: string
  /**
   * The time limit of the prepare phase, and that of the transaction, at most one hour.
   *
   * @defaultValue '30s'
   */
  readonly timeout?: Duration
}

/** The options of a schedule that enqueues a job or starts a workflow, which has its own `retry` and time limits. */
type StartingOptions<Input> = TimingOptions &
  Pick<ScheduleOptions, 'name'> &
  ({ readonly job: JobReference<Input> } | { readonly workflow: WorkflowReference<Input> }) &
  (undefined extends Input
    ? { readonly input?: NoInfer<Input> }
    : { readonly input: NoInfer<Input> })

/** The context of a schedule's prepare phase: the occurrence and `call`, but no transaction. */
export interface SchedulePrepareContext<Tx = unknown> extends BasePrepareContext<Tx> {
  /** The time for which the run was scheduled. It is the same in every attempt. */
  readonly scheduledAt: Date
}

/** The context of a schedule's transaction phase. */
export interface ScheduleContext<C extends EventGroup, Tx> extends TransactionContext<C, Tx> {
  /** The time for which the run was scheduled. It is the same in every attempt. */
  readonly scheduledAt: Date
}

/** A declared schedule, with the defaults applied. */
export interface Schedule<C extends EventGroup = EventGroup, Tx = unknown> extends JobSchedule {
  readonly db?: ClientSource | undefined
  readonly retry: RetryPolicy
  /** The file and line of the declaration, if the stack trace provides them. */
  readonly location: string | undefined
  /**
   * Links the handler's types to those of the enclosing service. It is never present at run time.
   */
  '~within'?(contract: C, tx: Tx): void
}

const TIMEOUT_MS_MAX = 3_600_000

/**
 * Declares a handler that runs on a schedule, by the database's clock. Each occurrence commits at
 * most once across all instances, in order. It runs as a job named `@NAME`. In a prepare
 * phase, generated idempotency keys are the same in every attempt of an occurrence.
 *
 * With `job` or `workflow` instead of `run`, each occurrence starts that once, after the previous one has ended.
 * Another worker can run it. A run has the ID `NAME:TIME`, such as `report:2027-01-01T03:00:00.000Z`.
 *
 * @example
 * schedule({
 *   name: 'expire',
 *   cron: '30 2 * * *',
 *   run: async ({ tx, scheduledAt }) => {
 *     await tx.query('delete from hold where expires_at < $1', [scheduledAt])
 *   },
 * })
 *
 * @throws HF_DECLARATION_INVALID if the name or an option is invalid, or if the expression never
 *   matches a date.
 */
export function schedule<
  C extends EventGroup = EventGroup,
  Tx = HandlerExecutor,
  Input = unknown,
  Db = undefined,
>(
  options:
    | (ScheduleOptions &
        ClientOption<Db> & {
          readonly run: HandlerDefinition<
            SchedulePrepareContext<TransactionOf<NoInfer<Db>, Tx>>,
            ScheduleContext<C, TransactionOf<NoInfer<Db>, Tx>>,
            void
          >
        })
    | StartingOptions<Input>,
): Schedule<C, Tx> {
  if (typeof options !== 'object' || options === null)
    throw invalidDeclaration('schedule', 'pass one object, as in schedule({ name, cron, run })')
  assertNoSurplus('schedule', arguments.length, 1)
  const { name } = options
  const where = `schedule '${name}'`
  const problem = findNameProblem(name)
  if (problem !== undefined) throw invalidDeclaration(where, problem)
  if (['run', 'job', 'workflow'].filter((each) => each in options).length !== 1)
    throw invalidDeclaration(where, 'set exactly one of `run`, `job` and `workflow`')
  const others = 'run' in options ? ['run', 'db', 'timeout', 'retry'] : ['job', 'workflow', 'input']
  assertKnownOptions(where, options, ['name', ...TIMING_OPTIONS, ...others])
  const own: ScheduleOptions = options
  const { timeout = '30s' } = own
  const timeoutMs = durationMs(timeout)
  if (timeoutMs > TIMEOUT_MS_MAX)
    throw invalidDeclaration(where, `timeout is '${String(timeout)}', but the limit is '1h'`)
  return {
    name,
    ...resolveTiming(where, options),
    starts: 'run' in options ? undefined : toScheduledWork(where, options),
    db: 'run' in options ? toClientSource(where, options) : undefined,
    timeoutMs,
    retry: resolveQueueOptions(where, own).retry,
    handler: toHandler('run' in options ? options.run : rejectOldSlot),
    location: findCallerLocation(),
  }
}

function toScheduledWork(
  where: string,
  options: { readonly job?: object; readonly workflow?: object; readonly input?: unknown },
): ScheduledWork {
  // Only `job` and `workflow` create references, which is checked below.
  const workflow = options.workflow as Workflow | undefined
  const job = workflow?.job ?? (options.job as Job | undefined)
  if (job?.input !== undefined) return { job, workflow, input: () => options.input }
  const kind = 'job' in options ? 'job' : 'workflow'
  throw invalidDeclaration(where, `${kind} must be the result of ${kind}(...)`)
}

/** The handler of a schedule that has lost its own. It throws, so that an instance of the old release can retry. */
function rejectOldSlot(): never {
  throw new Error(
    'this occurrence was enqueued for a `run` that the schedule no longer has. Cancel its job',
  )
}

/** Checks the schedules of one service. @throws HF_DECLARATION_INVALID */
export function assertSchedulesFit(
  where: string,
  schedules: readonly Schedule[],
  owner: {
    readonly name: string
    readonly jobs: readonly Job[]
    readonly db: { readonly schemaName?: string | undefined; readonly sharding?: object }
  },
): void {
  for (const { name, starts } of schedules) {
    if (starts === undefined) continue
    const subject = `schedule '${name}' starts '${starts.job.workflow ?? starts.job.name}'`
    if (owner.db.sharding !== undefined)
      throw invalidDeclaration(
        where,
        `${subject}, but in a sharded service a schedule needs a handler`,
      )
    // Only the tables in `public` are shared with other workers.
    const isShared =
      owner.db.schemaName === 'public' && (starts.job.service ?? owner.name) === owner.name
    if (!isShared && !owner.jobs.some((each) => each.name === starts.job.name))
      throw invalidDeclaration(where, `${subject}, which is not listed with it`)
  }
  const names = schedules.map(({ name }) => name)
  const repeated = names.find((name, index) => names.indexOf(name) !== index)
  if (repeated !== undefined)
    throw invalidDeclaration(where, `two schedules are named '${repeated}'. Rename one of them`)
}
