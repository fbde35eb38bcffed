/**
 * The body of a download or an event stream, which outlives its request.
 *
 * Invariants:
 *   chunks-are-produced-on-demand: The source produces a chunk only when the transport asks for one.
 *   ended-streams-release-everything: However the stream ends, its slot, its timers and its source are released.
 *   truncated-downloads-fail: A download that ends early fails, so that a client cannot take it for the whole.
 */
import { HoldfastError, isHoldfastError } from '../../../core/base/errors/error.ts'
import type { ResponseStream } from '../../../core/base/world/network.ts'
import { type TimedSignal, withDeadline } from '../../../core/base/world/wait.ts'
import { captureContext } from '../../../core/telemetry/context.ts'
import { reportError } from '../../../core/telemetry/report-error.ts'
import { operationNameOf, type RequestContext, type ServerContext, slotOwnerOf } from '../types.ts'
import type { TransferKind } from './transfers.ts'

/** How long a client may take to accept one chunk. */
const STALL_MS_MAX = 60_000

/** Describes a stream. */
export interface BodySource {
  readonly kind: Exclude<TransferKind, 'uploads'>
  readonly timeoutMs: number
  /** `ended` aborts when the stream ends. */
  readonly open: (ended: TimedSignal) => AsyncIterator<Uint8Array>
}

/** A stream that runs its source in the context in which it was created. */
export class BodyStream implements ResponseStream {
  onCut: (() => void) | undefined
  readonly #server: ServerContext
  readonly #kind: BodySource['kind']
  readonly #operation: string
  readonly #traceId: string
  readonly #ended: TimedSignal
  readonly #bind = captureContext()
  #source: AsyncIterator<Uint8Array> | undefined
  #first: Uint8Array | undefined
  #pending: PromiseWithResolvers<Uint8Array | undefined> | undefined
  #cancelStall: (() => void) | undefined
  #isClosed = false
  #failure: Error | undefined

  /** Waits for the first chunk, so that a source which fails at once still gets an error response. */
  static async open(
    server: ServerContext,
    incoming: RequestContext,
    source: BodySource,
  ): Promise<BodyStream> {
    const stream = new BodyStream(server, incoming, source)
    const onAbort = { handleEvent: () => stream.cancel() }
    try {
      server.transfers.enter(source.kind, slotOwnerOf(incoming), stream)
      if (incoming.timed?.aborted === true) stream.cancel()
      incoming.timed?.addEventListener('abort', onAbort)
      stream.#source = source.open(stream.#ended)
      stream.#first = await stream.#pull()
      return stream
    } catch (error) {
      stream.cancel()
      throw error
    } finally {
      incoming.timed?.removeEventListener('abort', onAbort)
    }
  }

  private constructor(
    server: ServerContext,
    incoming: RequestContext,
    { kind, timeoutMs }: BodySource,
  ) {
    this.#server = server
    this.#kind = kind
    this.#operation = operationNameOf(incoming)
    this.#traceId = incoming.trace.traceId
    this.#ended = withDeadline(server.serviceContext.world.timers, timeoutMs, () => {
      const reason = new StreamEnded(
        this.#isClosed ? 'the response has ended' : `the response took over ${timeoutMs} ms`,
      )
      this.stop(reason)
      return reason
    })
  }

  read(): Promise<Uint8Array | undefined> {
    const first = this.#first
    this.#first = undefined
    if (first !== undefined) return Promise.resolve(first)
    return this.#pull().catch((error: unknown) => {
      if (!(error instanceof StreamEnded))
        this.#bind(reportError)(this.#server.serviceContext, this.#operation, error, {
          traceId: this.#traceId,
        })
      throw error
    })
  }

  cancel(): void {
    this.#close(new StreamEnded('the client no longer reads the response'))
  }

  /** An event stream that is between two events ends normally, and its client reconnects. */
  stop(reason: HoldfastError): void {
    this.#close(this.#kind === 'event streams' && this.#pending !== undefined ? undefined : reason)
  }

  #pull(): Promise<Uint8Array | undefined> {
    if (this.#failure !== undefined) return Promise.reject(this.#failure)
    if (this.#isClosed) return Promise.resolve(undefined)
    this.#cancelStall?.()
    this.#pending = Promise.withResolvers()
    this.#bind(() => void this.#produce())()
    return this.#pending.promise
  }

  async #produce(): Promise<void> {
    try {
      const result = await this.#source?.next()
      if (result?.done !== false || this.#isClosed) return this.#close(undefined)
      this.#pending?.resolve(result.value)
      this.#pending = undefined
      this.#cancelStall = this.#server.serviceContext.world.timers.after(STALL_MS_MAX, () =>
        this.stop(new StreamEnded(`the client read nothing for ${STALL_MS_MAX} ms`)),
      )
    } catch (cause) {
      const detail = 'the body of the response failed'
      this.#close(
        isHoldfastError(cause) ? cause : new HoldfastError('HF_HANDLER_FAILED', { detail, cause }),
      )
    }
  }

  #close(failure: Error | undefined): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#failure = failure
    this.#cancelStall?.()
    this.#ended.release()
    this.#server.transfers.leave(this)
    this.#bind(() => {
      this.#ended.onTime()
      this.#source?.return?.().catch(() => {})
    })()
    if (failure === undefined) this.#pending?.resolve(undefined)
    else if (this.#pending === undefined) this.onCut?.()
    else this.#pending.reject(failure)
  }
}

/** An end that the client has caused, and that is not reported. */
class StreamEnded extends HoldfastError {
  constructor(detail: string) {
    super('HF_DEADLINE_EXPIRED', { detail })
  }
}
