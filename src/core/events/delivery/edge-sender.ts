/**
 * Sends the events of one edge, and decides what follows from each result. First attempts and the work
 * queue share it, and with it what is known about the consumer.
 *
 * Invariants:
 *   outage-changes-no-event: An outage of the whole consumer pauses the edge, and changes nothing about an event.
 *   only-attributable-errors-count: An error counts against an event only if the consumer has named it, or it was alone
 *     in its request.
 *   timeouts-count-after-health-probe: A timeout or a lost connection counts only if the consumer has passed a health
 *     probe just before. After a failed probe, it is an outage.
 *   done-requires-done-predecessors: An event behind an unfinished one with its key is not done, whatever the consumer
 *     says.
 */
import { DELIVERABLE_MS } from '../envelope/retention.ts'
import type { Code } from '../../base/errors/code.ts'
import { HoldfastError, isHoldfastError } from '../../base/errors/error.ts'
import { isError } from '../../base/errors/is-error.ts'
import type { Runtime } from '../../runtime/runtime.ts'
import { adjustBacklog } from '../outbox/backlog.ts'
import type { EventRelease } from '../outbox/waiting.ts'
import type { StoredEvent } from '../outbox/stored-event.ts'
import { afterAttempt } from '../../queue/retries.ts'
import type { ClaimedItem } from '../../queue/kind.ts'
import { classifyError, type ErrorClass } from '../../queue/classify-error.ts'
import { CRASHES_PARKED, PARKED_BY_CRASHES } from '../../queue/crashes.ts'
import type { Release } from '../../queue/transitions.ts'
import { toAttemptRecord } from '../../queue/history.ts'
import { AFTER_PREPARE_MS_MIN, DELIVERY_MS_MAX } from '../../model/limits.ts'
import { type EventEdge, isOnEdge } from '../../model/event-edge.ts'
import { RETRY_DEFAULT } from '../../model/work-queue.ts'
import type { Subscription } from '../../model/subscription.ts'
import type { Broker } from '../transport/broker.ts'
import { inEventContext } from '../envelope/event-context.ts'
import type { Message } from '../envelope/message.ts'
import { BATCH_WAIT, type EventResult, PartialDeliveryError } from '../envelope/results.ts'
import { ConsumerBackoff } from './consumer-backoff.ts'
import {
  AMBIGUOUS_CODES,
  BACKOFF_MS_MAX,
  formatFailure,
  isAmbiguous,
  isOutage,
  toResultKind,
} from './failures.ts'
import { FailureStreaks, type RelayProblem } from './health.ts'

/** The most payload bytes in a batch. With all attributes, it stays below the consumer's limit of 1 MiB. */
export const BATCH_BYTES_MAX = 262_144

/** The default depends on the consumer's pool, which the producer does not know. */
export const ASSUMED_CONCURRENCY = 8

/** The errors after which an event is likely to time out. A handler that was still running may have. */
const SUSPECT_CODES = [...AMBIGUOUS_CODES, 'HF_IDEMPOTENCY_KEY_IN_PROGRESS']

/** What the queue has stored about the earlier attempts of an event. */
type History = Pick<
  ClaimedItem,
  'attempt' | 'failures' | 'crashes' | 'errorCode' | 'retryingMs' | 'retriedMs'
>

const UNTRIED: History = {
  attempt: 1,
  failures: 0,
  crashes: 0,
  errorCode: null,
  retryingMs: 0,
  retriedMs: 0,
}

/** The outcome of a request. The events in neither list were not tried. */
export interface Sent<Event> {
  readonly done: readonly Event[]
  readonly endings: readonly EventRelease[]
  /** True if the request has met an outage (outage-changes-no-event). */
  readonly isOutage: boolean
}

/** `unknown` is an error that may be another event's, or that of an outage. */
type Result = EventResult | { readonly kind: 'unknown' | 'crashed'; readonly error: unknown }

const allDone = (): Result => ({ kind: 'done' })

/** Returns the `key` on the work queue of the events of a type that have been tried. The others have the type. */
const retryKeyOf = (type: string): string => `${type} retry`

