/**
 * A bank that follows each effect's script. It stores successes and declines under their idempotency keys, and
 * forgets every key after `SECONDS.keyRetention`. It refuses nothing that is wrong: the checks find that.
 */
import type { Ledger, Request, RequestLine } from './ledger.ts'
import { type Behavior, isSingle, SECONDS } from './program.ts'

/** The worker waits for `delaySeconds` before it looks at the rest. A transaction commits the number `line`. */
export interface Response {
  readonly status: 'ok' | Exclude<Behavior, 'slow' | 'hang' | 'lost' | 'outage' | 'blackout'>
  /** With these, the code of the effect passes `{ final: true }`, or returns `fail(error)` instead of throwing. */
  readonly isFinal: boolean
  readonly failsOnError: boolean
  readonly receipt: number | undefined
  readonly line: number
  readonly delaySeconds: number
}

/** How a worker reaches the bank and the ledger. */
export interface BankClient {
  request(request: Request): Promise<Response>
  note(kind: 'reached' | 'received' | 'denied' | 'warned', path: string, value: string): void
}

/** The bank keeps a key a little longer than it promises, because a request takes time to arrive. */
export const KEY_LIFETIME_MS: number = (SECONDS.keyRetention + 1) * 1_000

function chooseBehavior(
  ledger: Ledger,
  { action, path }: Request,
  nowMs: number,
): Behavior | undefined {
  if (action === 'notify' || action === 'refund') return undefined
  const script = ledger.effectAt(path)[action === 'post' ? 'script' : 'undoScript']
  const count = ledger.attempts(action, path).length
  const lasting = script
    .slice(0, count + 1)
    .find((each) => each === 'outage' || each === 'blackout')
  if (lasting === undefined) return script[count]
  if (nowMs >= SECONDS.faults * 1_000) return undefined
  return lasting === 'outage' ? 'error' : 'lost'
}

function findStored(
  ledger: Ledger,
  { action, key, path }: Request,
  nowMs: number,
): RequestLine | undefined {
  if (key === undefined) return undefined
  const effect = ledger.effectAt(path)
  if (action === 'post' && isSingle(effect)) return undefined
  const { role, via } = effect
  const keepsKey = role !== 'payout' && !via.endsWith('call')
  const clearedAt = (keepsKey && ledger.notes('cleared').at(-1)?.number) || 0
  const isStored = ({ outcome, number }: RequestLine) =>
    outcome === 'applied' || (outcome === 'declined' && number > clearedAt)
  const isReversed = ({ number }: RequestLine) =>
    ledger.notes('reversed').some(({ value }) => value === String(number))
  return ledger
    .requests(action)
    .find(
      (each) =>
        each.key === key &&
        isStored(each) &&
        !isReversed(each) &&
        nowMs - each.atMs < KEY_LIFETIME_MS,
    )
}

function findPostingToUndo(ledger: Ledger, { stepKey, receipt }: Request): number | undefined {
  if (stepKey === undefined) return receipt
  return ledger
    .requests('post')
    .findLast(({ key, outcome }) => key === stepKey && outcome === 'applied')?.number
}

/** The behaviors with which the bank does not look at the key. */
const UNPROCESSED: Partial<Record<Behavior, RequestLine['outcome']>> = {
  error: 'error',
  busy: 'busy',
  throttled: 'busy',
  unauthorized: 'rejected',
  forbidden: 'rejected',
}

function statusOf(outcome: RequestLine['outcome'], behavior?: Behavior): Response['status'] {
  if (outcome === 'applied' || outcome === 'repeated') return 'ok'
  if (outcome === 'declined') return behavior === 'abort' ? behavior : 'decline'
  if (outcome === 'rejected') return behavior === 'forbidden' ? behavior : 'unauthorized'
  return behavior === 'throttled' ? behavior : outcome
}

/** Handles and records one request. */
export function handleRequest(ledger: Ledger, request: Request, nowMs: number): Response {
  const { action, path } = request
  const behavior = chooseBehavior(ledger, request, nowMs)
  const stored = findStored(ledger, request, nowMs)
  let outcome: RequestLine['outcome'] =
    behavior === 'decline' || behavior === 'abort' ? 'declined' : 'applied'
  if (stored !== undefined) outcome = stored.outcome === 'applied' ? 'repeated' : 'declined'
  outcome = (behavior && UNPROCESSED[behavior]) ?? outcome
  const posting = action === 'undo' ? findPostingToUndo(ledger, request) : stored?.number
  const hasResponse = behavior !== 'lost' && behavior !== 'hang'
  const effect = action === 'post' ? ledger.effectAt(path) : undefined
  // A decline says nothing about earlier requests if the bank ignores the key. The refusal of a call is for its key.
  const saysFinal = effect && !isSingle(effect) && (effect.isFinal || effect.via.endsWith('call'))
  const isFinal = outcome === 'declined' && hasResponse && saysFinal === true
  const delaySeconds =
    behavior === 'hang' ? SECONDS.stepTimeout + 1 : Number(behavior === 'slow') * SECONDS.slow
  const facts = { outcome, posting, hasResponse, isFinal, delaySeconds }
  const { number } = ledger.add({ kind: 'request', ...request, ...facts })
  return {
    status: hasResponse ? statusOf(outcome, behavior) : 'error',
    receipt: action === 'undo' ? posting : (posting ?? number),
    line: number,
    isFinal,
    failsOnError: effect?.failsOnError === true,
    delaySeconds,
  }
}
