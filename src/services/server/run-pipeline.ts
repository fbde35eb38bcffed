/**
 * Composes the server stages into one function that runs a request through them and then unwinds
 * them in reverse order.
 *
 * This is the server counterpart of `client/run-pipeline.ts`. Each interceptor either passes the
 * request on or responds. Every interceptor that passed it on is called again with the response, so
 * it can release what it acquired. Interceptors run synchronously unless one has to wait, so a
 * request costs one promise, whereas nested functions would cost one per stage.
 *
 * One stage can respond to the caller before the inner stages have finished. The pipeline then
 * unwinds in two parts: the outer stages immediately, and the inner stages when their work ends.
 *
 * Invariants:
 *   server-stages-unwind-in-reverse: `onResponse` runs once for each `onRequest` that passed the request on, in reverse
 *     order, even if an inner stage threw.
 *   response-skips-later-stages: After a stage responds, no later stage runs. Only the unwinding remains.
 *   nearest-hook-handles-the-error: An error is handled by the nearest outer `onError` hook and by no other.
 *   one-response-per-request: A request gets one response, even if the inner stages produce another after an early
 *     response.
 */
import { assert } from '../../core/base/errors/assert.ts'
import { isError } from '../../core/base/errors/is-error.ts'
import type { Clock } from '../../core/base/world/world.ts'
import type {
  ServerContext,
  Stage,
  RequestContext,
  Continuation,
  Interceptor,
  ServerPipeline,
} from './types.ts'
import type { Reply } from '../../core/http/problem-details.ts'

/** Composes stages into a pipeline. The first stage is the outermost. */
export function composePipeline(stages: readonly Stage[], server: ServerContext): ServerPipeline {
  const interceptors = stages.flatMap(({ create }) => create(server) ?? []).map(normalize)
  const chain = { interceptors, clock: server.serviceContext.world.clock }
  return (incoming) =>
    new Promise((resolve, reject) =>
      new ServerPipelineRun(chain, incoming, { resolve, reject }).proceed(),
    )
}

/**
 * An interceptor with every property present. Property access is much faster when all objects have
 * the same shape.
 */
type NormalizedInterceptor = {
  readonly [Part in keyof Interceptor]-?: Interceptor[Part] | undefined
}

function normalize({ onRequest, onResponse, onError, around }: Interceptor): NormalizedInterceptor {
  return { onRequest, onResponse, onError, around }
}

/** The interceptors of one service. */
interface InterceptorChain {
  readonly interceptors: readonly NormalizedInterceptor[]
  readonly clock: Clock
}

/** Settles the response promise. Only the first call has an effect. */
interface ResponseResolvers {
  readonly resolve: (reply: Reply) => void
  readonly reject: (error: unknown) => void
}

/** The progress of one request through the pipeline. */
class ServerPipelineRun implements Continuation {
  readonly #chain: InterceptorChain
  readonly #incoming: RequestContext
  readonly #resolvers: ResponseResolvers
  /** The index of the current interceptor, which equals the number of interceptors passed. */
  #index: number
  /**
   * The index at which unwinding stops. The interceptors before it were unwound by an early
   * response.
   */
  #unwindLimit = 0
  /** The index of the interceptor that can respond early. */
  #earlyResponseIndex = 0

  constructor(
    chain: InterceptorChain,
    incoming: RequestContext,
    resolvers: ResponseResolvers,
    index = 0,
  ) {
    this.#chain = chain
    this.#incoming = incoming
    this.#resolvers = resolvers
    this.#index = index
  }

  proceed(): void {
    const { interceptors } = this.#chain
    let result: Reply | undefined
    try {
      while (result === undefined) {
        const interceptor = interceptors[this.#index]
        assert(interceptor !== undefined, 'the last stage always produces a response')
        const pending = interceptor.onRequest?.(this.#incoming)
        if (pending instanceof Promise) return this.#await(pending)
        result = pending
        if (result !== undefined) break
        this.#index += 1
        if (interceptor.around === undefined) continue
        this.#earlyResponseIndex = this.#index - 1
        return interceptor.around(this.#incoming, this)
      }
    } catch (error) {
      return this.#unwindWithError(error)
    }
    this.#unwind(result)
  }

  respondEarly(result: Reply | Error): void {
    if (this.#unwindLimit > 0 || this.#index <= this.#earlyResponseIndex) return
    this.#unwindLimit = this.#earlyResponseIndex
    const earlyRun = new ServerPipelineRun(
      this.#chain,
      this.#incoming,
      this.#resolvers,
      this.#earlyResponseIndex,
    )
    if (isError(result)) earlyRun.#unwindWithError(result)
    else earlyRun.#unwind(result)
  }

  #await(pending: Promise<Reply | undefined>): void {
    pending.then(
      (result) => this.#resume(result),
      (error: unknown) => this.#unwindWithError(error),
    )
  }

  #resume(result: Reply | undefined): void {
    if (result !== undefined) return this.#unwind(result)
    this.#index += 1
    this.proceed()
  }

  /** Unwinds the interceptors with a response, and then returns it to the caller. */
  #unwind(reply: Reply): void {
    const nowMs = this.#chain.clock.monotonicMs()
    try {
      while (this.#index > this.#unwindLimit) this.#unwindOne(reply, nowMs)
    } catch (bug) {
      return this.#unwindWithError(bug)
    }
    this.#resolvers.resolve(reply)
  }

  /** Unwinds the interceptors until one of them handles the error. */
  #unwindWithError(error: unknown): void {
    const { interceptors, clock } = this.#chain
    const nowMs = clock.monotonicMs()
    let reply: Reply | undefined
    try {
      while (this.#index > this.#unwindLimit && reply === undefined) {
        this.#unwindOne(undefined, nowMs)
        reply = interceptors[this.#index]?.onError?.(this.#incoming, error)
      }
    } catch (bug) {
      return this.#unwindWithError(bug)
    }
    if (reply === undefined) this.#resolvers.reject(error)
    else this.#unwind(reply)
  }

  /** Unwinds the interceptor that was passed last. */
  #unwindOne(reply: Reply | undefined, nowMs: number): void {
    this.#index -= 1
    this.#chain.interceptors[this.#index]?.onResponse?.(this.#incoming, reply, nowMs)
  }
}
