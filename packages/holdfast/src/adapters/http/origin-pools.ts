/**
 * The ways of a process to the origins that it calls: one for each, kept between calls.
 *
 * Intuition: instances come and go, and behind a directory each of them is an origin of its own. A process
 * that runs for months meets thousands, of which a few are there at a time. So when a new one is met and
 * there is no room, a way that carries nothing is given up: at worst it is opened anew.
 *
 * Invariants:
 *   O1. At most `ORIGINS_MAX` ways are kept.
 *   O2. A way that carries something is not given up: who comes when all do is refused.
 */

/** Origins that are called at one time. Services are declared, so that more is a leak. */
const ORIGINS_MAX = 256

/** What leads to one origin. */
export interface WayToOrigin {
  /** True while nothing is under way. */
  readonly isIdle: boolean
  close(): void | Promise<void>
}

/** The ways of one client. */
export class Origins<Way extends WayToOrigin> {
  readonly #make: (origin: string) => Way | string
  /** The one that was opened longest ago stands first. */
  readonly #ways = new Map<string, Way>()

  /** `make` opens a way, or says why there can be none. */
  constructor(make: (origin: string) => Way | string) {
    this.#make = make
  }

  /** The way to an origin, or why there is none. */
  to(origin: string): Way | string {
    return this.#ways.get(origin) ?? this.#open(origin)
  }

  /** Closes all of them, whatever they carry. */
  async close(): Promise<void> {
    const ways = [...this.#ways.values()]
    this.#ways.clear()
    await Promise.all(ways.map(async (way) => way.close()))
  }

  #open(origin: string): Way | string {
    if (this.#ways.size >= ORIGINS_MAX && !this.#makeRoom())
      return `calls to ${ORIGINS_MAX} other origins are under way, which is the limit`
    const way = this.#make(origin)
    if (typeof way !== 'string') this.#ways.set(origin, way)
    return way
  }

  #makeRoom(): boolean {
    for (const [origin, way] of this.#ways) {
      if (!way.isIdle) continue
      this.#ways.delete(origin)
      // What is idle has nothing to wait for.
      void way.close()
      return true
    }
    return false
  }
}
