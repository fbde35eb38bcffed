/**
 * Divides the slots of a worker among its queues. It does no I/O.
 *
 * Invariants:
 *   W1. The queues together never use more slots than the worker has.
 *   W2. Each slot goes to the queue that uses the fewest, and then to the one that has waited longest.
 *   W3. An item can keep its slot for days, so a queue gets at most `QUEUE_RATIO` of the slots that the others are not
 *       using, but at least one. A queue that hangs thus leaves room for the rest, unless the worker has a single slot.
 *
 * Source: dynamic queue length thresholds (Choudhury and Hahne, IEEE/ACM Transactions on Networking, 1998).
 */

const QUEUE_RATIO = 0.75

const SLOTS_DEFAULT = 100

/** Bounds the slots that are handed out at once. */
const GRANTED_MAX = 500

/** Returns the default size of a worker, which has additional room for each declared `perInstance`. */
export function defaultSlots(declared: readonly number[]): number {
  const sum = declared.reduce((total, each) => total + each, 0)
  return SLOTS_DEFAULT + Math.ceil(sum / QUEUE_RATIO)
}

/** A queue, as far as its slots are concerned. */
export interface SlotUser {
  /** The slots of its running items and of its claim in flight. */
  readonly usedSlots: number
  /** How many more its own limits allow. */
  readonly freeSlots: number
}

/** The slots of one worker. */
export class WorkerSlots<Queue extends SlotUser> {
  readonly #size: number
  readonly #queues: readonly Queue[]
  /** The position of each queue's latest grant among all grants. */
  readonly #grantedAt = new Map<Queue, number>()
  #grants = 0

  constructor(size: number, queues: readonly Queue[]) {
    this.#size = size
    this.#queues = queues
  }

  /** Returns those of the queues that could get a slot now. */
  withRoom(queues: readonly Queue[]): Queue[] {
    const free = this.#countFree()
    return queues.filter((each) => this.#mayGrow(each.usedSlots, free) && each.freeSlots > 0)
  }

  /** Returns the other queues. */
  withoutRoom(queues: readonly Queue[]): Queue[] {
    const open = new Set(this.withRoom(queues))
    return queues.filter((each) => !open.has(each))
  }

  /** Returns the slots for each of the `waiting` queues that gets any. */
  divide(waiting: readonly Queue[]): Map<Queue, number> {
    const grants = new Map<Queue, number>()
    let free = this.#countFree()
    let left = GRANTED_MAX
    let open = waiting
      .toSorted((one, other) => (this.#grantedAt.get(one) ?? 0) - (this.#grantedAt.get(other) ?? 0))
      .map((queue) => ({ queue, used: queue.usedSlots, room: queue.freeSlots }))
    // Each round gives one slot to every queue that uses the fewest.
    while ((open = open.filter(({ room }) => room > 0)).length > 0) {
      const fewest = Math.min(...open.map(({ used }) => used))
      for (const each of open.filter(({ used }) => used === fewest)) {
        if (left === 0 || !this.#mayGrow(fewest, free)) return grants
        grants.set(each.queue, (grants.get(each.queue) ?? 0) + 1)
        each.used += 1
        each.room -= 1
        free -= 1
        left -= 1
      }
    }
    return grants
  }

  /** Records that a queue has had its turn. */
  recordGrant(queue: Queue): void {
    this.#grantedAt.set(queue, (this.#grants += 1))
  }

  #countFree(): number {
    return this.#queues.reduce((free, { usedSlots }) => free - usedSlots, this.#size)
  }

  #mayGrow(used: number, free: number): boolean {
    if (used === 0 || this.#queues.length === 1) return free > 0
    return used + 1 <= QUEUE_RATIO * (used + free)
  }
}
