/**
 * Gives each attempt its own async context, and runs it inside the application's `around`.
 *
 * Invariants:
 *   attempts-inherit-no-context: An attempt begins without the stores of another attempt, or of a request that has
 *     started or woken its worker. A step begins with those that the function of its own run has set.
 *   around-decides-only-the-start: An attempt starts at most once, and `around` cannot change its outcome or delay its
 *     end.
 *   no-attempt-outside-around: If `around` does not call `run`, the work waits and uses up no attempt. It may depend on
 *     what the hook sets, such as the tenant of its queries, so it never runs without it.
 */
import { AsyncResource } from 'node:async_hooks'
import { assert } from '../base/errors/assert.ts'
import { HoldfastError } from '../base/errors/error.ts'
import type { Timers } from '../base/world/world.ts'
import { currentContext, runInContext } from '../telemetry/context.ts'
import type { AroundHook, AttemptScope } from '../telemetry/around.ts'
import type { FailedWork } from '../telemetry/events.ts'
import { type ErrorSource, reportError } from '../telemetry/report-error.ts'

/** The worker that runs an attempt. A `Runtime` is one. */
interface AttemptHost extends ErrorSource {
  readonly world: { readonly timers: Timers }
  readonly attemptScope?: AttemptScope | undefined
}

/** An attempt. It receives an error if it must not call the application's code (no-attempt-outside-around). */
type Attempt<T> = (refusal?: HoldfastError) => Promise<T>

/** The time in which `around` has to call `run`. An event has 10 seconds in all. */
const START_MS_MAX = 5_000

/** Calls `work` in the context in which attempts begin (attempts-inherit-no-context). */
export function inRootContext<T>({ attemptScope }: AttemptHost, work: () => T): T {
  const root = attemptScope?.root
  return root === undefined ? work() : root.runInAsyncScope(work)
}

/** Calls `attempt` exactly once, and inside `around` unless that fails. Call it in the context of its operation. */
export function runAround<T>(host: AttemptHost, work: FailedWork, attempt: Attempt<T>): Promise<T> {
  const around = host.attemptScope?.around
  if (around === undefined) return attempt()
  // The resource keeps an `enterWith` of the hook from reaching the caller, which may start further attempts.
  return new AsyncResource('holdfast.around').runInAsyncScope(() =>
    callAround(host, around, work, attempt),
  )
}

function callAround<T>(
  host: AttemptHost,
  around: AroundHook,
  work: FailedWork,
  attempt: Attempt<T>,
): Promise<T> {
  const context = currentContext()
  assert(context !== undefined, 'an attempt belongs to an operation')
  const { operation, trace } = context
  const { promise: outcome, resolve } = Promise.withResolvers<T>()
  const ended = outcome.then(ignore, ignore)
  let hasStarted = false
  let cancelTimer: (() => void) | undefined

  const start = (refusal?: HoldfastError): void => {
    if (hasStarted) return
    hasStarted = true
    cancelTimer?.()
    // The hook may call `run` from a queue that it shares with other attempts.
    resolve(runInContext(context, async () => attempt(refusal)))
  }
  const refuse = (problem: string, cause?: unknown): void => {
    if (hasStarted) return
    start(new HoldfastError('HF_AROUND_FAILED', { detail: `\`around\` ${problem}`, cause }))
  }
  const run = (): Promise<void> => {
    start()
    return ended
  }
  const call = async (): Promise<void> => {
    try {
      await around({ service: host.work.name, operation, traceId: trace.traceId, ...work }, run)
      refuse('has returned without calling `run`')
    } catch (error) {
      if (hasStarted) reportError(host, 'around', error, { traceId: trace.traceId })
      refuse('has thrown before it called `run`', error)
    }
  }

  const onLate = AsyncResource.bind(() => refuse(`has not called \`run\` in ${START_MS_MAX} ms`))
  void call()
  if (!hasStarted) cancelTimer = host.world.timers.after(START_MS_MAX, onLate)
  return outcome
}

function ignore(): void {}
