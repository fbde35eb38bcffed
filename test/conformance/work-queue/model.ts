/**
 * A reference model of the turns and the limits of the work queue, for one worker.
 *
 * A place in a line is a range of times, which is a single time wherever the rules decide. They leave
 * open whether an account or a key loses its place while it is passed over or held back, and whether
 * it keeps one whose items have all been canceled.
 */
import assert from 'node:assert/strict'

/** An item of the model. Each account has its own keys. */
export interface ModelItem {
  readonly label: string
  readonly account: string
  readonly priority: number
  readonly key: string
}

/** The limits on running items. */
export interface ModelLimits {
  readonly perInstance: number
  readonly max?: number
  readonly maxPerKey?: number
}

const laneOf = ({ account, priority, key }: ModelItem): string => `${account}/${priority}/${key}`
const linesOf = (item: ModelItem): string[] => [item.account, laneOf(item)]

/** Says which items may start next. */
export class QueueModel {
  /** Oldest first. */
  readonly ready = new Set<ModelItem>()
  readonly running = new Set<ModelItem>()
  readonly #limits: ModelLimits
  readonly #places = new Map<string, { earliest: number; latest: number }>()
  /** The lines that may have kept a place for a canceled item. */
  readonly #canceled = new Set<string>()
  #now = 0

  constructor(limits: ModelLimits) {
    this.#limits = limits
  }

  /** Begins a step. What happens within one step has no order in the lines. */
  tick(): void {
    this.#now += 1
    // An account that has its part of the slots is passed over.
    if (this.running.size < this.#limits.perInstance)
      for (const { account } of this.running) this.#placeOf(account).latest = this.#now
    this.#demoteHeld()
  }

  add(item: ModelItem): void {
    const waiting = [...this.ready].flatMap(linesOf)
    for (const line of linesOf(item).filter((each) => !waiting.includes(each))) {
      if (this.#canceled.has(line)) this.#placeOf(line).latest = this.#now
      else this.#sendToEnd(line)
    }
    this.ready.add(item)
  }

  cancel(item: ModelItem): void {
    this.ready.delete(item)
    for (const line of linesOf(item)) this.#canceled.add(line)
  }

  start(item: ModelItem): void {
    for (const { account } of this.running) this.#placeOf(account).latest = this.#now
    this.ready.delete(item)
    this.running.add(item)
    for (const line of linesOf(item)) this.#sendToEnd(line)
    this.#canceled.delete(laneOf(item))
    this.#demoteHeld()
  }

  /**
   * Returns the items of which one has to start now. An account takes its share of a claim at once, so with `together`,
   * the items that other accounts have started in the same claim do not count against it.
   */
  candidates(together: readonly ModelItem[] = []): ModelItem[] {
    const open = [...this.ready].filter(
      (item) => !this.#isHeld(item) && this.#hasSlot(item, together),
    )
    return open.filter((item, n) => !open.some((other, m) => this.#precedes(other, item, m < n)))
  }

  #precedes(one: ModelItem, other: ModelItem, isOlder: boolean): boolean {
    const isAhead = (a: string, b: string) => this.#placeOf(a).latest < this.#placeOf(b).earliest
    if (one.account !== other.account) return isAhead(one.account, other.account)
    if (one.priority !== other.priority) return one.priority > other.priority
    return one.key === other.key ? isOlder : isAhead(laneOf(one), laneOf(other))
  }

  /** An account may have three quarters of the slots that the others are not using, and always one. */
  #hasSlot(item: ModelItem, together: readonly ModelItem[]): boolean {
    const own = this.#runningOf(item).length
    const free =
      Math.min(this.#limits.perInstance, this.#limits.max ?? Infinity) - this.running.size
    const others = together.filter(({ account }) => account !== item.account).length
    return free > 0 && own + 1 <= Math.max(1, 0.75 * (own + free + others))
  }

  #runningOf({ account }: ModelItem): ModelItem[] {
    return [...this.running].filter((each) => each.account === account)
  }

  #isHeld(item: ModelItem): boolean {
    const { maxPerKey = Infinity } = this.#limits
    return this.#runningOf(item).filter(({ key }) => key === item.key).length >= maxPerKey
  }

  #demoteHeld(): void {
    for (const line of [...this.ready].filter((item) => this.#isHeld(item)).flatMap(linesOf))
      this.#placeOf(line).latest = this.#now
  }

  #placeOf(line: string): { earliest: number; latest: number } {
    return this.#places.get(line) ?? assert.fail(`${line} has never been in a line`)
  }

  #sendToEnd(line: string): void {
    this.#places.set(line, { earliest: this.#now, latest: this.#now })
  }
}
