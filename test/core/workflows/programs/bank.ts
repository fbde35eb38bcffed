/**
 * A bank that follows each effect's script. It stores successes and declines under their idempotency keys, and
 * forgets the key of a payout after `SECONDS.keyRetention`. It refuses nothing that is wrong: the checks find that.
 */
import type { Ledger, Request, RequestLine } from './ledger.ts'
import { type Behavior, isSingle, SECONDS } from './program.ts'

/** The worker waits for `delaySeconds` before it looks at the rest. A transaction commits the number `line`. */
export interface Response {
  readonly status: 'ok' | 'error' | 'busy' | 'decline' | 'abort'
  readonly receipt: number | undefined
  readonly line: number
  readonly delaySeconds: number
}

/** How a worker reaches the bank and the ledger. */
export interface BankClient {
  request(request: Request): Promise<Response>
  note(kind: 'reached' | 'received' | 'warned', path: string, value: string): void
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
  const lifetimeMs = role === 'payout' ? KEY_LIFETIME_MS : Infinity
  return ledger
    .requests(action)
    .find((each) => each.key === key && isStored(each) && nowMs - each.atMs < lifetimeMs)
}

function findPostingToUndo(ledger: Ledger, { stepKey, receipt }: Request): number | undefined {
  if (stepKey === undefined) return receipt
  return ledger
    .requests('post')
    .find(({ key, outcome }) => key === stepKey && outcome === 'applied')?.number
}

/** Handles and records one request. */
export function handleRequest(ledger: Ledger, request: Request, nowMs: number): Response {
  const behavior = chooseBehavior(ledger, request, nowMs)
  const stored = findStored(ledger, request, nowMs)
  let outcome: RequestLine['outcome'] =
    behavior === 'decline' || behavior === 'abort' ? 'declined' : 'applied'
  if (stored !== undefined) outcome = stored.outcome === 'applied' ? 'repeated' : 'declined'
  if (behavior === 'error' || behavior === 'busy') outcome = behavior
  const posting = request.action === 'undo' ? findPostingToUndo(ledger, request) : stored?.number
  const isAnswered = behavior !== 'lost' && behavior !== 'hang'
  const { number } = ledger.add({ kind: 'request', ...request, outcome, posting, isAnswered })
  const declined = behavior === 'abort' ? behavior : 'decline'
  const statuses = {
    applied: 'ok',
    repeated: 'ok',
    declined,
    error: 'error',
    busy: 'busy',
  } as const
  return {
    status: isAnswered ? statuses[outcome] : 'error',
    receipt: request.action === 'undo' ? posting : (posting ?? number),
    line: number,
    delaySeconds:
      behavior === 'hang' ? SECONDS.stepTimeout + 1 : Number(behavior === 'slow') * SECONDS.slow,
  }
}
