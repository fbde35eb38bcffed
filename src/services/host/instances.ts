/**
 * Spreads HTTP deliveries over the instances of a consumer. Any instance can receive a delivery,
 * because all of them share one database.
 */
import { randomInteger } from '../../core/base/world/random.ts'
import type { ServiceContext } from '../context/service-context.ts'

/** An instance that is down has nothing in flight, and would otherwise attract every delivery. */
const AVOID_MS = 5_000

/** An instance that has not responded for this long no longer counts. */
const SEEN_MS = 10_000
const SEEN_MAX = 1_000

/** The instances of a producer's consumers, and the requests that it has in flight to each. */
export class Instances {
  readonly #serviceContext: ServiceContext
  readonly #inFlight = new Map<string, number>()
  readonly #avoidedUntilMs = new Map<string, number>()
  /** For each consumer, when each of its instances last responded. */
  readonly #seenMs = new Map<string, Map<string, number>>()

  constructor(serviceContext: ServiceContext) {
    this.#serviceContext = serviceContext
  }

  /** Returns the number of instances that are discovered, or that have responded behind one address. It is at least 1. */
  count(target: string): number {
    const seen = this.#seenMs.get(target) ?? new Map<string, number>()
    const fromMs = this.#serviceContext.world.clock.monotonicMs() - SEEN_MS
    for (const [id, seenMs] of seen) if (seenMs < fromMs) seen.delete(id)
    try {
      const origins = this.#serviceContext.resolve(target)
      return Math.max(1, seen.size, typeof origins === 'string' ? 1 : origins.length)
    } catch {
      return 1
    }
  }

  /** Records the ID with which an instance has responded. */
  recordResponse(target: string, id: string): void {
    const seen = this.#seenMs.get(target) ?? new Map<string, number>()
    if (seen.size < SEEN_MAX || seen.has(id))
      this.#seenMs.set(target, seen.set(id, this.#serviceContext.world.clock.monotonicMs()))
  }

  /**
   * Returns a random one of the origins with the fewest requests in flight. It prefers those that
   * have not been unreachable recently.
   *
   * @throws HF_CALL_NOT_SENT if the service has no known address.
   */
  pick(target: string): string {
    const all = this.#serviceContext.resolve(target)
    if (typeof all === 'string') return all
    this.#forgetOldFailures()
    const reachable = all.filter((origin) => !this.#avoidedUntilMs.has(origin))
    const origins = reachable.length > 0 ? reachable : all
    const loadOf = (origin: string): number => this.#inFlight.get(origin) ?? 0
    const fewest = Math.min(...origins.map(loadOf))
    const candidates = origins.filter((origin) => loadOf(origin) === fewest)
    return candidates[randomInteger(this.#serviceContext.world.random, candidates.length)] ?? ''
  }

  /** Records that a request could not be sent. */
  markUnreachable(origin: string): void {
    this.#forgetOldFailures()
    this.#avoidedUntilMs.set(origin, this.#serviceContext.world.clock.monotonicMs() + AVOID_MS)
  }

  #forgetOldFailures(): void {
    const nowMs = this.#serviceContext.world.clock.monotonicMs()
    for (const [origin, untilMs] of this.#avoidedUntilMs)
      if (untilMs <= nowMs) this.#avoidedUntilMs.delete(origin)
  }

  /** Records the start or the end of a request. */
  track(origin: string, change: 1 | -1): void {
    const count = (this.#inFlight.get(origin) ?? 0) + change
    if (count === 0) this.#inFlight.delete(origin)
    else this.#inFlight.set(origin, count)
  }
}
