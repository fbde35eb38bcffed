/**
 * Simulates failover to a standby, which loses the commits that it has not received.
 *
 * A database snapshot stands for a standby that has replayed everything up to that moment. The
 * primary continues to commit, and acknowledges those commits only if the standby is asynchronous
 * (`replication.ts`). At failover, the snapshot is restored.
 *
 * Invariants:
 *   only-latest-commits-are-lost: Only the latest commits are lost: those made within the replication lag.
 *   failover-breaks-every-connection: Every connection breaks, and its in-flight statements have no effect.
 *   one-failover-at-a-time: A database has at most one failover in progress, and the run does not finish until it
 *     completes.
 */
import { type Duration, durationMs, HoldfastError } from 'holdfast/internal'
import type { Scheduler } from '../kernel/scheduler.ts'
import type { DatabaseServer } from './server.ts'

/** The duration of a promotion, in microseconds. Clients wait for a connection during this time. */
const PROMOTION_US = 200_000

/** How often a standby checks whether the primary is between transactions, in microseconds. */
const POLL_US = 200

/** The default for the longest outage of a synchronous standby. It exceeds the default deadline. */
const OUTAGE_MS_MAX = 8_000

/** The parts of the simulation that standbys use. */
export interface StandbyContext {
  readonly servers: ReadonlyMap<string, DatabaseServer>
  readonly scheduler: Scheduler
  /** Called after a database has been restored to its standby's state. */
  readonly onPromote: (name: string) => void
}

/**
 * Creates the standbys that a scenario declares, and those of databases with quorum durability.
 *
 * @throws HF_CONFIG_INVALID if a standby names an unknown database.
 */
export function createStandbys(
  declared: Readonly<Record<string, Duration>>,
  context: StandbyContext,
): readonly Standby[] {
  const synchronous = [...context.servers.values()]
    .filter(({ name, replication }) => replication.isSynchronous && !Object.hasOwn(declared, name))
    .map((server) => new Standby(server, OUTAGE_MS_MAX, context))
  const standbys = Object.entries(declared).map(([name, lag]) => {
    const server = context.servers.get(name)
    if (server !== undefined) return new Standby(server, durationMs(lag), context)
    const known = [...context.servers.keys()].join(', ')
    throw new HoldfastError('HF_CONFIG_INVALID', {
      detail: `standby: unknown database '${name}'. Valid databases: ${known}`,
    })
  })
  return [...standbys, ...synchronous]
}

/** The standby of one database. */
export class Standby {
  readonly name: string
  /** The maximum replication lag. */
  readonly lagMsMax: number
  readonly #server: DatabaseServer
  readonly #context: StandbyContext
  #isFailingOver = false

  constructor(server: DatabaseServer, lagMsMax: number, context: StandbyContext) {
    this.name = server.name
    this.lagMsMax = lagMsMax
    this.#server = server
    this.#context = context
  }

  /** True from when the standby starts to lag until it has become the primary. */
  get isFailingOver(): boolean {
    return this.#isFailingOver
  }

  /**
   * Stops replication now and promotes the standby after `lagMs`. If `mayReconnect` is true, a
   * synchronous standby catches up instead, and the primary stays.
   */
  failOver(lagMs: number, { mayReconnect }: { readonly mayReconnect: boolean }): void {
    if (this.#isFailingOver) return
    this.#isFailingOver = true
    const { replication } = this.#server
    if (!mayReconnect || !replication.isSynchronous) return this.#startLag(lagMs)
    replication.disconnectStandby()
    this.#at(lagMs * 1_000, 'the standby reconnects', () => {
      replication.reconnectStandby()
      this.#isFailingOver = false
    })
  }

  #startLag(lagMs: number): void {
    const run = async (): Promise<void> => {
      if (!this.#server.isIdle) return this.#startLag(lagMs)
      const { commits } = this.#server
      this.#server.replication.disconnectStandby()
      const restore = await this.#server.takeSnapshot()
      const promote = async (): Promise<void> => this.#promote(restore, commits)
      this.#at(lagMs * 1_000, 'promote the standby', promote)
    }
    this.#at(POLL_US, 'the standby falls behind', run)
  }

  async #promote(restore: () => Promise<void>, replicatedCommits: number): Promise<void> {
    const lost = this.#server.commits - replicatedCommits
    this.#context.scheduler.note(
      `db:${this.name}`,
      'failover',
      `the last ${lost} commits were lost`,
    )
    this.#server.disconnectAll()
    this.#server.replication.promoteStandby()
    await restore()
    this.#context.onPromote(this.name)
    this.#at(PROMOTION_US, 'the standby is the primary', () => {
      this.#server.acceptConnections()
      this.#isFailingOver = false
    })
  }

  #at(afterUs: number, label: string, run: () => void | Promise<void>): void {
    this.#context.scheduler.at({ afterUs, label: `${label} ${this.name}`, run })
  }
}
