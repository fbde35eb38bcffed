/**
 * Limits how many sagas of one name an instance runs. It does no I/O.
 *
 * Any saga can take a shared slot, so a backlog of slow sagas fills them all, and a step is never
 * interrupted. The reserved slots are for the work that such a backlog must not delay.
 *
 * Invariants:
 *   L1. A key takes at most RESERVED_PER_KEY reserved slots, so one key cannot fill them.
 *   L2. A key that holds that many shared slots gets reserved ones only for sagas that were woken.
 */
import type { ClaimRequest, Lane } from './store.ts'

/** The slots that any saga can take. */
export const SHARED_SLOTS = 32

const RESERVED_SLOTS = 32
const RESERVED_PER_KEY = 8

/** What one claim may take. */
export interface Allotment extends Pick<ClaimRequest, 'keys' | 'limit'> {
  readonly lane: Lane
  readonly isReserved: boolean
}

type Taken = Set<{ readonly key: string }>

/** The slots of one saga name. */
export class Slots {
  readonly #shared: Taken = new Set()
  readonly #reserved: Taken = new Set()

  get taken(): number {
    return this.#shared.size + this.#reserved.size
  }

  get freeShared(): number {
    return SHARED_SLOTS - this.#shared.size
  }

  get freeReserved(): number {
    return RESERVED_SLOTS - this.#reserved.size
  }

  /** Takes a slot, and returns the function that frees it. */
  take(key: string, isReserved: boolean): () => void {
    const taken = isReserved ? this.#reserved : this.#shared
    const slot = { key }
    taken.add(slot)
    return () => void taken.delete(slot)
  }

  /** Offers the reserved slots to those of the waiting keys that can use this lane. */
  allotReserve(waiting: readonly string[], lane: 'any' | 'woken'): Allotment {
    const roomOf = (key: string): number => RESERVED_PER_KEY - countKey(this.#reserved, key)
    const laneOf = (key: string): Lane =>
      countKey(this.#shared, key) < RESERVED_PER_KEY ? 'any' : 'woken'
    const keys = waiting.filter((key) => roomOf(key) > 0 && laneOf(key) === lane)
    // The keys of a claim share its limit equally.
    const share = Math.min(RESERVED_PER_KEY, ...keys.map(roomOf))
    return { keys, limit: Math.min(this.freeReserved, share * keys.length), lane, isReserved: true }
  }
}

function countKey(taken: Taken, key: string): number {
  return [...taken].filter((slot) => slot.key === key).length
}
