/**
 * Checks that retries stay within their edge's budget and respect `Retry-After`.
 *
 * The budget is an inequality over a whole run, so it can be checked from outside: retries ≤
 * retriesMax + calls / callsPerRetry + time / refillIntervalMs. This measures the load on the
 * callee, independently of the caller's own accounting.
 *
 * Invariants:
 *   retries-are-counted-per-process: Counts are per process, because each process has its own budget. Edges to one
 *     callee are counted together.
 *   retry-counts-favor-the-caller: Counts favor the caller. A retry is not counted if the first attempt was not seen to
 *     fail or may not have been sent, and every call counts as a success.
 *   retry-after-binds-one-call: `Retry-After` applies to the call that received it and the instance that sent it. It
 *     does not apply if the response says to retry elsewhere and the service has other instances.
 *
 * Based on Finagle's retry budgets, as in `policy/retry-budget.ts`, and on RFC 9110, section
 * 10.2.3.
 */
import {
  header,
  readRetryAfterMs,
  type EdgePolicy,
  type System,
  type WireResponse,
} from 'holdfast/internal'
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

/** The calls and retries from one process to one service. */
interface BudgetUsage {
  readonly budgets: readonly EdgePolicy['budget'][]
  calls: number
  /** The retries that count against the budget. */
  retries: number
}

/** A call with at least one failed attempt. */
interface FailedCall {
  /** True if the most recent failed attempt may not have been sent. */
  wasNotSent: boolean
  /** Each call gets one free retry of an attempt that was not sent. */
  hadFreeRetry: boolean
  /** The instance that sent `Retry-After`, and when the delay ends on the caller's clock. */
  notBefore: { readonly target: string; readonly atMs: number } | undefined
}

/** Allows for rounding errors in the readings of a drifting clock. */
const ROUNDING_MS = 0.001

/**
 * When the callee reports one of these codes for its own dependency, the caller may treat the
 * attempt as not sent.
 */
const POSSIBLY_NOT_SENT = /"code":"HF_CALL_/

const utf8 = new TextDecoder()

/** Monitors retries on all edges. */
export class RetryMonitor implements Monitor {
  readonly #systems: readonly System[]
  readonly #usage = new WeakMap<Participant, Map<string, BudgetUsage>>()
  /** Failed calls by call ID. */
  readonly #failedCalls = new Map<string, FailedCall>()

  /**
   * `systems` lists all versions that are running. If they declare different budgets for an edge,
   * the sum applies.
   */
  constructor(systems: readonly System[]) {
    this.#systems = systems
  }

  onSend(message: ObservedMessage): MonitorViolation | undefined {
    const callId = callIdOf(message.request)
    if (callId === undefined) return undefined
    const usage = this.#getUsage(message)
    const isRetry = callHeaders(message.request)[header.attempt] !== undefined
    if (isRetry) return this.#checkRetry(message, usage, this.#failedCalls.get(callId))
    usage.calls += 1
    return undefined
  }

  onCallEnd(message: ObservedMessage, outcome: WireResponse | string): void {
    const { request, from, target } = message
    const callId = callIdOf(request)
    if (callId === undefined || (typeof outcome !== 'string' && outcome.status < 400))
      return undefined
    const known = this.#failedCalls.get(callId)
    const failedCall: FailedCall = known ?? {
      wasNotSent: false,
      hadFreeRetry: false,
      notBefore: undefined,
    }
    failedCall.wasNotSent = isPossiblyNotSent(outcome)
    const retryAfterMs =
      typeof outcome === 'string' ? undefined : findRetryAfterMs(outcome, message)
    if (retryAfterMs !== undefined)
      failedCall.notBefore = { target: target.name, atMs: nowMsOf(from) + retryAfterMs }
    if (known === undefined) setBounded(this.#failedCalls, callId, failedCall)
  }

  #checkRetry(
    message: ObservedMessage,
    usage: BudgetUsage,
    failedCall: FailedCall | undefined,
  ): MonitorViolation | undefined {
    if (failedCall === undefined) return undefined
    const { notBefore, wasNotSent, hadFreeRetry } = failedCall
    const earlyMs = notBefore === undefined ? 0 : notBefore.atMs - nowMsOf(message.from)
    if (notBefore?.target === message.target.name && earlyMs > ROUNDING_MS)
      return createRetryAfterViolation(message, earlyMs)
    if (wasNotSent && !hadFreeRetry) failedCall.hadFreeRetry = true
    else usage.retries += 1
    return checkBudget(message, usage)
  }

