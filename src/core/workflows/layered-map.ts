/**
 * A map that is cheap to copy. Copies share all but their latest changes.
 */

/** A copy repeats up to this many changes, and every so many changes cost one pass over the whole map. */
const CHANGES_MAX = 128

/** It keeps its values in the order in which their keys were added. */
export class LayeredMap<Value extends object> {
  #shared: ReadonlyMap<string, Value> = new Map()
  #changes = new Map<string, Value>()
  #size = 0

  get size(): number {
    return this.#size
  }

  get(key: string): Value | undefined {
    return this.#changes.get(key) ?? this.#shared.get(key)
  }

  set(key: string, value: Value): void {
    if (this.get(key) === undefined) this.#size += 1
    this.#changes.set(key, value)
  }

  /** It reads the whole map. */
  delete(key: string): void {
    const all = this.#merge()
    all.delete(key)
    this.#share(all)
  }

  values(): Value[] {
    const values: Value[] = []
    for (const [key, value] of this.#shared) values.push(this.#changes.get(key) ?? value)
    for (const [key, value] of this.#changes) if (!this.#shared.has(key)) values.push(value)
    return values
  }

  copy(): LayeredMap<Value> {
    if (this.#changes.size > CHANGES_MAX) this.#share(this.#merge())
    const copy = new LayeredMap<Value>()
    copy.#shared = this.#shared
    copy.#changes = new Map(this.#changes)
    copy.#size = this.#size
    return copy
  }

  #merge(): Map<string, Value> {
    const all = new Map(this.#shared)
    for (const [key, value] of this.#changes) all.set(key, value)
    return all
  }

  #share(all: ReadonlyMap<string, Value>): void {
    this.#shared = all
    this.#changes = new Map()
    this.#size = all.size
  }
}
