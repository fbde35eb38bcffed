/**
 * The replication state of a simulated server: its timeline, and the commits that wait for a
 * synchronous standby. PGlite has neither, so the statements that ask about them are rewritten.
 *
 * Invariants:
 *   missing-standby-withholds-response: While a synchronous standby is disconnected, a commit takes effect locally, but
 *     its response is withheld. As in PostgreSQL, this does not apply if the transaction wrote no WAL or turned
 *     `synchronous_commit` off.
 *   unconfirmed-commit-is-visible: Such a commit is visible to other sessions at once. PostgreSQL allows that after a
 *     canceled wait or a restart, so this is the worst case.
 *   promotion-starts-a-timeline: Each promotion starts a new timeline.
 */
import {
  CONFIRM_QUORUM,
  INSPECT_QUORUM,
  REQUIRE_QUORUM,
  STANDBY_WAIT_MS_MAX,
} from 'holdfast/internal'
import { randomFor } from '../kernel/prng.ts'
import type { Scheduler } from '../kernel/scheduler.ts'
import { classifyStatement, hasTag } from './classify-statement.ts'
import type { Session } from './session.ts'
import type { Query } from './postgres.ts'

/** The fraction of waits that an operator or a driver cancels. The client then sees a failure. */
const CANCEL_PROBABILITY = 0.3

const WAL_FILE = 'pg_walfile_name(pg_current_wal_lsn())'
const TURNS_SYNC_OFF = /\bsynchronous_commit\W+(?:to\W+)?(?:off|local)\b/i

/** The two ways in which the wait of a commit ends. */
export interface Reply {
  readonly send: () => void
  readonly fail: () => void
}

/** The replication state of one server. */
export class Replication {
  readonly isSynchronous: boolean
  readonly #name: string
  readonly #seed: number
  readonly #scheduler: Scheduler
  #timeline = 1
  #isStandbyConnected = true
  #waits = 0
  #waiting: { readonly sinceUs: number; readonly reply: Reply }[] = []
  readonly #transactions = new WeakMap<Session, { hasWal: boolean; isAsync: boolean }>()
  /** The sessions whose latest commit the standby does not have. */
  readonly #unreplicated = new WeakSet<Session>()

  constructor(options: {
    readonly name: string
    readonly seed: number
    readonly scheduler: Scheduler
    readonly isSynchronous?: boolean
  }) {
    this.#name = options.name
    this.#seed = options.seed
    this.#scheduler = options.scheduler
    this.isSynchronous = options.isSynchronous ?? false
  }

  /** Returns the query to run in place of one that depends on the replication state. */
  rewrite(query: Query): Query {
    if (!this.isSynchronous && this.#timeline === 1) return query
    const text = this.#rewriteText(query.text)
    return text === query.text ? query : { ...query, text }
  }

  /** Records an executed statement. `rowCount` is `undefined` if it failed. */
  onStatement(session: Session, text: string, rowCount: number | undefined): void {
    if (!this.isSynchronous) return
    const state = this.#transactions.get(session) ?? { hasWal: false, isAsync: false }
    const { writes, rollsBack } = classifyStatement(text)
    // The row count of a statement that starts with WITH says nothing about its writes.
    const hasChangedRows = writes && (rowCount !== 0 || /^\s*with\b/i.test(text))
    state.hasWal ||= text === REQUIRE_QUORUM || (hasChangedRows && !hasTag(text, 'unlogged'))
    state.isAsync = text !== REQUIRE_QUORUM && (state.isAsync || TURNS_SYNC_OFF.test(text))
    if (session.transaction.state !== 'none') return void this.#transactions.set(session, state)
    this.#transactions.delete(session)
    const waits = rowCount !== undefined && !rollsBack && state.hasWal && !state.isAsync
    if (waits && !this.#isStandbyConnected) this.#unreplicated.add(session)
  }

  /**
   * Sends a response, unless it reports a commit that the standby does not have (missing-standby-withholds-response).
   */
  respond(session: Session, reply: Reply): void {
    if (!this.#unreplicated.delete(session) || this.#isStandbyConnected) return reply.send()
    const random = randomFor(this.#seed, `cancel standby wait ${this.#name}`, this.#waits++)
    const isCanceled = random < CANCEL_PROBABILITY
    const detail = `committed locally but not replicated${isCanceled ? '; the wait is canceled' : ''}`
    this.#scheduler.note(`db:${this.#name}`, 'replication', detail)
    if (isCanceled) reply.fail()
    else this.#waiting.push({ sinceUs: this.#scheduler.nowUs, reply })
  }

  disconnectStandby(): void {
    this.#isStandbyConnected = false
  }

  /** The standby catches up, so the waiting commits succeed. */
  reconnectStandby(): void {
    this.#isStandbyConnected = true
    for (const { reply } of this.#waiting.splice(0)) reply.send()
  }

  /** The standby becomes the primary, so the waiting commits are lost. */
  promoteStandby(): void {
    this.#timeline += 1
    this.#isStandbyConnected = true
    for (const { reply } of this.#waiting.splice(0)) reply.fail()
  }

  #rewriteText(text: string): string {
    if (text === REQUIRE_QUORUM) return 'set local synchronous_commit = on'
    if (text === CONFIRM_QUORUM) return 'select 1'
    if (text === INSPECT_QUORUM) {
      const beforeUs = this.#scheduler.nowUs - STANDBY_WAIT_MS_MAX * 1_000
      const overdue = this.#waiting.filter(({ sinceUs }) => sinceUs < beforeUs)
      return `select true as "isConfigured", ${overdue.length} as waiting`
    }
    if (this.#timeline === 1) return text
    const timeline = this.#timeline.toString(16).toUpperCase().padStart(8, '0')
    return text.replaceAll(WAL_FILE, `overlay(${WAL_FILE} placing '${timeline}' from 1)`)
  }
}
