/**
 * Runs one attempt of a claimed slot: the prepare phase, and then the handler's transaction.
 *
 * The first statement of the transaction advances the schedule, provided that the attempt still
 * holds its claim. The slot is therefore used up if and only if the handler's writes commit.
 */
import type { ServiceContext } from '../../execution/context/index.ts'
import { findDatabaseError } from '../../db/index.ts'
import { type Code, HoldfastError, isHoldfastError } from '../../base/errors/index.ts'
import { copyForAttempt, executeTransaction } from '../../execution/index.ts'
import { scheduleOperation } from '../../model/index.ts'
import { unwrapOverride } from '../../policy/index.ts'
import { type CallFactory, createPrepareContext, HeldCalls } from '../../rpc/index.ts'
import { type TelemetryEvent } from '../../telemetry/index.ts'
import { Deadline } from '../../base/time/index.ts'
import { formatTimestamp, type TimedSignal, toDate, withDeadline } from '../../base/world/index.ts'
import { startBackgroundOperation } from '../../execution/background/index.ts'
import { readNowMs, saveIfClaimed } from './store.ts'
import {
  completeAttempt,
  type DeclaredSchedule,
  failAttempt,
  type ScheduleState,
} from './transitions.ts'

/** A claimed slot, and what is needed to run it. */
export interface Attempt {
  readonly serviceContext: ServiceContext
  readonly calls: CallFactory
  readonly declared: DeclaredSchedule
  readonly state: ScheduleState
  /** Aborts when the service can no longer wait for the attempt to finish. */
  readonly shutdown: AbortSignal
}

/** Runs the attempt and records its outcome. It rejects only if a failure cannot be recorded. */
export async function runAttempt(attempt: Attempt): Promise<void> {
  const { serviceContext, declared, state, shutdown } = attempt
  const { service, world } = serviceContext
  const startedMs = world.clock.monotonicMs()
  const deadline = Deadline.in(world.clock, declared.timeoutMs)
  const operation = startBackgroundOperation(serviceContext, {
    kind: 'schedules',
    operation: scheduleOperation(service.name, declared.name),
    spanName: `schedule ${declared.name}`,
    attributes: {
      'holdfast.schedule.slot': formatTimestamp(state.slotMs),
      'holdfast.attempt': state.attempts,
    },
    deadline,
  })
  const { traceId } = operation
  const timed = withDeadline(world.timers, declared.timeoutMs, () => timeout(declared), shutdown)
  const onTelemetry = (event: TelemetryEvent): void =>
    operation.run(() => serviceContext.onTelemetry(event))
  const report = (code: Code | undefined): void =>
    onTelemetry({
      type: 'schedule.completed',
      service: service.name,
      schedule: declared.name,
      slot: formatTimestamp(state.slotMs),
      code,
      attempts: state.attempts,
      durationMs: world.clock.monotonicMs() - startedMs,
      traceId,
    })
  try {
    if (await operation.run(() => runPhases(attempt, timed, deadline))) report(undefined)
  } catch (error) {
    const { code, summary } = describeFailure(error)
    operation.end(code)
    if (shutdown.aborted) return await releaseClaim(attempt)
    operation.report(error, code)
    report(code)
    await recordFailure(attempt, `${summary}; see the service log, under trace ${traceId}`)
  } finally {
    operation.end()
    timed.release()
  }
}

/** Returns false if another attempt has taken over, in which case the handler does not run. */
async function runPhases(
  { serviceContext, calls, declared, state }: Attempt,
  timed: TimedSignal,
  deadline: Deadline,
): Promise<boolean> {
  const { prepare, run } = declared.handler
  let prepared: unknown
  if (prepare !== undefined) {
    const scope = `schedule:${scheduleOperation(serviceContext.service.name, declared.name)}`
    const held = new HeldCalls()
    const call = calls.bind(timed, undefined, { scope, id: formatTimestamp(state.slotMs) }, held)
    const context = createPrepareContext({ slot: toDate(state.slotMs) }, call, timed, {
      serviceContext,
      deadline,
    })
    // The casts are safe because the handler was declared for this contract and database.
    prepared = await untilAborted(timed.signal, () => prepare(context as never)).catch(
      (error: unknown) => {
        throw unwrapOverride(error)
      },
    )
  }
  if (deadline.hasPassed()) throw timeout(declared)
  const completed = completeAttempt(declared, state)
  return executeTransaction(serviceContext, deadline.remainingMs(), async (tx, context) => {
    if (!(await saveIfClaimed(tx, completed, state.claim))) return false
    const own = { slot: toDate(state.slotMs), prepared: copyForAttempt(prepared) }
    await untilAborted(timed.signal, () => run({ ...context, ...own } as never))
    return true
  })
}

/** Stops waiting for `work` when the signal aborts, because a handler may ignore it. */
async function untilAborted<T>(signal: AbortSignal, work: () => Promise<T> | T): Promise<T> {
  signal.throwIfAborted()
  const { promise: aborted, reject } = Promise.withResolvers<never>()
  const onAbort = (): void => reject(signal.reason)
  signal.addEventListener('abort', onAbort)
  try {
    return await Promise.race([aborted, work()])
  } finally {
    signal.removeEventListener('abort', onAbort)
  }
}

/** If the attempt committed after all, or was taken over, its claim is gone and nothing changes. */
async function recordFailure(
  { serviceContext: { database, world }, declared, state }: Attempt,
  error: string,
): Promise<void> {
  const failure = { nowMs: await readNowMs(database), jitter: world.random.float(), error }
  await saveIfClaimed(database, failAttempt(declared, state, failure), state.claim)
}

/** Lets another instance retry the slot without waiting for the claim to expire. */
async function releaseClaim({ serviceContext, state }: Attempt): Promise<void> {
  const released = { ...state, claim: null, nextMs: state.slotMs }
  await saveIfClaimed(serviceContext.database, released, state.claim)
}

/** The summary is stored, so it omits the error's message, which could contain private data. */
function describeFailure(error: unknown): { readonly code: Code; readonly summary: string } {
  const known = isHoldfastError(error) ? error : findDatabaseError(error)
  if (known !== undefined) return { code: known.code, summary: known.code }
  const kind = error instanceof Error && /^\w{1,64}$/.test(error.name) ? error.name : typeof error
  return { code: 'HF_HANDLER_FAILED', summary: `HF_HANDLER_FAILED: ${kind}` }
}

function timeout({ name, timeoutMs }: DeclaredSchedule): HoldfastError {
  return new HoldfastError('HF_DEADLINE_EXPIRED', {
    detail: `schedule '${name}' did not finish within ${timeoutMs} ms`,
    fix: "Do less work in each run, or raise the schedule's `timeout`.",
  })
}
