/**
 * Calls the repair of one difference.
 *
 * Invariants:
 *   repeated-repairs-share-a-key: The idempotency key is derived from the stored difference, which is committed by an
 *     earlier comparison. A repair that is repeated after a crash, or by another leader, has the same key.
 *   distinct-repairs-have-distinct-keys: The key contains the time at which the difference was found. It therefore
 *     differs from the key of the original call, and from that of an earlier repair of the same record.
 */
import { hash } from 'node:crypto'
import { isError } from '../../core/base/errors/is-error.ts'
import { isHoldfastError } from '../../core/base/errors/error.ts'
import type { Reconciliation } from './declarations/reconciliation.ts'
import type { ComparisonCalls } from './calls.ts'
import { toDifference } from './judge.ts'
import type { ComparisonRequest, StoredDifference } from './store.ts'

/** What the repairs of one comparison share. */
export interface RepairContext {
  readonly reconciliation: Reconciliation
  readonly calls: ComparisonCalls
  readonly request: ComparisonRequest
  readonly onError: (error: unknown) => void
}

const DETAIL_LENGTH_MAX = 500

/** Returns a short description of an error. Only Holdfast's messages are known to hold no data. */
export function describeError(error: unknown): string {
  if (isHoldfastError(error)) return `${error.code}: ${error.detail}`.slice(0, DETAIL_LENGTH_MAX)
  const name = isError(error) ? error.name : 'an error'
  return `a call or one of the reconciliation's functions threw ${name}. See the service's log`
}

/** Repairs a difference if it is due for that, and returns its new state. It never throws. */
export async function repair(
  context: RepairContext,
  stored: StoredDifference,
): Promise<StoredDifference> {
  const { reconciliation, calls, request, onError } = context
  // The next comparison continues with the repairs for which this one had no time.
  if (calls.isTimedOut) return stored
  const isDryRun = reconciliation.isDryRun || request.dryRun === true
  const isSettled = stored.state === 'refused' || stored.state === 'ineffective'
  if (stored.state === 'suspected' || (isSettled && (request.retry !== true || isDryRun)))
    return stored
  const due = isSettled ? { ...stored, retries: stored.retries + 1 } : stored
  try {
    return { ...due, ...(await callRepair(context, due, isDryRun)) }
  } catch (error) {
    onError(error)
    return { ...due, state: 'failed', detail: describeError(error) }
  }
}

async function callRepair(
  { reconciliation, calls }: RepairContext,
  stored: StoredDifference,
  isDryRun: boolean,
): Promise<Pick<StoredDifference, 'state' | 'detail'>> {
  const difference = toDifference(stored)
  if (difference === undefined)
    return { state: 'confirmed', detail: 'a side has this key more than once' }
  for (const { command, input, principal } of reconciliation.repairs) {
    const given = input(difference)
    if (given === undefined) continue
    const name = `${command.target}.${command.operation.name}`
    if (isDryRun) return { state: 'confirmed', detail: `dry run: would call ${name}` }
    const idempotencyKey = keyOf(reconciliation, stored)
    const options = principal === undefined ? { idempotencyKey } : { idempotencyKey, principal }
    const outcome = await calls.outcome(command, given, options)
    if (outcome.kind === 'ok') return { state: 'repaired', detail: `called ${name}` }
    if (outcome.kind !== 'refused') throw outcome.error
    return { state: 'refused', detail: `${name} refused: ${outcome.refusal.code}` }
  }
  return { state: 'confirmed', detail: 'no repair applies' }
}

function keyOf({ name }: Reconciliation, stored: StoredDifference): string {
  const { key, expected, actual, foundAt, retries } = stored
  const identity = JSON.stringify([name, key, expected, actual, foundAt, retries])
  return `repair-${hash('sha256', identity)}`
}
