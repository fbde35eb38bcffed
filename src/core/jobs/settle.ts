/**
 * Waits until a worker has run what is due (ADR 0124).
 *
 * It asks the scheduler and the worker to look for work, and repeats that until a whole round has run nothing. The
 * worker's own claims decide what can run, so work that a pause, a limit or another process holds never keeps
 * it waiting.
 *
 * Invariant: the time limit does not cut short a new worker's wait for late leases (`work/worker.ts`). Otherwise
 * short-lived workers would never count a crash, and so would never claim anything again.
 */
import { HoldfastError } from '../base/errors/error.ts'
import { Deadline } from '../base/time/deadline.ts'
import type { Duration } from '../base/time/duration.ts'
import { sleep } from '../base/world/wait.ts'
import { findPendingEvents } from '../events/relay/pending.ts'
import type { Runtime } from '../runtime/runtime.ts'
import { findRemainingWork } from '../queue/measure.ts'
import { RENEWAL_MS_MAX } from '../queue/transitions.ts'
import { assertKnownOptions, optionMs } from '../model/options.ts'
import type { Job } from '../model/jobs/job.ts'
import { endBatchWaits } from './batch-store.ts'
import { wakeWaitingSlots } from './schedule-store.ts'

/** The options of `settle`. */
export interface SettleOptions {
  /**
   * The time after which `settle` resolves although work is still running or due. That work continues. After a crash,
   * a new worker first waits about 6 seconds for the leases of the lost one, even if this limit is shorter.
   *
   * @defaultValue none. `settle` then rejects after 60 seconds, so that a test cannot overlook unfinished work.
   */
  readonly timeout?: Duration | undefined
}

/** The result of `settle`. */
export interface SettleResult {
  /**
   * - `none`: every job, run and event has ended.
   * - `waiting`: the rest cannot run here now. It waits for a time, an event, a limit or an operator, or
   *   another process runs it.
   * - `due`: the time limit came first.
   */
  readonly remaining: 'none' | 'waiting' | 'due'
}

/** How long `settle` waits without a `timeout`. */
export const SETTLE_MS_DEFAULT = 60_000

const CHECK_MS = 5

/** Each check of the events is a statement. */
const EVENT_CHECK_MS = 25

/** Bounds the wait for late leases if the database is unreachable. It allows for the polls before and after it. */
const TAKEOVER_MS_MAX = RENEWAL_MS_MAX + 3_000

/** A background loop that can be asked to look for work. */
interface Loop {
  lookForWork(): void
  /** True if it has looked since the last `lookForWork`, and has nothing left to do. */
  readonly isIdle: boolean
}

/** The parts of a process that run the jobs of one database. */
export interface JobRunner {
  readonly jobs: readonly Job[]
  readonly scheduler: Loop
  readonly statistics?: { flush(): Promise<void> } | undefined
  readonly worker: Loop & { readonly endedAttempts: number; readonly isAwaitingTakeover: boolean }
}

const IDLE: Loop = { lookForWork() {}, isIdle: true }

/** Stands in for the runner of a worker that has only subscriptions. */
const NO_JOBS: JobRunner = {
  jobs: [],
  scheduler: IDLE,
  worker: { ...IDLE, endedAttempts: 0, isAwaitingTakeover: false },
}

/** Returns the `timeout` in milliseconds. @throws HF_DECLARATION_INVALID (effect none) */
export function readTimeoutMs(where: string, options: SettleOptions = {}): number | undefined {
  assertKnownOptions(where, options, ['timeout'])
  return options.timeout === undefined ? undefined : optionMs(where, 'timeout', options.timeout)
}

/** See `RunningWorker.settle`. */
export async function settle(
  context: Runtime,
  runner: JobRunner | undefined,
  options?: SettleOptions,
): Promise<SettleResult> {
  const timeoutMs = readTimeoutMs('settle', options)
  if (context.shutdown?.deadline !== undefined)
    throw new HoldfastError('HF_USAGE', {
      detail: '`settle` was called after `drain`',
      fix: 'Await `settle` first, or start another worker.',
    })
  const remaining = await runRounds(context, runner ?? NO_JOBS, timeoutMs ?? SETTLE_MS_DEFAULT)
  // A serverless platform may freeze the process next.
  await runner?.statistics?.flush()
  if (remaining !== 'due' || timeoutMs !== undefined) return { remaining }
  throw new HoldfastError('HF_DEADLINE_EXPIRED', {
    detail: `\`settle\` did not finish within ${SETTLE_MS_DEFAULT / 1_000} seconds, or before \`drain\``,
    fix: 'Run `holdfast jobs list` to see it. To get a result in place of this error, pass a `timeout`.',
  })
}

async function runRounds(
  context: Runtime,
  { jobs, scheduler, worker }: JobRunner,
  timeoutMs: number,
): Promise<SettleResult['remaining']> {
  const { world, database, shutdown } = context
  const deadline = Deadline.in(world.clock, timeoutMs)
  const takeover = Deadline.in(world.clock, TAKEOVER_MS_MAX)
  const isOver = (): boolean =>
    shutdown?.deadline !== undefined ||
    (deadline.remainingMs() <= 0 && !(worker.isAwaitingTakeover && takeover.remainingMs() > 0))
  const waitUntil = async (isDone: () => boolean): Promise<boolean> => {
    while (!isDone() && !isOver()) await sleep(world.timers, CHECK_MS)
    return isDone()
  }
  const names = jobs.map(({ name }) => name)
  const waitingNames = jobs.flatMap(({ name, batch }) => (batch?.maxWaitMs ? name : []))
  const startedMs = world.clock.monotonicMs()
  // Later slots are not hurried, because a schedule whose job outlasts its interval would then never settle.
  const wakeSlots = () => wakeWaitingSlots(database, names, world.clock.monotonicMs() - startedMs)
  while (!isOver()) {
    const { endedAttempts } = worker
    // Events come first, because their handlers can enqueue. A job that emits makes the round repeat.
    const events = await findPendingEvents(context, Math.max(0, deadline.remainingMs()))
    if (events.isDue) {
      context.wake()
      await sleep(world.timers, EVENT_CHECK_MS)
      continue
    }
    await wakeSlots()
    for (const loop of [scheduler, worker]) {
      loop.lookForWork()
      if (!(await waitUntil(() => loop.isIdle))) return 'due'
    }
    // A test or a serverless function does not want to wait for a batch to fill.
    if (await endBatchWaits(database, waitingNames)) continue
    // A slot may have ended without an attempt here, for example in another process.
    const slots = await wakeSlots()
    const { hasUnfinished, retryInMs } = await findRemainingWork(database, 'job', {
      names,
      withinMs: Math.max(0, deadline.remainingMs()),
    })
    if (slots.hasWoken || worker.endedAttempts !== endedAttempts || !worker.isIdle) continue
    if (retryInMs === null)
      return hasUnfinished || events.hasUnfinished || slots.hasWaiting ? 'waiting' : 'none'
    const retry = Deadline.in(world.clock, Math.max(retryInMs, CHECK_MS))
    await waitUntil(() => retry.remainingMs() <= 0)
  }
  return 'due'
}
