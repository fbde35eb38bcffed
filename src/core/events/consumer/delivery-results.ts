/**
 * Collects what has happened to each event of a delivery, and builds the response.
 *
 * Invariants:
 *   success-means-all-committed: The response is 204 only if every event has been committed. Any other has an error
 *     status, so a sender that ignores `results` sends all events again.
 *   no-event-starts-after-response: No event starts after the response, or behind an unfinished one with its key.
 *   outsiders-learn-only-error-class: A producer that is not part of the system learns only the class of an error, and
 *     not its message.
 */
import { type AttemptOrigin, originOf } from '../../queue/history.ts'
import { RetryRequest } from '../../queue/endings.ts'
import { catalog } from '../../base/errors/catalog.ts'
import { HoldfastError, isHoldfastError } from '../../base/errors/error.ts'
import { isError } from '../../base/errors/is-error.ts'
import type { WireResponse } from '../../base/world/network.ts'
import { ConnectionWaitError } from '../../db/connection-share.ts'
import { findDatabaseError } from '../../db/sqlstate.ts'
import { describeError, toStoredText } from '../../runtime/background/stored-values.ts'
import { placementOf, type Runtime } from '../../runtime/runtime.ts'
import { isOverridden } from '../../runtime/active-overrides.ts'
import { isOperatorOnly, problemReply } from '../../http/problem-details.ts'
import type { FailedWork } from '../../telemetry/events.ts'
import { type OperationContext, runInContext } from '../../telemetry/context.ts'
import { reportError } from '../../telemetry/report-error.ts'
import { isDatabaseDown, toResultKind } from '../delivery/failures.ts'
import type { Envelope } from '../envelope/envelope.ts'
import type { WireResult } from '../envelope/results.ts'
import { isTrustedProducer } from '../../runtime/work.ts'

/** The response header that tells the sender that the delivery was a duplicate. */
const DUPLICATE = 'holdfast-duplicate'

/** Says what to do about an event that times out. */
export const TIMEOUT_ADVICE = 'an event has 10 seconds, so enqueue a job for longer work'

/** Where an error is reported. */
export type ErrorContext = OperationContext & { readonly operation: string }

interface Failure {
  readonly error: HoldfastError
  readonly traceId: string
  /** Present if the event's handler has started. */
  readonly origin?: AttemptOrigin | undefined
}

/** Bounds the stacks in one response, so that it stays within the size that a sender accepts. */
const STACK_BYTES_MAX = 131_072

const STILL_RUNNING = {
  code: 'HF_IDEMPOTENCY_KEY_IN_PROGRESS',
  detail: 'its handler is still running',
}

/** The results of one delivery. Events are identified by the envelopes that were sent. */
export class DeliveryResults {
  readonly #runtime: Runtime
  readonly #attempt: number | undefined
  readonly #states = new Map<Envelope, 'running' | 'done' | 'duplicate' | Failure | undefined>()
  readonly #stoppedKeys = new Set<string>()
  #outage: Failure | undefined
  #isAnswered = false
  #stackBytes = 0

  /** `attempt` is the request's header. It applies to each event, because a retry is sent alone. */
  constructor(runtime: Runtime, attempt = '') {
    this.#attempt = /^[1-9]\d{0,8}$/.test(attempt) ? Number(attempt) : undefined
    this.#runtime = runtime
  }

  /** True once no further event may start. */
  get isClosed(): boolean {
    return this.#isAnswered || this.#outage !== undefined
  }

  /** True if the event may start (no-event-starts-after-response). */
  mayStart({ key }: Envelope): boolean {
    return !this.isClosed && !this.#stoppedKeys.has(key)
  }

  /** `undefined` means that the event has not been tried. */
  record(sent: Envelope, state: 'running' | 'done' | 'duplicate' | undefined): void {
    this.#states.set(sent, state)
  }

  /** Keeps the events with this one's key from starting. */
  stopKey({ key }: Envelope): void {
    if (key !== '') this.#stoppedKeys.add(key)
  }

