/**
 * Retries stay within the budget of their edge, and none is sent before `Retry-After` is over.
 *
 * Intuition: the budget is an inequality over a whole run, so it can be checked from outside: retries ≤
 * floor + calls / callsPerRetry + time / trickleMs. Whatever the machine inside believes, this is what the
 * callee suffers.
 *
 * Invariants:
 *   R1. Counted by process, since each has a jar of its own; edges to one callee are counted together.
 *   R2. Every count errs in favour of the caller: a retry whose first attempt was not seen to fail, or
 *       perhaps never left, is not counted, and every call counts as a success.
 *   R3. `Retry-After` binds the call that got it towards the process that said it; where the answer sends
 *       elsewhere and there is an elsewhere, it binds nobody.
 *
 * Source: Finagle's retry budgets, as in `policy/retry-budget.ts`; RFC 9110, 10.2.3, for `Retry-After`.
 */
import {
  header,
  readRetryAfterMs,
  type EdgePolicy,
  type System,
  type WireResponse,
} from 'holdfast/internal'
import { declaredBetween } from './declared-edges.ts'
import {
  asked,
  type Breach,
  callHeaders,
  edgeOf,
  type Monitor,
  nowMsOf,
  type Party,
  remember,
  serviceOf,
  type Sight,
} from './observed-message.ts'

/** What a process did over its edges to one service. */
interface Account {
  readonly budgets: readonly EdgePolicy['budget'][]
  calls: number
  /** Retries that were paid for. */
  retries: number
}

/** A call of which an attempt failed. */
interface Trouble {
  /** True if the attempt that failed last may not have left. */
  isUnsent: boolean
  /** One retry of what did not leave is free. */
  hadFreeRetry: boolean
  /** Who said `Retry-After`, and until when it holds on the caller's clock. */
  notBefore: { readonly target: string; readonly atMs: number } | undefined
}

/** A clock that drifts is read in fractions. */
const ROUNDING_MS = 0.001

/** A failure of these codes, told by the callee of its own callee, may count as one that did not leave. */
const PERHAPS_UNSENT = /"code":"HF_CALL_/

const utf8 = new TextDecoder()

/** Watches the repetitions on all arrows. */
export class Retries implements Monitor {
  readonly #systems: readonly System[]
  readonly #accounts = new WeakMap<Party, Map<string, Account>>()
  /** By call id. */
  readonly #troubles = new Map<string, Trouble>()

  /** `systems`: all versions that run; of two budgets for one edge the sum holds. */
  constructor(systems: readonly System[]) {
    this.#systems = systems
  }

  sent(sight: Sight): Breach | undefined {
    const callId = callIdOf(sight.request)
    if (callId === undefined) return undefined
    const account = this.#accountOf(sight)
    const isRepeated = callHeaders(sight.request)[header.attempt] !== undefined
    if (isRepeated) return this.#repeated(sight, account, this.#troubles.get(callId))
    account.calls += 1
    return undefined
  }

  ended(sight: Sight, how: WireResponse | string): void {
    const { request, from, target } = sight
    const callId = callIdOf(request)
    if (callId === undefined || (typeof how !== 'string' && how.status < 400)) return undefined
    const known = this.#troubles.get(callId)
    const trouble: Trouble = known ?? { isUnsent: false, hadFreeRetry: false, notBefore: undefined }
    trouble.isUnsent = isPerhapsUnsent(how)
    const retryAfterMs = typeof how === 'string' ? undefined : bindingMs(how, sight)
    if (retryAfterMs !== undefined)
      trouble.notBefore = { target: target.name, atMs: nowMsOf(from) + retryAfterMs }
    if (known === undefined) remember(this.#troubles, callId, trouble)
  }

  #repeated(sight: Sight, account: Account, trouble: Trouble | undefined): Breach | undefined {
    if (trouble === undefined) return undefined
    const { notBefore, isUnsent, hadFreeRetry } = trouble
    const earlyMs = notBefore === undefined ? 0 : notBefore.atMs - nowMsOf(sight.from)
    if (notBefore?.target === sight.target.name && earlyMs > ROUNDING_MS)
      return early(sight, earlyMs)
    if (isUnsent && !hadFreeRetry) trouble.hadFreeRetry = true
    else account.retries += 1
    return overdrawn(sight, account)
  }

  #accountOf(sight: Sight): Account {
    const { from } = sight
    const service = serviceOf(sight)
    const accounts = this.#accounts.get(from) ?? new Map<string, Account>()
    this.#accounts.set(from, accounts)
    const known = accounts.get(service)
    if (known !== undefined) return known
    const budgets = this.#systems.flatMap((system) =>
      budgetsOf(system, from.process.service, service),
    )
    const account = { budgets, calls: 0, retries: 0 }
    accounts.set(service, account)
    return account
  }
}

/** Of which call this is an attempt: the first is known by its span, and others name it. Events are no calls. */
function callIdOf(request: Sight['request']): string | undefined {
  const headers = callHeaders(request)
  if (headers[header.attempt] !== undefined) return headers[header.callId]
  return headers[header.deadline] === undefined
    ? undefined
    : headers[header.traceparent]?.slice(36, 52)
}

function overdrawn(sight: Sight, { budgets, calls, retries }: Account): Breach | undefined {
  const ms = nowMsOf(sight.from)
  const allowed = budgets.reduce(
    (sum, { retriesMax, callsPerRetry, trickleMs }) =>
      sum + retriesMax + calls / callsPerRetry + ms / trickleMs,
    0,
  )
  const [budget] = budgets
  // A client outside the system has edges that are declared nowhere.
  if (budget === undefined || retries <= allowed) return undefined
  const { retriesMax, callsPerRetry, trickleMs } = budget
  return {
    edge: edgeOf(sight),
    sentence: 'retries stay within the budget of their edge',
    detail: `${edgeOf(sight)} sent ${retries} retries with ${calls} calls in ${ms.toFixed(0)} ms; its budget pays for ${Math.floor(allowed)}: ${retriesMax}, one for each ${callsPerRetry} calls, and one for each ${trickleMs} ms`,
  }
}

function early(sight: Sight, earlyMs: number): Breach {
  return {
    edge: edgeOf(sight),
    sentence: 'nobody asks again before Retry-After is over',
    detail: `${edgeOf(sight)} repeated ${asked(sight)} ${earlyMs.toFixed(0)} ms before the time that ${sight.target.name} had asked for`,
  }
}

function isPerhapsUnsent(how: WireResponse | string): boolean {
  return typeof how === 'string'
    ? how === 'HF_CALL_NOT_SENT'
    : PERHAPS_UNSENT.test(utf8.decode(how.body))
}

/** For how long the caller may not ask the same process again. */
function bindingMs({ headers }: WireResponse, { target }: Sight): number | undefined {
  const isElsewhere = headers[header.retry] === 'elsewhere' && target.name !== target.service
  if (isElsewhere) return undefined
  return readRetryAfterMs(headers[header.retryAfter], headers[header.date])
}

/** One for each edge that the service declares to the other. */
function budgetsOf(system: System, from: string, to: string): EdgePolicy['budget'][] {
  return declaredBetween(system, from, to).flatMap(([operation]) =>
    operation === undefined ? [] : [operation.policy.edge.budget],
  )
}
