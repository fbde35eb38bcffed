/**
 * Checks that the tokens of a database's committed fenced transactions never decrease, and that no
 * two holders share a token (`fencing.ts`).
 *
 * It watches the statements as the server executes them, so it sees the true commit order and does
 * not rely on what the fence decides.
 */
import { LEADER_LEASE_PREFIX } from 'holdfast/internal'
import { checkFencing, type FencingEntry } from './fencing.ts'
import { classifyStatement, hasTag } from './classify-statement.ts'
import type { QueryResult } from './transaction-state.ts'
import type { MonitorViolation } from '../kernel/monitor.ts'
import type { Query } from './postgres.ts'

/** Watches the leaders of one database. */
export class FencingMonitor {
  readonly #database: string
  readonly #onViolation: (violation: MonitorViolation) => void
  /** The fence of each session's open transaction. */
  readonly #open = new WeakMap<object, FencingEntry>()
  #history: FencingEntry[] = []

  constructor(database: string, onViolation: (violation: MonitorViolation) => void) {
    this.#database = database
    this.#onViolation = onViolation
  }

  /** Examines an executed statement. `result` is `undefined` if it failed. */
  onStatement(
    session: object,
    { text, params = [] }: Query,
    result: QueryResult | undefined,
  ): void {
    const { commits, rollsBack } = classifyStatement(text)
    if (result === undefined || rollsBack) {
      this.#open.delete(session)
    } else if (hasTag(text, 'fence')) {
      const [name, token, holder] = params
      this.#open.set(session, toEntry('accepted', { name, token, holder }))
    } else if (commits) {
      const fenced = this.#open.get(session)
      this.#open.delete(session)
      if (fenced !== undefined) this.#record(fenced)
    } else if (hasTag(text, 'acquire-leases')) {
      for (const { name, token } of result.rows) {
        if (String(name).startsWith(LEADER_LEASE_PREFIX))
          this.#record(toEntry('granted', { name, token, holder: params[1] }))
      }
    }
  }

  /** Forgets the history, because a failover has undone part of it. */
  reset(): void {
    this.#history = []
  }

  #record(entry: FencingEntry): void {
    // Renewals and further rounds of one term add nothing, so the history stays short.
    const last = this.#history.findLast(({ resource }) => resource === entry.resource)
    if (last?.token === entry.token && last.holder === entry.holder) return
    this.#history.push(entry)
    const [finding] = checkFencing(this.#history)
    if (finding === undefined) return
    this.reset()
    this.#onViolation({
      edge: `${this.#database}>db`,
      check: 'the fencing tokens of committed writes never decrease',
      detail: finding.message,
    })
  }
}

function toEntry(
  what: FencingEntry['what'],
  { name, token, holder }: Readonly<Record<string, unknown>>,
): FencingEntry {
  return { what, resource: String(name), token: BigInt(String(token)), holder: String(holder) }
}
