/**
 * The upkeep of Holdfast's own tables: what is too old to matter is forgotten, a little at a time, and what
 * nobody carries any more is carried again, or, if it has no subscriber, stated.
 *
 * Invariants:
 *   P1. No error ends it; the next round finds what this one left.
 *   P2. One statement at a time, each on a bounded part of a table, so that nobody waits for it.
 *   P3. A round goes on where the last one ended, and over no place twice.
 */
import { HoldfastError } from '../../errors/index.ts'
import type { EventEdge } from '../../model/index.ts'
import { forgetQuotas } from '../../db/index.ts'
import { randomInteger, sleep } from '../../world/index.ts'
import type { Site } from '../../context/index.ts'
import { forget, stretches } from '../envelope/retention.ts'
import { strandedIn } from '../dead-letters/orphaned.ts'

/** Between two rounds, in ms: 10 to 20 minutes, so that many processes do not clean up in step. */
const ROUND_MS_MIN = 600_000

/** Stretches of the inbox in one round, 1 GB: it must not become the main load of the database. */
const STRETCHES_MAX = 1_000

/** Who is told what was found. */
export interface UpkeepOptions {
  readonly fail: (error: unknown) => void
  /** The service has parked events of this edge, which leads to it. It may be carried already. */
  readonly carry: (edge: EventEdge) => void
}

/** The upkeep of one service's database. */
export class Upkeep {
  readonly #site: Site
  readonly #fail: (error: unknown) => void
  readonly #carry: (edge: EventEdge) => void
  readonly #end = new AbortController()
  #running: Promise<void> = Promise.resolve()
  /** The stretch that was gone over last. */
  #stretch: number | undefined

  constructor(site: Site, { fail, carry }: UpkeepOptions) {
    this.#site = site
    this.#fail = fail
    this.#carry = carry
  }

  /** Begins. Once. */
  start(): void {
    this.#running = this.#run()
  }

  /** Ends after the statement that runs. */
  async stop(): Promise<void> {
    this.#end.abort()
    await this.#running
  }

  async #run(): Promise<void> {
    const { timers, random } = this.#site.world
    while (!this.#end.signal.aborted) {
      // oxlint-disable-next-line no-await-in-loop -- rounds follow one another.
      await sleep(timers, ROUND_MS_MIN * (1 + random.float()), this.#end.signal).catch(() => {})
      if (this.#end.signal.aborted) return
      // oxlint-disable-next-line no-await-in-loop -- rounds follow one another.
      await this.#findLeft().catch(this.#fail)
      // oxlint-disable-next-line no-await-in-loop -- rounds follow one another.
      await this.#round().catch(this.#fail)
    }
  }

  /** Finds what no emission put here, or none does any more. */
  async #findLeft(): Promise<void> {
    const { database, service, system } = this.#site
    const isParked = ({ source, target }: EventEdge): boolean =>
      target === service.name && source !== target
    const parked = system.eventEdges.filter(isParked)
    const eventEdges = system.eventEdges.filter((each) => !isParked(each))
    for (const { edge, events, oldestMs } of await strandedIn(database, { eventEdges })) {
      const own = parked.find(({ name }) => name === edge)
      if (own !== undefined) {
        this.#carry(own)
        continue
      }
      const what = `${events} events, the oldest for ${Math.round(oldestMs / 1_000)} s`
      const detail = `${what}; \`holdfast dead list\` shows the way out`
      this.#fail(new HoldfastError('HF_EVENT_STRANDED', { edge, detail }))
    }
  }

  async #round(): Promise<void> {
    const { database, service, world } = this.#site
    if (service.quota?.isShared === true) await forgetQuotas(database)
    const all = await stretches(database)
    for (let count = 0; count < Math.min(all, STRETCHES_MAX); count += 1) {
      if (this.#end.signal.aborted) return
      // Anywhere at first: of a large inbox, processes that live for a day would else never see the end.
      this.#stretch = ((this.#stretch ?? randomInteger(world.random, all)) + 1) % all
      // oxlint-disable-next-line no-await-in-loop -- one statement at a time (P2).
      await forget(database, service.contract, this.#stretch)
    }
  }
}
