/**
 * The pipeline runner: composes a list of stages into the single function that executes a call.
 *
 * Each stage either lets the call continue or ends it. Every stage that let it continue runs again
 * in the response phase, where it releases what it acquired. Hooks run synchronously in a loop, up
 * to the I/O and again from the I/O back to the caller, so a call allocates only one promise on top
 * of the network's. Nested `async` functions would allocate a promise and a frame per stage.
 *
 * Invariants:
 *   client-stages-unwind-in-reverse: `onResponse` runs once for each stage that let the call continue, in reverse
 *     order, even if a stage throws.
 *   ended-call-only-unwinds: After a stage has ended the call, only `onResponse` hooks run.
 *   clock-is-read-once: The clock is read once at the start of the response phase, and again after each wait.
 */
import { assert } from '../../core/base/errors/assert.ts'
import type {
  EdgeRuntime,
  AsyncStage,
  ResponseHook,
  Hooks,
  CallResult,
  Next,
  RequestHook,
  CallContext,
  Stage,
  Interceptor,
  ResultMapper,
  Pipeline,
} from './types.ts'

/** Composes the stages for one operation. The first stage is the outermost. */
export function composePipeline(stages: readonly Stage[], runtime: EdgeRuntime): Pipeline {
  return composeInterceptors(
    stages.flatMap(({ create }) => create(runtime) ?? []),
    runtime,
  )
}

/** Returns the result unchanged, for callers of a pipeline that need no conversion. */
export function identity(result: CallResult): CallResult {
  return result
}

function composeInterceptors(interceptors: readonly Interceptor[], runtime: EdgeRuntime): Pipeline {
  const hooks: (Hooks | AsyncStage)[] = []
  for (const [index, interceptor] of interceptors.entries()) {
    const rest = (): Next => {
      const pipeline = composeInterceptors(interceptors.slice(index + 1), runtime)
      return (call) => pipeline(call, identity)
    }
    // An `around` interceptor runs the remaining stages itself, so it is the last hook of this
    // pipeline.
    if ('around' in interceptor)
      return createPipeline([...hooks, { onRequest: interceptor.around(rest()) }], runtime)
    hooks.push('withNext' in interceptor ? interceptor.withNext(rest()) : interceptor)
  }
  return createPipeline(hooks, runtime)
}

function createPipeline(hooks: readonly (Hooks | AsyncStage)[], runtime: EdgeRuntime): Pipeline {
  const runner = new ClientPipeline(hooks, runtime)
  return (call, mapResult) => {
    try {
      const result = runner.run(call, 0, mapResult)
      return result instanceof Promise ? result : Promise.resolve(result)
    } catch (thrown) {
      return Promise.reject(thrown)
    }
  }
}

/**
 * Runs the hooks of one operation. In its methods, `position` is the index of the current stage.
 */
class ClientPipeline {
  readonly #requestHooks: readonly (RequestHook | undefined)[]
  readonly #asyncStages: readonly (AsyncStage | undefined)[]
  readonly #responseHooks: readonly (ResponseHook | undefined)[]
  readonly #runtime: EdgeRuntime

  constructor(hooks: readonly (Hooks | AsyncStage)[], runtime: EdgeRuntime) {
    this.#requestHooks = hooks.map((hook) => ('start' in hook ? undefined : hook.onRequest))
    this.#asyncStages = hooks.map((hook) => ('start' in hook ? hook : undefined))
    this.#responseHooks = hooks.map((hook) => ('start' in hook ? undefined : hook.onResponse))
    this.#runtime = runtime
  }

  /**
   * Runs the request phase from stage `from`, then the whole response phase. Throws or rejects if a
   * stage does.
   */
  run<T>(call: CallContext, from: number, mapResult: ResultMapper<T>): T | Promise<T> {
    let position = from
    let returned: ReturnType<RequestHook>
    try {
      for (; returned === undefined; position += 1) {
        assert(
          position < this.#requestHooks.length,
          'the last stage of a pipeline must return a result',
        )
        const stage = this.#asyncStages[position]
        if (stage !== undefined) return this.#runAsyncStage(stage, call, position, mapResult)
        returned = this.#requestHooks[position]?.(call)
      }
    } catch (thrown) {
      return this.#unwind(call, position, thrown)
    }
    return this.#advance(call, position - 1, returned, mapResult)
  }

  #runAsyncStage<T>(
    stage: AsyncStage,
    call: CallContext,
    position: number,
    mapResult: ResultMapper<T>,
  ): Promise<T> {
    return startAsyncStage(stage, call).then(
      (value) => this.#advance(call, position, handleResolved(stage, call, value), mapResult),
      (error: unknown) => this.#advance(call, position, stage.onRejected(call, error), mapResult),
    )
  }

  /** Continues according to what a hook returned. */
  #advance<T>(
    call: CallContext,
    position: number,
    returned: ReturnType<RequestHook>,
    mapResult: ResultMapper<T>,
  ): T | Promise<T> {
    if (!(returned instanceof Promise))
      return returned === undefined
        ? this.run(call, position + 1, mapResult)
        : this.#runResponseHooks(call, position, returned, mapResult)
    return returned.then(
      (resolved) => {
        call.nowMs = this.#nowMs()
        return this.#advance(call, position, resolved, mapResult)
      },
      (thrown: unknown) => this.#unwind(call, position, thrown),
    )
  }

  /** Runs the response hooks of the stages before `from`, in reverse order. */
  #runResponseHooks<T>(
    call: CallContext,
    from: number,
    first: CallResult,
    mapResult: ResultMapper<T>,
  ): T | Promise<T> {
    const nowMs = this.#nowMs()
    let result = first
    let position = from
    try {
      while (position > 0) {
        position -= 1
        const returned = this.#responseHooks[position]?.(call, result, nowMs)
        if (returned instanceof Promise) return this.#advance(call, position, returned, mapResult)
        if (returned !== undefined) result = returned
      }
    } catch (thrown) {
      return this.#unwind(call, position, thrown)
    }
    return mapResult(result, this.#runtime.reference)
  }

  /** Lets the stages before `position` release their resources, then rethrows the error. */
  #unwind(call: CallContext, position: number, thrown: unknown): never {
    const nowMs = this.#nowMs()
    for (const onResponse of this.#responseHooks.slice(0, position).toReversed())
      try {
        void onResponse?.(call, undefined, nowMs)
      } catch {
        // Report the first error, which may have caused this one.
      }
    throw thrown
  }

  #nowMs(): number {
    return this.#runtime.caller.world.clock.monotonicMs()
  }
}

/** Starts the I/O of a stage and converts a synchronous exception to a rejection. */
function startAsyncStage(stage: AsyncStage, call: CallContext): Promise<unknown> {
  try {
    return stage.start(call)
  } catch (error) {
    return Promise.reject(error)
  }
}

function handleResolved(
  stage: AsyncStage,
  call: CallContext,
  value: unknown,
): ReturnType<RequestHook> {
  try {
    // The value comes from the same stage's `start`, so it has the type that `onResolved` expects.
    return stage.onResolved(call, value as never)
  } catch (error) {
    return stage.onRejected(call, error)
  }
}
