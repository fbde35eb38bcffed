/**
 * Asynchronous replication: a standby that lags behind, and takes over without what it had not heard of.
 *
 * Intuition: a picture of the database is a standby that has replayed everything up to now and nothing more.
 * The primary goes on and acknowledges commits; when it dies, the picture is all that is left.
 *
 * Invariants:
 *   A1. What is lost is the last commits, all of them acknowledged within the lag; nothing before them is.
 *   A2. Every session breaks, and what it had under way takes no effect.
 *   A3. At most one failover of a database is under way, and until it is over nothing is finished.
 */
import { type Duration, durationMs, HoldfastError } from 'holdfast/internal'
import type { Schedule } from '../time/scheduler.ts'
import type { DatabaseServer } from './server.ts'

/** How long a promotion takes, in µs: the clients wait for a connection meanwhile. */
const PROMOTION_US = 200_000

/** How long a standby waits for the primary to be between two transactions, in µs. */
const MOMENT_US = 200

/** What standbys need of their world. */
export interface Site {
  readonly servers: ReadonlyMap<string, DatabaseServer>
  readonly schedule: Schedule
  /** Hears that a database went back in time. */
  readonly promoted: (name: string) => void
}

/** The standbys that a scenario declares. @throws HF_CONFIG_INVALID if there is no such database */
export function standbysOf(
  declared: Readonly<Record<string, Duration>>,
  site: Site,
): readonly Standby[] {
  return Object.entries(declared).map(([name, lag]) => {
    const server = site.servers.get(name)
    if (server !== undefined) return new Standby(server, durationMs(lag), site)
    const known = [...site.servers.keys()].join(', ')
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: `standby names '${name}', and no database is called so; there are ${known}`,
    })
  })
}

/** The standby of one database. */
export class Standby {
  readonly name: string
  /** How far it is behind at most, in ms. */
  readonly lagMsMax: number
  readonly #server: DatabaseServer
  readonly #site: Site
  #isUnderWay = false

  constructor(server: DatabaseServer, lagMsMax: number, site: Site) {
    this.name = server.name
    this.lagMsMax = lagMsMax
    this.#server = server
    this.#site = site
  }

  /** True from the moment at which it falls behind until it is the primary. */
  get isUnderWay(): boolean {
    return this.#isUnderWay
  }

  /** Falls behind from now on, and takes over after `lagMs`. */
  failOver(lagMs: number): void {
    if (this.#isUnderWay) return
    this.#isUnderWay = true
    this.#fallBehind(lagMs)
  }

  #fallBehind(lagMs: number): void {
    const run = async (): Promise<void> => {
      if (!this.#server.isAtRest) return this.#fallBehind(lagMs)
      const { commits } = this.#server
      const goBack = await this.#server.remembered()
      const promote = async (): Promise<void> => this.#promote(goBack, commits)
      this.#at(lagMs * 1_000, 'promote the standby', promote)
    }
    this.#at(MOMENT_US, 'the standby falls behind', run)
  }

  async #promote(goBack: () => Promise<void>, commitsThen: number): Promise<void> {
    const lost = this.#server.commits - commitsThen
    this.#site.schedule.note(`db:${this.name}`, 'failover', `the last ${lost} commits are lost`)
    this.#server.breakAll()
    await goBack()
    this.#site.promoted(this.name)
    this.#at(PROMOTION_US, 'the standby is the primary', () => {
      this.#server.takeConnections()
      this.#isUnderWay = false
    })
  }

  #at(afterUs: number, what: string, run: () => void | Promise<void>): void {
    this.#site.schedule.at({ afterUs, label: `${what} ${this.name}`, run })
  }
}
