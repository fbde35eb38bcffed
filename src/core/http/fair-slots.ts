/**
 * Shares a fixed number of slots, such as connections or uploads, fairly among clients. When all
 * slots are taken, a new item evicts the oldest item of the client that holds the most.
 *
 * Invariants:
 *   new-items-always-get-slots: At most `capacity` slots are taken, and a new item always gets one.
 *   largest-holder-loses-first: A client never loses a slot while another client holds more.
 *
 * Rejected alternative: a fixed limit per client. All users behind a proxy that is not configured
 * as trusted would share one limit, and a few addresses could still fill all slots and lock out
 * every new client.
 */
import { assert } from '../base/errors/assert.ts'

/** Slots for items such as connections or uploads, grouped by client. */
export class FairSlots<Item> {
  readonly #capacity: number
  /** Each client's items, oldest first. */
  readonly #byClient = new Map<string, Set<Item>>()
  readonly #clientOf = new Map<Item, string>()

  constructor(capacity: number) {
    assert(capacity >= 1, 'capacity must be at least 1')
    this.#capacity = capacity
  }

  get size(): number {
    return this.#clientOf.size
  }

  /** Returns true if a slot is free, or if another client would still hold as many after losing one. */
  isFairToAdd(client: string): boolean {
    const wanted = (this.#byClient.get(client)?.size ?? 0) + 1
    return (
      this.size < this.#capacity || [...this.#byClient.values()].some(({ size }) => size > wanted)
    )
  }

  /** Gives the item a slot. Returns the item that was evicted for it, if any. */
  add(client: string, item: Item): Item | undefined {
    const evicted = this.#clientOf.size < this.#capacity ? undefined : this.#evict()
    this.#byClient.set(client, (this.#byClient.get(client) ?? new Set<Item>()).add(item))
    this.#clientOf.set(item, client)
    return evicted
  }

  /** Makes the item its client's newest. Does nothing if it has no slot. */
  refresh(item: Item): void {
    const client = this.#clientOf.get(item)
    if (client === undefined) return
    this.delete(item)
    this.add(client, item)
  }

  /** Frees the item's slot. Does nothing if it has none. */
  delete(item: Item): void {
    const client = this.#clientOf.get(item)
    if (client === undefined) return
    this.#clientOf.delete(item)
    const items = this.#byClient.get(client)
    items?.delete(item)
    if (items?.size === 0) this.#byClient.delete(client)
  }

  #evict(): Item | undefined {
    let largest = new Set<Item>()
    for (const items of this.#byClient.values()) if (items.size > largest.size) largest = items
    const [oldest] = largest
    if (oldest !== undefined) this.delete(oldest)
    return oldest
  }
}
