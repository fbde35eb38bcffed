/**
 * A streaming replica of a database: its replay position and its outages.
 *
 * Invariants:
 *   healthy-replica-is-current: Without an outage, the replica has replayed every commit.
 *   replica-never-moves-backward: Its position never moves backward, except that it is rebuilt after a failover.
 *   one-replica-outage-at-once: It has at most one outage at a time, and catches up when that ends.
 */
import type { WalState } from 'holdfast/internal'
import type { Scheduler } from '../../kernel/scheduler.ts'
import type { Commit, CommitLog } from './commit-log.ts'

/**
 * A way in which a replica falls behind. With `lag` it applies commits after a delay, with `pause` it
 * receives but does not apply them, with `disconnect` it does not receive them, and with `crash` it
 * accepts no connections.
 */
export type Outage =
  | { readonly kind: 'lag'; readonly forMs: number; readonly delayMs: number }
  | { readonly kind: 'pause' | 'disconnect' | 'crash'; readonly forMs: number }

/** How often an outage that is waiting for the primary's backend tries to start. */
const POLL_US = 1_000

/** The time to rebuild a replica from the new primary, as `pg_rewind` does. */
const REBUILD_MS = 300

/** One replica. */
export class StreamingReplica {
  /** For example, `profiles-replica-1`. */
  readonly name: string
  readonly log: CommitLog
  readonly #scheduler: Scheduler
  /** The outage in progress, and the position at which it began. */
  #state: { readonly outage: Outage; readonly from: Commit } | undefined
  /** Cancels the pending start or end of an outage. */
  #cancel: (() => void) | undefined
  #restarts = 0

  constructor(name: string, log: CommitLog, scheduler: Scheduler) {
    this.name = name
    this.log = log
    this.#scheduler = scheduler
  }

  /** The latest commit that the replica has replayed. */
  get view(): Commit {
    if (this.#state === undefined) return this.log.head
    const { outage, from } = this.#state
    if (outage.kind !== 'lag') return from
    return this.log.entryAt(this.#scheduler.nowUs - outage.delayMs * 1_000, from)
  }

  get isDown(): boolean {
    return this.#state?.outage.kind === 'crash'
  }

  get hasOutage(): boolean {
    return this.#cancel !== undefined
  }

  /** A connection breaks when this number changes. */
  get restarts(): number {
    return this.#restarts
  }

  get walState(): WalState {
    const state = this.log.walState(`${this.name} ${this.#restarts}`, this.view)
    return this.#state?.outage.kind === 'disconnect' ? { ...state, timeline: undefined } : state
  }

  /** Starts an outage as soon as the primary's backend allows. Call it only without `hasOutage`. */
  start(outage: Outage): void {
    if (outage.kind !== 'crash' && !this.log.retain(this))
      return this.#after(POLL_US, 'falls behind', () => this.start(outage))
    if (outage.kind === 'crash') this.#restarts += 1
    this.#state = { outage, from: this.log.head }
    const delay = outage.kind === 'lag' ? ` of ${outage.delayMs.toFixed(0)} ms` : ''
    const detail = `${outage.kind}${delay} for ${outage.forMs.toFixed(0)} ms`
    this.#scheduler.note(`db:${this.name}`, 'replication', detail)
    this.#after(outage.forMs * 1_000, 'catches up', () => this.#catchUp())
  }

  /** Rebuilds the replica after a failover, because it may have replayed commits that were lost. */
  rebuild(): void {
    this.#cancel?.()
    this.#catchUp()
    this.start({ kind: 'crash', forMs: REBUILD_MS })
  }

  #catchUp(): void {
    this.#state = undefined
    this.#cancel = undefined
    this.log.release(this)
  }

  #after(afterUs: number, label: string, run: () => void): void {
    this.#cancel = this.#scheduler.at({ afterUs, label: `${this.name} ${label}`, run })
  }
}