  /** Names an event for `around` and `onError`. */
  describeAttempt({ event, id }: Envelope, tenant: string | undefined): FailedWork {
    return { kind: 'event', name: event, id, tenant, attempt: this.#attempt }
  }

  /** Records and reports an error. It does not stop the key. */
  fail(sent: Envelope, thrown: unknown, context: ErrorContext): void {
    const work = this.describeAttempt(sent, context.tenant)
    const failure = report(this.#runtime, thrown, context, work)
    const hasStarted = this.#states.get(sent) === 'running'
    this.#states.set(sent, { ...failure, origin: hasStarted ? this.#originOf(failure) : undefined })
    // Slow handlers have used up a part of the pool. An outage would also pause the other subscriptions.
    if (failure.error instanceof ConnectionWaitError) return
    // With shards, the databases of other events may work.
    if (isDatabaseDown(failure.error) && !placementOf(this.#runtime).isSharded)
      this.#outage ??= failure
  }

  /** Returns the response, with the results as they are now. */
  respond(events: readonly Envelope[], traceId: string): WireResponse {
    this.#isAnswered = true
    const states = events.map((each) => this.#states.get(each))
    if (states.every((each) => each === 'done' || each === 'duplicate')) {
      const headers = states.includes('done') ? {} : { [DUPLICATE]: 'true' }
      return { status: 204, headers, body: new Uint8Array() }
    }
    if (this.#outage !== undefined) return toResponse(this.#outage)
    const first = states.find((each) => typeof each === 'object') ?? {
      error: new HoldfastError('HF_EVENT_UNACKNOWLEDGED', {
        detail: 'some events have not finished',
      }),
      traceId,
    }
    return toResponse(
      first,
      events.map((each) => this.#describe(each)),
    )
  }

  #originOf({ error, traceId }: Failure): AttemptOrigin {
    const own =
      error.code === 'HF_HANDLER_FAILED' || error.code === 'HF_FAIL_REQUESTED' ? error.cause : error
    const origin = originOf(this.#runtime, own, traceId)
    this.#stackBytes += Buffer.byteLength(JSON.stringify(origin.stack ?? ''))
    return this.#stackBytes > STACK_BYTES_MAX ? { ...origin, stack: undefined } : origin
  }

  #describe(sent: Envelope): WireResult {
    const { id, edge } = sent
    const state = this.#states.get(sent)
    if (state === undefined) return { id, result: 'later' }
    if (state === 'running') return { id, result: 'later', ...STILL_RUNNING }
    if (typeof state === 'string') return { id, result: 'done' }
    const { error, traceId, origin } = state
    const { code, retryAfterMs } = error
    const { work } = this.#runtime
    const source = edge.slice(0, edge.indexOf('>'))
    // The messages of another program's topic are sent by this service.
    const isTopic = work.subscriptions.some(
      ({ event }) => event.topic && `${event.contract}.${event.name}` === sent.event,
    )
    const isTrusted = isTopic || isTrustedProducer(work, source)
    const reason = (isTrusted ? describeCause(error) : undefined) ?? kindOf(error)
    const detail = isOperatorOnly(code)
      ? `${reason === undefined ? '' : `${reason}; `}see the log for details, under trace ${traceId}`
      : (code === 'HF_FAIL_REQUESTED' && reason) || error.detail
    return {
      id,
      result: toResultKind(error),
      code,
      detail,
      retryAfterMs,
      origin: isTrusted ? origin : undefined,
    }
  }
}

/** Builds the response to a request that has failed as a whole, and reports its error. */
export function rejectDelivery(
  runtime: Runtime,
  thrown: unknown,
  context: ErrorContext,
): WireResponse {
  return toResponse(report(runtime, thrown, context))
}

/** Returns the error with which anything that a handler has thrown is reported. */
export function toFailure(error: unknown): HoldfastError {
  return isHoldfastError(error) ? error : (findDatabaseError(error) ?? createHandlerError(error))
}

/** Wraps what the application's code has thrown. */
export function createHandlerError(cause: unknown): HoldfastError {
  return new HoldfastError('HF_HANDLER_FAILED', {
    detail: isError(cause) ? cause.name : `it threw a ${typeof cause}`,
    cause,
  })
}

/** Server errors are reported to telemetry. The sender logs the other failures of an event, such as `fail`. */
function report(
  runtime: Runtime,
  thrown: unknown,
  context: ErrorContext,
  work?: FailedWork,
): Failure {
  const error = toWireError(runtime, toFailure(thrown))
  const { traceId } = context.trace
  // A newer event is normal during a deploy. It waits at its sender, which logs a warning.
  const isExpected = isOverridden(error) || error.code === 'HF_EVENT_VERSION_UNSUPPORTED'
  const hasOwnEvent = catalog[error.code].status < 500
  const hasFailed = !hasOwnEvent || (work !== undefined && toResultKind(error) === 'failed')
  if (hasFailed && !isExpected)
    runInContext(context, () =>
      reportError(runtime, context.operation, thrown, {
        code: error.code,
        traceId,
        work,
        hasOwnEvent,
      }),
    )
  return { error, traceId }
}

/**
 * Converts the value of `retryAfter` to a delay, and keeps the reason of `fail` out of the problem document
 * (outsiders-learn-only-error-class).
 */
function toWireError({ world }: Runtime, error: HoldfastError): HoldfastError {
  const { code, detail } = error
  if (error instanceof RetryRequest)
    return new HoldfastError(code, { detail, retryAfterMs: error.delayMs(world.clock.wallMs()) })
  if (code !== 'HF_FAIL_REQUESTED') return error
  return new HoldfastError(code, { detail: 'the handler has returned `fail`', cause: error })
}

function toResponse({ error, traceId }: Failure, results?: readonly WireResult[]): WireResponse {
  const { status, headers, body } = problemReply(error, traceId, { kind: kindOf(error), results })
  return { status, headers, body }
}

/** Returns the redacted message of the handler's exception or of its failed statement. */
function describeCause({ code, cause, detail }: HoldfastError): string | undefined {
  if (code === 'HF_DB_STATEMENT_FAILED' || code === 'HF_ENDING_NOT_RETURNED')
    return toStoredText(detail)
  if (code === 'HF_DB_TIMEOUT') return TIMEOUT_ADVICE
  if (isHoldfastError(cause, 'HF_FAIL_REQUESTED')) return cause.detail
  return code === 'HF_HANDLER_FAILED' && cause !== undefined ? describeError(cause) : undefined
}

/** Returns the class name of the thrown error, or the SQLSTATE, so that an operator can tell causes apart. */
function kindOf({ code, detail, data }: HoldfastError): string | undefined {
  const sqlState: unknown = Reflect.get(Object(data), 'sqlState')
  const kind = code === 'HF_HANDLER_FAILED' ? detail : sqlState
  // Only a plain identifier is sent. Any other text could contain private data.
  return typeof kind === 'string' && /^\w{1,64}$/.test(kind) ? kind : undefined
}
