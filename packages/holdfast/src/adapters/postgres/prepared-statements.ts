/**
 * Decides which statements one connection prepares, and when it closes them (ADR 0083).
 *
 * PostgreSQL keeps a prepared statement's plan until its tables are analyzed. A plan that was chosen
 * for a small table would then scan a large one, so statements are prepared again every second.
 *
 * Invariants:
 *   P1. No plan is used for longer than `PLAN_MS_MAX`, unless its statement `isPlannedOnce`.
 *   P2. A name is never reused, by any connection or process, because a pooler that was not detected
 *       may hand one process's connection to another.
 *   P3. After a migration has made a statement stale, no connection of the pool uses a prepared
 *       statement for `PAUSE_MS`. The retry of the transaction therefore cannot fail in the same way.
 */
import { nodeClock, nodeRandom, randomHex } from '../../base/world/index.ts'
import type { Statement } from '../../db/index.ts'
import type { ServerStatement } from './batch.ts'

const PLAN_MS_MAX = 1_000
const PAUSE_MS = 1_000

/** The limits per connection, which bound the server's memory. Other statements are not prepared. */
const STATEMENTS_MAX = 100
const TEXT_CHARS_MAX = 10_000

/** Matches the statements that have a plan. Others, such as FETCH, can have new columns each time. */
const HAS_PLAN = /^(?:[\s(]|--.*\n|\/\*[^*]*\*\/)*(?:select|insert|update|delete|merge|with)\b/i

/** Shared by the connections of a pool (P3). */
export interface PreparingPause {
  untilMs: number
}

/** Returns a new unnamed statement. */
export function unnamedStatement(): ServerStatement {
  return { name: '', isParsed: false, fields: [] }
}

/** The prepared statements of one direct connection, by their text. */
export class PreparedStatements {
  readonly #pause: PreparingPause
  readonly #prefix = `hf_${randomHex(nodeRandom, 12)}_`
  readonly #lasting = new Map<string, ServerStatement>()
  readonly #expiring = new Map<string, ServerStatement>()
  #count = 0
  #closed: string[] = []
  #expiresAtMs = 0
  #seenPauseUntilMs = 0
  #isPaused = false

  constructor(pause: PreparingPause) {
    this.#pause = pause
  }

  /** Call it before each round trip. Returns the names of the statements that it must close. */
  expire(): readonly string[] {
    const nowMs = nodeClock.monotonicMs()
    const { untilMs } = this.#pause
    const isStale = untilMs !== this.#seenPauseUntilMs
    this.#seenPauseUntilMs = untilMs
    this.#isPaused = nowMs < untilMs
    if (isStale) this.#closeAll(this.#lasting)
    if (isStale || nowMs >= this.#expiresAtMs) {
      this.#closeAll(this.#expiring)
      this.#expiresAtMs = nowMs + PLAN_MS_MAX
    }
    return this.#closed.splice(0)
  }

  /** Returns the statement to execute. If it is not parsed yet, the caller must parse or `forget` it. */
  get({ text, isPlannedOnce = false }: Statement): ServerStatement {
    const statements = isPlannedOnce ? this.#lasting : this.#expiring
    const known = statements.get(text)
    if (known !== undefined) return known
    const hasRoom = statements.size < STATEMENTS_MAX && text.length <= TEXT_CHARS_MAX
    if (this.#isPaused || !hasRoom || !(isPlannedOnce || HAS_PLAN.test(text)))
      return unnamedStatement()
    this.#count += 1
    const added = { ...unnamedStatement(), name: this.#prefix + this.#count }
    statements.set(text, added)
    return added
  }

  /** Closes a statement that the server may not have parsed. */
  forget(text: string): void {
    for (const statements of [this.#lasting, this.#expiring]) {
      const known = statements.get(text)
      if (known !== undefined) this.#closed.push(known.name)
      statements.delete(text)
    }
  }

  /** Reports that a prepared statement no longer fits its tables (P3). */
  pause(): void {
    this.#pause.untilMs = nodeClock.monotonicMs() + PAUSE_MS
  }

  #closeAll(statements: Map<string, ServerStatement>): void {
    for (const { name } of statements.values()) this.#closed.push(name)
    statements.clear()
  }
}