  #getUsage(message: ObservedMessage): BudgetUsage {
    const { from } = message
    const service = serviceOf(message)
    const usageByService = this.#usage.getOrInsertComputed(
      from,
      () => new Map<string, BudgetUsage>(),
    )
    const known = usageByService.get(service)
    if (known !== undefined) return known
    const budgets = this.#systems.flatMap((system) =>
      findBudgets(system, from.process.service, service),
    )
    const usage = { budgets, calls: 0, retries: 0 }
    usageByService.set(service, usage)
    return usage
  }
}

/** Returns the call ID, which is the span ID of the first attempt. Event deliveries have none. */
function callIdOf(request: ObservedMessage['request']): string | undefined {
  const headers = callHeaders(request)
  if (headers[header.attempt] !== undefined) return headers[header.callId]
  return headers[header.deadline] === undefined
    ? undefined
    : headers[header.traceparent]?.slice(36, 52)
}

function checkBudget(
  message: ObservedMessage,
  { budgets, calls, retries }: BudgetUsage,
): MonitorViolation | undefined {
  const ms = nowMsOf(message.from)
  const allowed = budgets.reduce(
    (sum, { retriesMax, callsPerRetry, refillIntervalMs }) =>
      sum + retriesMax + calls / callsPerRetry + ms / refillIntervalMs,
    0,
  )
  const [budget] = budgets
  // The edges of an external client are not declared, so they have no known budget.
  if (budget === undefined || retries <= allowed) return undefined
  const { retriesMax, callsPerRetry, refillIntervalMs } = budget
  return {
    edge: edgeOf(message),
    check: 'retries stay within the budget of their edge',
    detail: `${edgeOf(message)} sent ${retries} retries with ${calls} calls in ${ms.toFixed(0)} ms; its budget allows ${Math.floor(allowed)} (${retriesMax} initially, plus one per ${callsPerRetry} calls and one per ${refillIntervalMs} ms)`,
  }
}

function createRetryAfterViolation(message: ObservedMessage, earlyMs: number): MonitorViolation {
  return {
    edge: edgeOf(message),
    check: 'retries respect Retry-After',
    detail: `${edgeOf(message)} retried ${describeRequest(message)} ${earlyMs.toFixed(0)} ms before the Retry-After delay from ${message.target.name} ended`,
  }
}

function isPossiblyNotSent(outcome: WireResponse | string): boolean {
  return typeof outcome === 'string'
    ? outcome === 'HF_CALL_NOT_SENT'
    : POSSIBLY_NOT_SENT.test(utf8.decode(outcome.body))
}

/** Returns how long the caller must wait before retrying on the same instance. */
function findRetryAfterMs(
  { headers }: WireResponse,
  { target }: ObservedMessage,
): number | undefined {
  const isElsewhere = headers[header.retry] === 'elsewhere' && target.name !== target.service
  if (isElsewhere) return undefined
  return readRetryAfterMs(headers[header.retryAfter], headers[header.date])
}

/** Returns the budget of each edge that one service declares to another. */
function findBudgets(system: System, from: string, to: string): EdgePolicy['budget'][] {
  return findDeclaredEdges(system, from, to).flatMap(([operation]) =>
    operation === undefined ? [] : [operation.policy.edge.budget],
  )
}
