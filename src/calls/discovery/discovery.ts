/**
 * Service discovery: refreshes each service's endpoints in the background, so that a call never
 * waits for a lookup.
 *
 * A call needs an address immediately, and a recent result is almost always still correct. Calls
 * therefore use the cached endpoints. The process waits only for the first lookup, at startup.
 *
 * Invariants:
 *   resolve-never-waits: `resolve` never waits, and returns the same array until the endpoints change.
 *   one-lookup-per-name: At most one lookup per name is in flight, and every lookup has a timeout.
 *   stopped-discovery-leaves-no-timer: After `stop`, no lookup starts and no timer remains, including the timeout of a
 *     lookup in flight.
 *
 * `EndpointCache` decides when to refresh. This module performs the I/O.
 */
import { HoldfastError } from '../../core/base/errors/error.ts'
import { EndpointCache } from '../policy/endpoint-cache.ts'
import { withDeadline } from '../../core/base/world/wait.ts'
import type { World } from '../../core/base/world/world.ts'
import { unlessAborted } from '../../core/base/async/unless-aborted.ts'

/** Holds the result of a lookup. */
export interface LookupResult {
  /** The `http://host:port` of each instance. */
  readonly origins: readonly string[]
  /** How long the result is valid, in ms. @defaultValue until the next lookup */
  readonly ttlMs?: number
}

/** Looks up the endpoints of one service. An exception counts as a failed lookup. */
export type Lookup = (signal: AbortSignal) => Promise<LookupResult>

/** The timeout for one lookup, in ms. */
const LOOKUP_MS_MAX = 3_000

interface Target {
  readonly lookup: Lookup
  readonly cache: EndpointCache
  cancelTimer: () => void
}

/** Caches and refreshes the endpoints of a system's services. */
export class ServiceDiscovery {
  readonly #world: Pick<World, 'clock' | 'timers' | 'random'>
  readonly #targets: ReadonlyMap<string, Target>
  readonly #shutdown = new AbortController()

  constructor(
    world: Pick<World, 'clock' | 'timers' | 'random'>,
    lookups: ReadonlyMap<string, Lookup>,
  ) {
    this.#world = world
    const target = (lookup: Lookup): Target => ({
      lookup,
      cache: new EndpointCache(),
      cancelTimer: () => undefined,
    })
    this.#targets = new Map([...lookups].map(([name, lookup]) => [name, target(lookup)]))
  }

  /** Looks up every name once. Resolves when each lookup has succeeded or failed. */
  async start(): Promise<void> {
    await Promise.all([...this.#targets.values()].map(async (target) => this.#refresh(target)))
  }

  /** Returns true if a lookup is configured for this name. */
  has(name: string): boolean {
    return this.#targets.has(name)
  }

  /**
   * Returns the origins of the instances of `name`.
   *
   * @throws HF_CALL_NOT_SENT if no lookup has returned an endpoint yet, or none has for an hour.
   */
  resolve(name: string): readonly string[] {
    const found = this.#targets.get(name)?.cache.addresses(this.#world.clock.monotonicMs())
    if (found !== undefined && found.length > 0) return found
    throw new HoldfastError('HF_CALL_NOT_SENT', {
      detail: `service discovery found no endpoints for '${name}'`,
      fix: 'Check that the service name is registered and that this process can reach the resolver.',
    })
  }

  /**
   * Reports that an instance of `name` was unreachable. This triggers an early lookup, at most once
   * per second.
   */
  reportUnreachable(name: string): void {
    const target = this.#targets.get(name)
    if (target === undefined || this.#shutdown.signal.aborted) return
    target.cache.recordUnreachable()
    this.#schedule(target)
  }

  /** Stops refreshing and aborts the lookups in flight. */
  stop(): void {
    this.#shutdown.abort()
    for (const target of this.#targets.values()) target.cancelTimer()
  }

  #schedule(target: Target): void {
    target.cancelTimer()
    if (this.#shutdown.signal.aborted) return
    const { clock, timers } = this.#world
    const delayMs = Math.max(0, target.cache.dueMs() - clock.monotonicMs())
    target.cancelTimer = timers.after(delayMs, () => {
      const nowMs = clock.monotonicMs()
      if (target.cache.isDue(nowMs)) void this.#refresh(target)
      // A timer can fire a fraction of a millisecond early.
      else if (nowMs < target.cache.dueMs()) this.#schedule(target)
    })
  }

  /** Never rejects, because a resolver outage must not stop the process. */
  async #refresh(target: Target): Promise<void> {
    const { clock, timers, random } = this.#world
    const nextRandom = (): number => random.float()
    const timeoutError = (): Error => new Error(`the lookup timed out after ${LOOKUP_MS_MAX} ms`)
    const timeout = withDeadline(timers, LOOKUP_MS_MAX, timeoutError, this.#shutdown.signal)
    target.cache.beginLookup(clock.monotonicMs())
    try {
      const { origins, ttlMs } = await unlessAborted(timeout.signal, target.lookup(timeout.signal))
      const result = { addresses: origins, ...(ttlMs === undefined ? {} : { ttlMs }) }
      target.cache.recordResult(result, clock.monotonicMs(), nextRandom)
    } catch {
      target.cache.recordFailure(clock.monotonicMs(), nextRandom)
    } finally {
      timeout.release()
      this.#schedule(target)
    }
  }
}
