/**
 * Attribution: decides whether a failed attempt is evidence against the callee or against the client.
 *
 * Circuit breakers and endpoint ejection are shared by all clients, so one client must not be able to trip them.
 *
 * Invariants:
 *   T1. A failure that the callee attributes to the input is never counted.
 *   T2. Any other 500, and a response that violates the contract, is counted once per public client, until that
 *       client has caused none for a minute. A callee that fails for one client's input looks the same as a broken
 *       one, except that a broken one fails for many. All events of one subscription count as one client.
 *   T3. The same holds for a timeout if the client's own deadline limited the attempt. It is not counted at all if
 *       the attempt had less than a second and less than a quarter of the edge's deadline.
 *   T4. Refused and broken connections, and timeouts under the system's own deadlines, are not reclassified.
 */
import type { Code } from '../../errors/index.ts'
import type { OutcomeClass } from '../../policy/index.ts'
import type { EdgeRuntime, CallFailure, CallContext, Interceptor } from './types.ts'
import { isInputFault } from '../protocol/input-fault.ts'

/** How long a client's further failures are ignored after each one, in ms. */
export const CLIENT_QUIET_MS = 60_000

/** Clients remembered per operation. The one that failed longest ago is forgotten first. */
export const CLIENTS_MAX = 1_000

/** An attempt that a client cut short says something about the callee only with this much time, or this share. */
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

/** A deadline also surfaces under other codes, such as a commit that was cut off. Those arrive late in the attempt. */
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
