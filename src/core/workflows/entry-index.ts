/**
 * The entries of a journal, and what the planner asks about all of them. It does no I/O.
 *
 * Invariant:
 *   steps-read-only-active-entries: To plan a step of a run that goes forward, nothing reads all entries. A late step
 *     therefore costs about as much as an early one.
 */
import { copyMap, LayeredMap } from './layered-map.ts'
import { type Entry, hasEnded, savedOutputOf } from './states.ts'
import { isOutcomeUnknown } from './unknown-outcomes.ts'

/**
 * False for an entry that matters only to a replay, or to the compensation of the whole run: the function has received
 * its outcome, that outcome is certain, and it needs no compensation of its own.
 */
export function isActive(entry: Entry): boolean {
  const { kind, step, undo, delivery, children, compensation } = entry
  if (kind === 'since') return false
  if (delivery.state !== 'delivered' || !hasEnded(step) || isOutcomeUnknown(entry)) return true
  if (children?.hasUnsettled === true || children?.hasCompletedUnsettled === true) return true
  if (step.state === 'failed' && step.failure.reason === 'aborted') return true
  if (undo !== undefined) return !hasEnded(undo)
  return step.state === 'failed' && (compensation !== undefined || children !== undefined)
}

/** Returns -1 unless the function has received the outcome. */
export function deliveryOrderOf({ delivery }: Entry): number {
  return delivery.state === 'delivered' ? delivery.order : -1
}

function growthOf(before: string | undefined, after: string | undefined): number {
  return before === after ? 0 : Buffer.byteLength(after ?? '') - Buffer.byteLength(before ?? '')
}

/** A copy costs as much as the active entries. */
export class EntryIndex {
  readonly #byName: LayeredMap<Entry>
  readonly #active: Map<string, Entry>
  #allList: readonly Entry[] | undefined
  #activeList: readonly Entry[] | undefined
  /** Missing after a delivery has been withdrawn. */
  #lastOrder: number | undefined = -1
  #lastPosition = -1
  #lastFanOut: Entry | undefined
  #stepCount = 0
  #bytes = 0

  constructor(
    byName: LayeredMap<Entry> = new LayeredMap(),
    active: Map<string, Entry> = new Map(),
  ) {
    this.#byName = byName
    this.#active = active
  }

  get size(): number {
    return this.#byName.size
  }

  /** The number of entries besides those of `w.since`. */
  get stepCount(): number {
    return this.#stepCount
  }

  /** The size of the results, and of the inputs of calls. */
  get bytes(): number {
    return this.#bytes
  }

  get all(): readonly Entry[] {
    return (this.#allList ??= this.#byName.values())
  }

  /** In the order of their positions. */
  get active(): readonly Entry[] {
    return (this.#activeList ??= [...this.#active.values()].toSorted(
      (one, other) => one.position - other.position,
    ))
  }

  get lastPosition(): number {
    return this.#lastPosition
  }

  get lastOrder(): number {
    this.#lastOrder ??= this.all.reduce((last, each) => Math.max(last, deliveryOrderOf(each)), -1)
    return this.#lastOrder
  }

  get lastFanOut(): Entry | undefined {
    return this.#lastFanOut
  }

  get(name: string): Entry | undefined {
    return this.#byName.get(name)
  }

  set(entry: Entry): void {
    const { name, kind, position } = entry
    const before = this.get(name)
    const order = deliveryOrderOf(entry)
    this.#byName.set(name, entry)
    if (isActive(entry)) this.#active.set(name, entry)
    else this.#active.delete(name)
    this.#allList = this.#activeList = undefined
    if (before !== undefined && deliveryOrderOf(before) > order) this.#lastOrder = undefined
    else if (this.#lastOrder !== undefined) this.#lastOrder = Math.max(this.#lastOrder, order)
    this.#lastPosition = Math.max(this.#lastPosition, position)
    if (kind === 'fanOut' && position >= (this.#lastFanOut?.position ?? 0)) this.#lastFanOut = entry
    if (before === undefined && kind !== 'since') this.#stepCount += 1
    this.#bytes += growthOf(before?.step.input, entry.step.input)
    this.#bytes += growthOf(before && savedOutputOf(before), savedOutputOf(entry))
  }

  /** Removes a step that has neither a delivery nor a stored value. */
  delete(name: string): void {
    if (this.get(name) === undefined) return
    this.#stepCount -= 1
    this.#byName.delete(name)
    this.#active.delete(name)
    this.#allList = this.#activeList = undefined
  }

  copy(): EntryIndex {
    const copy = new EntryIndex(new LayeredMap(this.#byName), copyMap(this.#active))
    copy.#activeList = this.#activeList
    copy.#lastOrder = this.#lastOrder
    copy.#lastPosition = this.#lastPosition
    copy.#lastFanOut = this.#lastFanOut
    copy.#stepCount = this.#stepCount
    copy.#bytes = this.#bytes
    return copy
  }
}
