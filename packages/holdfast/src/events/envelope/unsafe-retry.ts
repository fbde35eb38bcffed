/**
 * Tells the sender of a batch which events an override has stopped after a command without an
 * idempotency key. They then become dead letters at once, even if the consumer could not record the stop.
 */
import { HoldfastError, isHoldfastError } from '../../base/errors/index.ts'

/** The error of one such event, and the IDs of all of them in a delivery. */
export interface UnsafeEvents {
  readonly error: HoldfastError
  readonly ids: string[]
}

/** Returns the failure of the whole delivery. */
export function toUnsafeRetryError({ error, ids }: UnsafeEvents): HoldfastError {
  const { code, detail, retryHint } = error
  return new HoldfastError(code, { detail, retryHint, cause: error, data: { eventIds: ids } })
}

/** The events of a failed batch, in their order. */
interface FailedBatch<E> {
  /** They must not be delivered again. */
  readonly unsafe: E[]
  /** They precede an unsafe event with their key, so they have committed (K1 in `key-order.ts`). */
  readonly committed: E[]
  /** They follow an unsafe event with their key. */
  readonly waiting: E[]
  readonly others: E[]
}

/** Divides the events of a batch by what its failure says about them. */
export function divideFailedBatch<E extends { readonly id: string; readonly key: string }>(
  batch: readonly E[],
  failure: unknown,
): FailedBatch<E> {
  const data = isHoldfastError(failure, 'HF_OVERRIDE_UNSAFE_RETRY') ? failure.data : undefined
  const ids: unknown = Reflect.get(Object(data), 'eventIds')
  const named = batch.filter(({ id }) => Array.isArray(ids) && ids.includes(id))
  // The consumer runs only the first event with each ID, so a duplicate says nothing about its key.
  const unsafe = named.filter((each) => each === named.find(({ id }) => id === each.id))
  const divided: FailedBatch<E> = { unsafe, committed: [], waiting: [], others: [] }
  for (const [index, each] of batch.entries()) {
    if (named.includes(each)) continue
    const blocker = unsafe.find(({ key }) => key !== '' && key === each.key)
    if (blocker === undefined) divided.others.push(each)
    else divided[index < batch.indexOf(blocker) ? 'committed' : 'waiting'].push(each)
  }
  return divided
}
