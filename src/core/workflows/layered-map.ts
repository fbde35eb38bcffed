/**
 * A map that is cheap to copy. Copies share all but their latest changes.
 */

/** A copy repeats up to this many changes, and every so many changes cost one pass over the whole map. */
const CHANGES_MAX = 128

const EMPTY: ReadonlyMap<string, never> = new Map<string, never>()

/** The constructor of `Map` would allocate an array for each entry. */
export function copyMap<Value>(source: ReadonlyMap<string, Value>): Map<string, Value> {
  const copy = new Map<string, Value>()
  source.forEach((value, key) => copy.set(key, value))
  return copy
}

/** It keeps its values in the order in which their keys were added. */
export class LayeredMap<Value extends object> {
  #shared: ReadonlyMap<string, Value>
  #changes: Map<string, Value>
  #size: number

  /** It is empty, or a copy of `source`. */
  constructor(source?: LayeredMap<Value>) {
    if (source !== undefined && source.#changes.size > CHANGES_MAX) source.#share(source.#merge())
    this.#shared = source === undefined ? EMPTY : source.#shared
    this.#changes = source === undefined ? new Map() : copyMap(source.#changes)
    this.#size = source?.size ?? 0
  }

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
