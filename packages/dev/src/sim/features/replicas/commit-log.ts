/**
 * The write-ahead log of a simulated primary, as its replicas and the consistency monitor see it.
 *
 * Replicas share the primary's PostgreSQL instance. Each commit is logged with the MVCC snapshot
 * that follows it, and a replica that is behind reads with the snapshot of its replay position. That
 * costs about as much as the statement itself, whereas swapping database snapshots copies 20 MB.
 *
 * Invariants:
 *   positions-increase-within-a-timeline: Positions increase within a timeline. A failover starts a new timeline at the
 *     standby's position, so the positions of lost commits are used again.
 *   retained-snapshots-stay-readable: A commit's snapshot can be read for as long as someone who called `retain` at or
 *     before that commit has not called `release`.
 */
import type { WalState } from 'holdfast/internal'
import type { QueryRunner } from '../../database/execute.ts'
import { MvccSnapshots } from '../../database/mvcc-snapshots.ts'
import type { DatabaseServer } from '../../database/server.ts'
import type { QueryResult } from '../../database/transaction-state.ts'
import type { Scheduler } from '../../kernel/scheduler.ts'
import type { Query } from '../../database/postgres.ts'

/** One entry of the log. */
export interface Commit {
  /** The number of entries before it. */
  readonly position: number
  readonly timeline: number
  readonly atUs: number
  readonly snapshot: string
  /** The handler that made the commit, or `undefined` for the framework's own. */
  readonly operation: string | undefined
  /** The latest earlier commit of a handler. */
  readonly previous: Commit | undefined
  /** The time of the failover that lost it. */
  lostAtUs?: number
}

const CLUSTER = '7000000000000000001'

/** The LSN of the first entry, and the size of each. */
const FIRST_LSN = 0x1_000_000n
const ENTRY_BYTES = 256n

const CURRENT_SNAPSHOT: Query = { text: 'select pg_current_snapshot()::text as seen', params: [] }

/** Returns the latest commit of a handler that is at or before an entry. */
export function latestHandlerCommit(entry: Commit): Commit | undefined {
  return entry.operation === undefined ? entry.previous : entry
}

/** The log of one primary. It grows with the run, whose length is bounded. */
export class CommitLog {
  readonly server: DatabaseServer
  readonly #scheduler: Scheduler
  readonly #run: QueryRunner
  readonly #snapshots: MvccSnapshots
  readonly #entries: Commit[]
  #head: Commit
  #timeline = 1
  #promotedAt: Commit | undefined

  constructor(server: DatabaseServer, scheduler: Scheduler) {
    this.server = server
    this.#scheduler = scheduler
    this.#run = (query) => server.runUnobserved(query)
    this.#snapshots = new MvccSnapshots(this.#run, 'hf_replica_pin')
    const origin = { position: 0, timeline: 1, atUs: 0, operation: undefined, previous: undefined }
    this.#head = { ...origin, snapshot: this.#currentSnapshot() }
    this.#entries = [this.#head]
  }

  get head(): Commit {
    return this.#head
  }

  /**
   * Logs the transaction that has just ended, unless it changed nothing. Call it while no transaction
   * is open.
   */
  append(operation: string | undefined): Commit | undefined {
    this.#snapshots.removeUnusedPin()
    const snapshot = this.#currentSnapshot()
    if (snapshot === this.#head.snapshot) return undefined
    this.#head = {
      position: this.#entries.length,
      timeline: this.#timeline,
      atUs: this.#scheduler.nowUs,
      snapshot,
      operation,
      previous: latestHandlerCommit(this.#head),
    }
    this.#entries.push(this.#head)
    return this.#head
  }

  /** Returns the latest entry that is not later than `atUs`, or `from` if that is later. */
  entryAt(atUs: number, from: Commit): Commit {
    const isReached = (entry: Commit): boolean => entry === from || entry.atUs <= atUs
    return this.#entries.findLast(isReached) ?? from
  }

  /** Returns the first commit of a handler that a reader at `view` does not see. */
  findFirstMissing(view: Commit): Commit | undefined {
    return this.#entries.slice(view.position + 1).find(({ operation }) => operation !== undefined)
  }

  /** Describes the primary, or with `view`, a replica that has replayed that much. */
  walState(incarnation: string, view?: Commit): WalState {
    const promotedAt = view === undefined ? this.#promotedAt : undefined
    return {
      cluster: CLUSTER,
      incarnation: `${incarnation} ${this.#timeline}`,
      isReplica: view !== undefined,
      timeline: this.#timeline,
      lsn: lsnOf(view ?? this.#head),
      isReplaying: false,
      promotedAtLsn: promotedAt && lsnOf(promotedAt),
    }
  }

  /**
   * Keeps the head and all later entries readable (retained-snapshots-stay-readable). Returns false if it must be tried
   * again, because a transaction is in the way. An imported snapshot cannot hide a transaction that is older than the
   * pin and commits later, so there must be none.
   */
  retain(holder: object): boolean {
    if (!this.server.tryMakeIdle()) return false
    this.append(undefined)
    if (!this.#snapshots.isPinned && this.server.hasUncommittedWrites) return false
    this.#snapshots.hold(holder)
    return true
  }

  release(holder: object): void {
    this.#snapshots.release(holder)
  }

  /**
   * Runs `settings` and then `query` in a read-only transaction that sees the data as of `view`. Call
   * it while no transaction is open.
   */
  read(view: Commit, settings: readonly Query[], query: Query): QueryResult {
    const isBehind = view !== this.#head
    if (isBehind) this.#snapshots.exportSnapshot(view.snapshot)
    this.#run({ text: 'begin isolation level repeatable read read only', params: undefined })
    try {
      if (isBehind) this.#snapshots.importSnapshot()
      for (const setting of settings) this.#run(setting)
      return this.#run(query)
    } finally {
      this.#run({ text: 'rollback', params: undefined })
    }
  }

  /**
   * Starts a new timeline after the database has been restored to its state at `fork`
   * (positions-increase-within-a-timeline).
   */
  promote(fork: Commit): void {
    for (const lost of this.#entries.splice(fork.position + 1))
      lost.lostAtUs = this.#scheduler.nowUs
    this.#timeline += 1
    this.#head = fork
    this.#promotedAt = fork
    this.#snapshots.reset()
  }

  #currentSnapshot(): string {
    return String(this.#run(CURRENT_SNAPSHOT).rows[0]?.['seen'])
  }
}

function lsnOf({ position }: Commit): bigint {
  return FIRST_LSN + BigInt(position) * ENTRY_BYTES
}