/** Sends the events of one edge through one broker. */
export class EdgeSender {
  readonly edge: EventEdge
  readonly backoff: ConsumerBackoff
  /** True if a broker acknowledges the events, and not their consumer. */
  readonly isPublishing: boolean
  /** The number of handlers that one instance of the consumer is expected to run at once. */
  readonly concurrency: number
  readonly #context: Runtime
  readonly #broker: Broker
  readonly #subscriptions: ReadonlyMap<string, Subscription>
  readonly #sendsPrincipal: boolean
  readonly #outages: FailureStreaks
  readonly #isAbandoned: (event: string) => boolean
  #probe: Promise<boolean> | undefined
  /** True if the last request has ended in a timeout or a lost connection. */
  #isInDoubt = false

  /** `isAbandoned` is true for an event type whose subscription no running instance declares. */
  constructor(
    context: Runtime,
    broker: Broker,
    edge: EventEdge,
    isAbandoned: (event: string) => boolean = () => false,
  ) {
    const { work, world } = context
    const subscriber = work.subscribers.get(edge.target)
    const declared = (subscriber?.subscriptions ?? []).filter((each) => isOnEdge(each, edge))
    this.edge = edge
    this.backoff = new ConsumerBackoff(world.clock, world.random)
    this.isPublishing =
      edge.topic !== undefined || (broker.receiver !== undefined && edge.target !== work.name)
    const limits = declared.map((each) => each.concurrency ?? ASSUMED_CONCURRENCY)
    this.concurrency = limits.length === 0 ? ASSUMED_CONCURRENCY : Math.max(...limits)
    this.#context = context
    this.#broker = broker
    this.#subscriptions = new Map(
      declared.map((each) => [`${each.event.contract}.${each.event.name}`, each]),
    )
    // A subscriber that this release does not know may need the principal.
    this.#sendsPrincipal = subscriber?.acceptsPrincipal ?? true
    this.#outages = new FailureStreaks(world.clock)
    this.#isAbandoned = isAbandoned
  }

  /** The number of instances that are known to receive this edge's requests. */
  get instances(): number {
    return this.#broker.countInstances?.(this.edge.target) ?? 1
  }

  /** Returns the handlers that one instance runs for an event type, unless that depends on its connection pool. */
  ownConcurrencyOf(type: string): number | undefined {
    const { concurrency, handler } = this.#subscriptions.get(type) ?? {}
    return concurrency ?? (handler?.prepare === undefined ? undefined : ASSUMED_CONCURRENCY)
  }

  /** True if an event cannot be part of a batch. No inbox row protects a prepare phase that outlasts the response. */
  needsOwnRequest({ headers }: StoredEvent): boolean {
    if (this.#broker.deliverAll === undefined) return true
    if (this.#broker.receiver === undefined && this.edge.contentMode === 'binary') return true
    return this.#awaitsPrepare(headers.event)
  }

  #awaitsPrepare(type: string): boolean {
    return !this.isPublishing && this.#subscriptions.get(type)?.handler.prepare !== undefined
  }

  /** Reports the consumer or broker if it has been unreachable for some time. */
  problems(): readonly RelayProblem[] {
    return this.#outages.problems()
  }

  /** Sends untried events, which get a response within a second. It never rejects. */
  sendBatch<Event extends StoredEvent>(events: readonly Event[]): Promise<Sent<Event>> {
    const messages = events.map((each) => this.#toMessage(each, UNTRIED))
    return this.#send(events, UNTRIED, async () =>
      this.#broker.deliverAll?.(this.edge.target, messages, BATCH_WAIT.ms + DELIVERY_MS_MAX),
    )
  }

  /** Sends one event, which may wait for a slot as long as another's handler can take. It never rejects. */
  sendAlone<Event extends StoredEvent>(event: Event, history: History): Promise<Sent<Event>> {
    const handlerMs =
      DELIVERY_MS_MAX + (this.#awaitsPrepare(event.headers.event) ? AFTER_PREPARE_MS_MIN : 0)
    return this.#send([event], history, async () =>
      this.#broker.deliver(this.edge.target, this.#toMessage(event, history), 2 * handlerMs),
    )
  }

  async #send<Event extends StoredEvent>(
    events: readonly Event[],
    history: History,
    deliver: () => Promise<void>,
  ): Promise<Sent<Event>> {
    const { clock } = this.#context.world
    const startedMs = clock.monotonicMs()
    const isSuspect =
      history.crashes > 0 || SUSPECT_CODES.some((code) => code === history.errorCode)
    const wasHealthy = !(isSuspect || this.#isInDoubt) || (await this.#probeHealth())
    let resultOf: (event: Event) => Result | undefined = allDone
    try {
      await deliver()
      this.#recordContact()
    } catch (error) {
      const results = error instanceof PartialDeliveryError ? error.results : undefined
      const isDown =
        (results === undefined && isOutage(error)) || (!wasHealthy && isAmbiguous(error))
      // A bare 429 or 503 may be about the whole consumer, or about one event.
      const isRejected = results === undefined && isHoldfastError(error, 'HF_CALL_REJECTED')
      if (isAmbiguous(error)) this.#isInDoubt = true
      if (isDown || isRejected) {
        this.backoff.recordFailure(error)
        this.#outages.recordFailure(this.edge.name, error)
      } else if (!isAmbiguous(error)) this.#recordContact()
      if (isDown) {
        for (const first of events.slice(0, 1))
          this.#reportFailure(first, history.failures, this.backoff.remainingMs(), {
            error: formatFailure(error),
            code: codeOf(error),
          })
        return { done: [], endings: [], isOutage: true }
      }
      resultOf = ({ id }) => {
        const result = results
          ? results.get(id)
          : toResult(error, events.length === 1 || isRejected)
        if (result?.kind !== 'failed' || !isAmbiguous(result.error)) return result
        if (!isSuspect && this.#broker.probe !== undefined) return { ...result, kind: 'unknown' }
        return result.error.code === 'HF_CONNECTION_LOST' ? { ...result, kind: 'crashed' } : result
      }
    }
    return this.#record(events, resultOf, history, clock.monotonicMs() - startedMs)
  }

  /** Concurrent requests share a probe. */
  async #probeHealth(): Promise<boolean> {
    this.#probe ??= this.#broker.probe?.(this.edge.target).finally(() => (this.#probe = undefined))
    return this.#probe ?? true
  }

  #recordContact(): void {
    this.#isInDoubt = false
    this.backoff.reset()
    this.#outages.recordSuccess(this.edge.name)
  }

  #record<Event extends StoredEvent>(
    events: readonly Event[],
    resultOf: (event: Event) => Result | undefined,
    history: History,
    durationMs: number,
  ): Sent<Event> {
    const done: Event[] = []
    const endings: EventRelease[] = []
    const stoppedKeys = new Set<string>()
    for (const event of events) {
      if (stoppedKeys.has(event.key)) continue
      const result = resultOf(event)
      if (result?.kind === 'done') {
        done.push(event)
        this.#reportDelivered(event, history, durationMs)
        continue
      }
      if (event.key !== '') stoppedKeys.add(event.key)
      if (result !== undefined) endings.push(this.end(event, result, history, durationMs))
    }
    adjustBacklog(this.#context.database, this.edge.name, -done.length)
    return { done, endings, isOutage: false }
  }

  /** Applies the rules of the queue to an event that is not done, and reports the result. */
  end(
    event: StoredEvent,
    result: Exclude<Result, { kind: 'done' }>,
    history: History,
    durationMs = 0,
  ): EventRelease {
    const code = codeOf(result.error)
    const next = this.#decide(event, result, {
      ...history,
      retriedMs: history.retriedMs + durationMs,
    })
    const origin = 'origin' in result ? result.origin : undefined
    const times = {
      attempt: history.attempt,
      startedAtMs: this.#context.world.clock.wallMs() - durationMs,
      durationMs,
    }
    // An event that was turned away before its handler started, as during a pause, has had no attempt.
    const record =
      result.kind === 'later' && origin === undefined
        ? undefined
        : {
            ...toAttemptRecord(result.error, times, origin ?? {}),
            code,
            message: formatFailure(result.error),
          }
    const release = { ...next, code, record, key: retryKeyOf(event.headers.event) }
    const { status, due, error = '', isFailure = false } = release
    const retryInMs = status === 'parked' || status === 'failed' ? undefined : (due?.inMs ?? 0)
    // A handler that is still running has not failed.
    if (!isHoldfastError(result.error, 'HF_IDEMPOTENCY_KEY_IN_PROGRESS'))
      this.#reportFailure(event, history.failures + Number(isFailure), retryInMs, { error, code })
    return { event, release }
  }

  #decide(
    { headers: { event }, ageMs }: StoredEvent,
    { kind, error: cause }: Exclude<Result, { kind: 'done' }>,
    history: History,
  ): Release {
    const { retry = RETRY_DEFAULT, onDeadLetter = 'block' } = this.#subscriptions.get(event) ?? {}
    const error = formatFailure(cause)
    if (kind === 'unknown') return { status: 'ready', error }
    // The other subscriptions of the edge must not wait for one that was removed.
    if (isHoldfastError(cause, 'HF_EVENT_NO_SUBSCRIPTION') && this.#isAbandoned(event))
      return { status: 'failed', error, isFailure: true }
    const crashes = kind === 'crashed' ? history.crashes + 1 : 0
    if (crashes >= CRASHES_PARKED) return { status: 'parked', error: PARKED_BY_CRASHES, crashes }
    const state = {
      ...history,
      // An event that has paused its edge resumes with it.
      retry: isHoldfastError(cause, 'HF_CALL_REJECTED')
        ? { ...retry, maxDelayMs: BACKOFF_MS_MAX }
        : retry,
      retryingMs: history.retryingMs ?? 0,
      jitter: (1 + this.#context.world.random.float()) / 2,
    }
    const errorClass = classOf(kind, cause)
    let next = afterAttempt(state, cause, errorClass, error)
    // A retry that would arrive too late ends now. The dead letter then has the handler's error, and can be redriven.
    if (
      errorClass !== 'waiting' &&
      next.due?.inMs !== undefined &&
      ageMs + next.due.inMs > DELIVERABLE_MS
    )
      next = {
        status: 'failed',
        error: `${error} (an event is retried for at most 7 days)`,
        isFailure: errorClass === 'failed',
      }
    const status = next.status === 'failed' && onDeadLetter === 'block' ? 'parked' : next.status
    return { ...next, status, crashes }
  }

  /** The reader of a broker reports the events that were published for it. */
  #reportDelivered(event: StoredEvent, { failures }: History, durationMs: number): void {
    if (this.isPublishing && this.edge.topic === undefined) return
    this.#context.onTelemetry({
      type: 'event.delivered',
      ...this.#telemetryFields(event),
      attempts: failures + 1,
      lagMs: (event.headers.waitedMs ?? 0) + event.ageMs + durationMs,
    })
  }

  #reportFailure(
    event: StoredEvent,
    attempts: number,
    retryInMs: number | undefined,
    cause: { readonly error: string; readonly code: Code },
  ): void {
    const fields = { ...this.#telemetryFields(event), attempts, retryInMs, ...cause }
    inEventContext(event.headers.traceparent, this.edge.name, () =>
      this.#context.onTelemetry({ type: 'event.delivery_failed', ...fields }),
    )
  }

  #telemetryFields({
    id,
    key,
    headers,
  }: StoredEvent): Record<'service' | 'edge' | 'event' | 'id' | 'key', string> {
    const { work } = this.#context
    return { service: work.name, edge: this.edge.name, event: headers.event, id, key }
  }

  #toMessage({ id, key, payload, headers }: StoredEvent, { failures }: History): Message {
    const principal = this.#sendsPrincipal ? headers.principal : undefined
    return {
      id,
      edge: this.edge.name,
      event: headers.event,
      key,
      payload,
      time: headers.time,
      traceparent: headers.traceparent,
      ...(headers.since === undefined ? {} : { ageFrom: headers.since }),
      ...(headers.hlc === undefined ? {} : { hlc: headers.hlc }),
      ...(principal === undefined ? {} : { principal }),
      ...(headers.tenant === undefined ? {} : { tenant: headers.tenant }),
      ...(headers.origins === undefined ? {} : { origins: headers.origins }),
      ...(headers.version === undefined ? {} : { version: headers.version }),
      ...(headers.streamPosition === undefined ? {} : { streamPosition: headers.streamPosition }),
      attempt: failures + 1,
    }
  }
}

function codeOf(error: unknown): Code {
  return isHoldfastError(error) ? error.code : 'HF_EVENT_UNDELIVERED'
}

/** A consumer can use codes that this release does not know, so its result decides whether an attempt is used. */
function classOf(kind: Result['kind'], error: unknown): ErrorClass {
  const errorClass = classifyError(error, 'delivery')
  if (errorClass === 'permanent' || errorClass === 'postponed') return errorClass
  return kind === 'failed' ? 'failed' : 'waiting'
}

/** Interprets the error of a whole request (only-attributable-errors-count). */
function toResult(error: unknown, isAttributable: boolean): Result {
  if (!isAttributable) return { kind: 'unknown', error }
  if (isHoldfastError(error)) return { kind: toResultKind(error), error }
  const detail = isError(error) ? error.name : typeof error
  return { kind: 'failed', error: new HoldfastError('HF_EVENT_UNDELIVERED', { detail }) }
}
