/**
 * Enforces the `concurrency` of a subscription across all deliveries that an instance receives.
 *
 * Invariants:
 *   subscription-concurrency-is-bounded: At most `concurrency` handlers of the subscription run at a time.
 *   fewest-handlers-go-first: A free slot goes to the account that holds the fewest, and then to the longest waiter.
 *   slot-timeout-uses-no-attempt: A wait that is too long fails with status 503, which uses no attempt.
 *   last-quarter-is-reserved: One account cannot take the last quarter of the slots, unless there is only one.
 *   one-slot-per-event: An event holds one slot. A second delivery waits for the first without a slot or a connection.
 */
import { HoldfastError } from '../../base/errors/error.ts'
import type { Timers } from '../../base/world/world.ts'

const ACCOUNT_RATIO = 0.75

interface Waiter {
  readonly account: string | undefined
  readonly admit: () => void
}

/** The slots of one subscription. Its queue is bounded by the limit on deliveries in flight. */
export class HandlerSlots {
  /** Handlers that are running count against a new value. */
  concurrency: number
  readonly #timers: Timers
  readonly #heldByAccount = new Map<string | undefined, number>()
  readonly #waiters = new Set<Waiter>()
  readonly #runningById = new Map<string, Promise<unknown>>()
  #held = 0

  constructor(concurrency: number, timers: Timers) {
    this.concurrency = concurrency
    this.#timers = timers
  }

  /**
   * Runs `work` while it has a slot.
   *
   * @throws HF_OVERLOADED (effect none) if it gets none within `waitMsMax`, or else the result of `toError`.
   */
  async run<T>(
    account: string | undefined,
    waitMsMax: number,
    work: () => Promise<T>,
    toError?: () => Error,
  ): Promise<T> {
    if (this.#hasSlotFor(account)) this.#count(account, 1)
    else await this.#wait(account, waitMsMax, toError)
    try {
      return await work()
    } finally {
      this.#count(account, -1)
      this.#chooseWaiter()?.admit()
    }
  }

  /** Records that the events with these IDs are running until `work` settles, and returns it. */
  track<T>(ids: readonly string[], work: Promise<T>): Promise<T> {
    const forget = (): void => ids.forEach((id) => this.#runningById.delete(id))
    const ended = work.then(forget, forget)
    for (const id of ids) this.#runningById.set(id, ended)
    return work
  }

  /** Returns a promise for the end of those events that are running, if there are any (one-slot-per-event). */
  findRunning(ids: readonly string[]): Promise<unknown> | undefined {
    const running = ids.flatMap((id) => this.#runningById.get(id) ?? [])
    return running.length === 0 ? undefined : Promise.all(running)
  }

  #wait(account: string | undefined, waitMsMax: number, toError?: () => Error): Promise<void> {
    return new Promise((resolve, reject) => {
      const admit = (): void => {
        cancel()
        this.#waiters.delete(waiter)
        this.#count(account, 1)
        resolve()
      }
      const waiter = { account, admit }
      const cancel = this.#timers.after(waitMsMax, () => {
        this.#waiters.delete(waiter)
        const detail = `the subscription's concurrency is ${this.concurrency}, and the event did not get its turn within ${Math.ceil(waitMsMax)} ms`
        const fix = 'Make the handler faster, raise its `concurrency`, or add instances.'
        reject(toError?.() ?? new HoldfastError('HF_OVERLOADED', { detail, fix }))
      })
      this.#waiters.add(waiter)
    })
  }

  #chooseWaiter(): Waiter | undefined {
    let best: Waiter | undefined
    for (const waiter of this.#waiters)
      if (best === undefined || this.#heldBy(waiter.account) < this.#heldBy(best.account))
        best = this.#hasSlotFor(waiter.account) ? waiter : best
    return best
  }

  #hasSlotFor(account: string | undefined): boolean {
    const accountMax = Math.max(1, Math.floor(ACCOUNT_RATIO * this.concurrency))
    const isAccountFull = account !== undefined && this.#heldBy(account) >= accountMax
    return this.#held < this.concurrency && !isAccountFull
  }

  #heldBy(account: string | undefined): number {
    return this.#heldByAccount.get(account) ?? 0
  }

  #count(account: string | undefined, change: 1 | -1): void {
    const held = this.#heldBy(account) + change
    if (held === 0) this.#heldByAccount.delete(account)
    else this.#heldByAccount.set(account, held)
    this.#held += change
  }
}
