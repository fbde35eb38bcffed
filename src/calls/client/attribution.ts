/**
 * The client stage that decides whether a failed attempt counts against the callee, or was caused
 * by the input or deadline of the public client that the call is made for.
 *
 * Circuit breakers and outlier detection are shared by all public clients, so one client must not
 * be able to open a circuit or eject an endpoint. Below, "counted" means counted against the
 * callee.
 *
 * Invariants:
 *   input-failures-never-count: A failure that the callee attributes to the input is never counted.
 *   failures-count-once-per-client: Any other 500, or a response that violates the contract, is counted once per public
 *     client. Further ones are ignored until that client has caused none for a minute. A callee that is really broken
 *     fails for many clients, so it is still detected. All events of one subscription count as one client.
 *   client-deadlines-count-once: `failures-count-once-per-client` also applies to a timeout if the client's own
 *     deadline limited the attempt. Such a timeout is not counted at all if the attempt had less than a second and less
 *     than a quarter of the edge's deadline.
 *   connection-failures-always-count: Refused and broken connections, and timeouts under the system's own deadlines,
 *     are not reclassified.
 */
import type { Code } from '../../core/base/errors/code.ts'
import type { OutcomeClass } from '../../core/http/status.ts'
import type { EdgeRuntime, CallFailure, CallContext, Interceptor } from './types.ts'
import { isInputFault } from '../protocol/input-fault.ts'

/** How long a client's further failures are ignored after each one, in ms. */
export const CLIENT_QUIET_MS = 60_000

/** Clients remembered per operation. The one that failed longest ago is forgotten first. */
export const CLIENTS_MAX = 1_000

/**
 * If a client's deadline limited an attempt, its timeout can be counted only if the attempt had at
 * least `ms` milliseconds or this share of the edge's deadline (client-deadlines-count-once).
 */
const MEANINGFUL = { ms: 1_000, shareOfDeadline: 0.25 } as const

const TIMEOUTS: ReadonlySet<Code> = new Set<Code>([
  'HF_CALL_TIMEOUT',
  'HF_DEADLINE_EXPIRED',
  'HF_DB_TIMEOUT',
  'HF_DB_LOCK_TIMEOUT',
])

/** The classes that count against the callee, other than a 500. */
const UNAVAILABLE: ReadonlySet<OutcomeClass> = new Set<OutcomeClass>([
  'not-sent',
  'rejected',
  'shed',
  'ambiguous',
])

/** Reclassifies the failures that a client caused. */
export function attribution({ reference }: EdgeRuntime): Interceptor {
  const meaningfulMs = Math.min(
    MEANINGFUL.ms,
    reference.policy.deadlineMs * MEANINGFUL.shareOfDeadline,
  )
  const clients = new FailingClients()
  const classify = (call: CallContext, ending: CallFailure, nowMs: number): OutcomeClass => {
    const { client } = call
    const mayDependOnInput = ending.class === 'failed' || ending.class === 'invalid'
    if (!mayDependOnInput && !UNAVAILABLE.has(ending.class)) return ending.class
    if (isInputFault(ending.error)) return 'bad-input'
    if (client === undefined) return ending.class
    if (mayDependOnInput) {
      const isCounted =
        ending.error.code === 'HF_DB_FULL' || clients.record(client.id, nowMs) === 'first'
      return isCounted ? ending.class : 'bad-input'
    }
    if (!client.hasShortDeadline || !ranOutOfTime(call, ending, nowMs)) return ending.class
    const isCounted = call.attemptMs >= meaningfulMs && clients.record(client.id, nowMs) === 'first'
    return isCounted ? ending.class : 'short-timeout'
  }
  return {
    onResponse: (call, ending, nowMs) =>
      ending !== undefined && 'error' in ending
        ? { ...ending, class: classify(call, ending, nowMs) }
        : undefined,
  }
}

/**
 * Returns true if the attempt probably failed because its time ran out. An expired deadline can
 * also cause other error codes, for example by interrupting a commit, so any failure in the second
 * half of the attempt's time qualifies.
 */
function ranOutOfTime(call: CallContext, { error }: CallFailure, nowMs: number): boolean {
  const allowedMs = call.attemptUntilMs - call.attemptBeganMs
  return TIMEOUTS.has(error.code) || nowMs - call.attemptBeganMs >= allowedMs / 2
}

class FailingClients {
  /** The time of each client's last failure, oldest first. */
  readonly #failedAtMs = new Map<string, number>()

  record(id: string, nowMs: number): 'first' | 'repeated' {
    const lastMs = this.#failedAtMs.get(id) ?? Number.NEGATIVE_INFINITY
    this.#failedAtMs.delete(id)
    this.#failedAtMs.set(id, nowMs)
    const [oldest] = this.#failedAtMs.keys()
    if (this.#failedAtMs.size > CLIENTS_MAX && oldest !== undefined) this.#failedAtMs.delete(oldest)
    return nowMs - lastMs < CLIENT_QUIET_MS ? 'repeated' : 'first'
  }
}
