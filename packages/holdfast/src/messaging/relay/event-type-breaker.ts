/**
 * An epidemic: tells a message that cannot be digested from a consumer that digests nothing of its kind.
 *
 * Intuition: one event that fails is poison. Five different ones that fail, and none that succeeds in
 * between, have one cause, and it is no event: a release with a bug, a table that is missing. Counted as
 * poison, they would all be dead two minutes after a bad release, and its repair would find an empty queue.
 *
 * Kinds of events are judged apart, because each has a handler of its own. One that always fails rests, and
 * the others go on. What of it stands before them is set aside: written down as failed without being tried,
 * which makes room in the next reading and holds up its key.
 *
 * Invariants:
 *   G1. Failures are an epidemic from the MESSAGES_MIN-th message on that failed since one of its kind
 *       was delivered. Another failure of the same message proves nothing.
 *   G2. One delivery of the kind ends it.
 *   G3. At most MESSAGES_MIN ids of each kind are kept.
 *   G4. A kind with an epidemic rests, longer each time. All rest when all kinds of the edge do, or when in one
 *       rest ASIDE_MAX messages were set aside and none behind them could be delivered.
 *
 * Source: common-cause failures of reliability engineering (IEC 61508-6, annex D).
 */
import type { World } from '../../world/index.ts'
import { Outage } from './consumer-backoff.ts'

/** Different messages that must fail: so few may die of a bad release, and so many of real poison wait. */
export const MESSAGES_MIN = 5

/** Messages that are set aside in one rest: a consumer that is sick altogether costs its emitter no more. */
export const ASIDE_MAX = 100_000

/** What is needed of a message. */
interface Named {
  readonly id: string
  /** `orders.placed`: its kind. */
  readonly event: string
}

/** Since a message of the kind was delivered. */
interface Failing {
  readonly ids: Set<string>
  readonly rest: Outage
  readonly failure: unknown
}

/** What failed over one edge since something was delivered. */
export class Epidemic {
  readonly #world: Pick<World, 'clock' | 'random'>
  readonly #kinds: readonly string[]
  readonly #failing = new Map<string, Failing>()
  #aside = 0

  /** `kinds`: all that the edge carries. */
  constructor(world: Pick<World, 'clock' | 'random'>, kinds: readonly string[]) {
    this.#world = world
    this.#kinds = kinds
  }

  /** The consumer answered that it could not use the message. */
  failed({ id, event }: Named, failure: unknown): void {
    const { clock, random } = this.#world
    const { ids = new Set<string>(), rest = new Outage(clock, random) } =
      this.#failing.get(event) ?? {}
    this.#failing.set(event, { ids, rest, failure })
    if (ids.size < MESSAGES_MIN) ids.add(id)
    if (!this.isAmong(event)) return
    // A rest begins anew: what comes from now on may be of another kind.
    if (!rest.isOn()) this.#aside = 0
    rest.extend(failure)
  }

  /** Messages of this kind have had their effect. */
  delivered(event: string): void {
    this.#failing.delete(event)
    this.#aside = 0
  }

  /** So many were set aside. */
  setAside(count: number): void {
    this.#aside += count
  }

  /** True if messages of this kind fail whatever they say. */
  isAmong(event: string): boolean {
    return (this.#failing.get(event)?.ids.size ?? 0) >= MESSAGES_MIN
  }

  /** True while messages of this kind are not worth a try. */
  isResting(event: string): boolean {
    return this.#failing.get(event)?.rest.isOn() ?? false
  }

  /** What the last one of this kind failed with. */
  failureOf(event: string): unknown {
    return this.#failing.get(event)?.failure
  }

  /** The kinds that rest. */
  get resting(): readonly string[] {
    return [...this.#failing.keys()].filter((event) => this.isResting(event))
  }

  /** True while no message is worth a try: then the consumer needs a rest. */
  get isEverywhere(): boolean {
    if (this.#failing.size === 0) return false
    if (this.#aside >= ASIDE_MAX) return this.resting.length > 0
    return this.#kinds.every((event) => this.isResting(event))
  }
}
