/**
 * Checks deadline propagation: an outgoing call never has more time than remains for the request
 * that caused it.
 *
 * Work that continues after the caller has given up is wasted. An outgoing call has the same trace
 * ID as the incoming request, so both deadlines are visible on the wire. Both are measured on the
 * clock of the service in the middle, so skew and drift do not matter.
 *
 * Invariants:
 *   latest-deadline-applies: If a process receives several requests with one trace ID, the latest deadline applies.
 *   unprompted-calls-are-unchecked: Calls without an incoming request, such as those of a client or a job, are not
 *     checked. That also holds once their trace has come back to the process, as a callback or misrouted.
 *   cached-queries-are-unchecked: Cached queries are not checked. They are fetched on behalf of all callers and use the
 *     edge's deadline.
 *   workflow-calls-are-unchecked: The calls of a workflow are not checked. A workflow continues the trace of the
 *     request that started it, and outlives that request.
 *   self-calls-set-no-deadline: A call from a process to itself sets no deadline. It comes from a job, whose other
 *     calls have the same trace ID and are not caused by that request.
 */
import { header, type System, EVENTS_PATH } from 'holdfast/internal'
import { findOperationByRoute } from '../operations.ts'
import { findDeclaredEdges } from './declared-edges.ts'
import {
  describeRequest,
  type MonitorViolation,
  callHeaders,
  edgeOf,
  type Monitor,
  nowMsOf,
  type Participant,
  setBounded,
  serviceOf,
  type ObservedMessage,
} from '../../kernel/monitor.ts'

/** Callers round deadlines to whole milliseconds. */
const ROUNDING_MS = 1

const EVENT_TRACE_ID = /"traceparent":"00-([0-9a-f]{32})-/g

const utf8 = new TextDecoder()

/** Monitors deadline propagation on all edges. */
export class DeadlineMonitor implements Monitor {
  /** The deadline of each trace, measured on the clock of the process that serves it. */
  readonly #deadlinesMs = new WeakMap<Participant, Map<string, number>>()
  readonly #systems: readonly System[]

  /** `systems` lists all versions that are running. */
  constructor(systems: readonly System[]) {
    this.#systems = systems
  }

  onServe(message: ObservedMessage, server: Participant): void {
    const { request, from } = message
    const isOwnCall = from === server && serviceOf(message) === server.process.service
    if (isOwnCall && request.path !== EVENTS_PATH) return
    const remainingMs = parseRemainingMs(request) ?? Infinity
    for (const trace of findTraceIds(request))
      this.#extend(server, trace, nowMsOf(server) + remainingMs)
  }

  #extend(process: Participant, trace: string, untilMs: number): void {
    const deadlines = this.#deadlinesMs.getOrInsertComputed(
      process,
      () => new Map<string, number>(),
    )
    setBounded(deadlines, trace, Math.max(deadlines.get(trace) ?? 0, untilMs))
  }

  onSend(message: ObservedMessage): MonitorViolation | undefined {
    const { from, request } = message
    const remainingMs = parseRemainingMs(request)
    const traceId = traceIdOf(request)
    if (remainingMs === undefined || traceId === undefined || request.path === EVENTS_PATH)
      return undefined
    const deadlineMs = this.#deadlinesMs.get(from)?.get(traceId)
    if (deadlineMs === undefined) this.#extend(from, traceId, Infinity)
    if (deadlineMs === undefined || request.workflowAttempt !== undefined) return undefined
    const callerRemainingMs = deadlineMs - nowMsOf(from)
    if (remainingMs <= callerRemainingMs + ROUNDING_MS || this.#isExempt(message)) return undefined
    return {
      edge: edgeOf(message),
      check: "a call's deadline does not exceed its caller's",
      detail: `${edgeOf(message)} sent ${describeRequest(message)} with a deadline of ${remainingMs} ms, but the caller of ${from.process.service} has only ${Math.max(0, callerRemainingMs).toFixed(0)} ms left`,
    }
  }

  /** Returns true if the calling service caches this operation. */
  #isExempt(message: ObservedMessage): boolean {
    const [from, to] = [message.from.process.service, serviceOf(message)]
    return this.#systems.some((system) => {
      const name = findOperationByRoute(system, to, message.request)?.name
      const declared = findDeclaredEdges(system, from, to).flat()
      return declared.some(
        ({ target, operation, policy }) =>
          policy.cache !== undefined && target === to && operation.name === name,
      )
    })
  }
}

function parseRemainingMs(request: ObservedMessage['request']): number | undefined {
  const ms = Number(callHeaders(request)[header.deadline])
  return ms > 0 ? ms : undefined
}

/**
 * Returns the request's trace ID and, for a batch of events, the trace ID of each event in the
 * body.
 */
function findTraceIds({ path, headers, body }: ObservedMessage['request']): readonly string[] {
  const inBody = path === EVENTS_PATH ? utf8.decode(body).matchAll(EVENT_TRACE_ID) : []
  const traceIds = Array.from(inBody, ([, traceId = '']) => traceId)
  const traceId = traceIdOf({ headers })
  return traceId === undefined ? traceIds : [traceId, ...traceIds]
}

/**
 * Extracts the trace ID by position. Validation is unnecessary, because an invalid ID never matches
 * a later call.
 */
function traceIdOf({ headers }: Pick<ObservedMessage['request'], 'headers'>): string | undefined {
  return headers[header.traceparent]?.slice(3, 35)
}
