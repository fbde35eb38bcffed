/**
 * Decides which statements one connection prepares, and when it closes them (ADR 0083).
 *
 * PostgreSQL keeps a prepared statement's plan until its tables are analyzed. A plan that was chosen
 * for a small table would then scan a large one, so statements are prepared again regularly.
 * The server then plans six executions, which is why a statement that runs less often is kept longer.
 *
 * Invariants:
 *   plan-age-is-bounded: Unless a statement `isPlannedOnce`, its plan is used for at most `PLAN_MS_MAX`, and after
 *     `PLAN_MS_MIN` only until it has had `EXECUTIONS_MAX` executions or a pause of that length.
 *   statement-names-are-never-reused: A name is never reused, by any connection or process, because a pooler that was
 *     not detected may hand one process's connection to another.
 *   stale-statement-pauses-preparing: After a migration has made a statement stale, no connection of the pool uses a
 *     prepared statement for `PAUSE_MS`. The retry of the transaction therefore cannot fail in the same way.
 *   parameter-types-stay-current: An application's statement does not run with parameter types that a column no longer
 *     has. PostgreSQL keeps those types and converts the values, which can round them or shift a time. It does reject a
 *     statement whose result has changed, so a guard selects all columns of its tables.
 *   pooler-prepares-only-planned-once: Behind a pooler, only Holdfast's statements with `isPlannedOnce` are prepared.
 *     PgBouncer shares a statement among its clients and ignores their requests to close it, so `plan-age-is-bounded`
 *     could not hold.
 *   stale-statement-rechecks-the-pooler: Behind a pooler, a stale statement may mean that the pooler no longer tracks
 *     statements. The pause of `stale-statement-pauses-preparing` is then longer, and the pool replaces its
 *     connections, which repeats `trackingProbe`.
 */
import { nodeClock, nodeRandom } from '../../base/world/node.ts'
import { randomHex } from '../../base/world/random.ts'
import { needsCustomPlan } from '../custom-plan.ts'
import type { Statement } from '../connection.ts'
import type { Command, ServerStatement } from './session.ts'
import { findTableReferences } from './table-references.ts'

const PLAN_MS_MIN = 1_000
const PLAN_MS_MAX = 5_000
const EXECUTIONS_MAX = 100
const SWEEP_MS = 100
const PAUSE_MS = 1_000
const POOLED_PAUSE_MS = 60_000

/** The limits per connection, which bound the server's memory. Other statements are not prepared. */
const STATEMENTS_MAX = 100
const TEXT_CHARS_MAX = 10_000

/** Matches the settings that begin a transaction, and statements with a plan. Others, such as FETCH, can have new columns each time. */
const PREPARABLE =
  /^set local (?:\w+_timeout = \d+|citus\.\w+ = '\w+')$|^(?:[\s(]|--.*\n|\/\*[^*]*\*\/)*(?:select|insert|update|delete|merge|with)\b/i

/** PostgreSQL evaluates these literals when it parses a statement. */
const READS_CLOCK = /'\s*(?:now|today|tomorrow|yesterday)\b/i

const GUARDS_MAX = 1_000

/** Shared by the connections of a pool (stale-statement-pauses-preparing). */
export interface PreparingPause {
  untilMs: number
}

/** The guard of each text. It is empty if none is needed, and `null` if the server has rejected it. */
const guards = new Map<string, string | null>()

function findGuard({ text, params = [], isApplication = false }: Statement): string | null {
  if (!isApplication || params.length === 0) return ''
  const known = guards.get(text)
  if (known !== undefined) return known
  if (guards.size >= GUARDS_MAX) guards.clear()
  const tables = findTableReferences(text).map((name, index) => `${name} as t${index}`)
  const guard = tables.length === 0 ? '' : `select * from ${tables.join(', ')}`
  guards.set(text, guard)
  return guard
}

interface Prepared {
  readonly statement: ServerStatement
  readonly preparedAtMs: number
  usedAtMs: number
  executions: number
}

/** Returns a statement that the server has not parsed. By default, it is the unnamed statement. */
export function newStatement(name = '', guardText = ''): ServerStatement {
  const guard = guardText === '' ? undefined : { name: `${name}_guard`, text: guardText }
  return { name, isParsed: false, fields: [], emptyRow: {}, guard }
}

/**
 * Returns a command that selects a row if the pooler prepares a client's statements on each server connection.
 * PgBouncer then gives them names of its own, so the command looks for its own name, and for such a replacement.
 */
export function trackingProbe(): Command {
  const name = `hf_${randomHex(nodeRandom, 12)}`
  const text = `
    select 1
    from pg_prepared_statements
    where statement = current_query()
    having bool_and(name <> $1) and bool_or(starts_with(name, 'PGBOUNCER_'))`
  return { text, params: [name], statement: { ...newStatement(name), isSingleUse: true } }
}

/** The prepared statements of one connection, by their text. */
export class PreparedStatements {
  readonly #pause: PreparingPause
  readonly #isPooled: boolean
  readonly #initialPauseUntilMs: number
  readonly #prefix = `hf_${randomHex(nodeRandom, 12)}_`
  readonly #lasting = new Map<string, Prepared>()
  readonly #expiring = new Map<string, Prepared>()
  #count = 0
  readonly #closed: string[] = []
  #nowMs = 0
  #sweepAtMs = 0
  #seenPauseUntilMs = 0

  constructor(pause: PreparingPause, { isPooled = false }: { isPooled?: boolean } = {}) {
    this.#pause = pause
    this.#isPooled = isPooled
    this.#initialPauseUntilMs = pause.untilMs
  }

  /** True if the connection prepares nothing more, and should be replaced (stale-statement-rechecks-the-pooler). */
  get isRetired(): boolean {
    return this.#isPooled && this.#pause.untilMs !== this.#initialPauseUntilMs
  }

  /** Call it before each round trip. Returns the names of the statements that it must close. */
  expire(): readonly string[] {
    const nowMs = (this.#nowMs = nodeClock.monotonicMs())
    if (this.#seenPauseUntilMs !== this.#pause.untilMs) {
      this.#seenPauseUntilMs = this.#pause.untilMs
      for (const text of [...this.#lasting.keys(), ...this.#expiring.keys()]) this.forget(text)
    }
    if (nowMs >= this.#sweepAtMs) {
      this.#sweepAtMs = nowMs + SWEEP_MS
      for (const [text, each] of this.#expiring) if (isExpired(each, nowMs)) this.forget(text)
    }
    return this.#closed.splice(0)
  }

  /** Returns the statement to execute. If it is not parsed yet, the caller must parse or `forget` it. */
  get(statement: Statement): ServerStatement {
    const { text, isPlannedOnce = false, isApplication = false } = statement
    if (this.#isPooled && (!isPlannedOnce || isApplication || this.isRetired)) return newStatement()
    const statements = isPlannedOnce ? this.#lasting : this.#expiring
    const known = statements.get(text)
    if (known !== undefined) {
      known.usedAtMs = this.#nowMs
      known.executions += 1
      return known.statement
    }
    // Holdfast's own statements are a fixed set, and the longest ones gain the most from a kept plan.
    const isTooLong = !isPlannedOnce && text.length > TEXT_CHARS_MAX
    const hasRoom = statements.size < STATEMENTS_MAX && !isTooLong
    if (this.#nowMs < this.#pause.untilMs || !hasRoom || !(isPlannedOnce || PREPARABLE.test(text)))
      return newStatement()
    const guard = findGuard(statement)
    if (guard === null || (!isPlannedOnce && (READS_CLOCK.test(text) || needsCustomPlan(text))))
      return newStatement()
    this.#count += 1
    const added = { ...newStatement(this.#prefix + this.#count, guard), isPooled: this.#isPooled }
    const nowMs = this.#nowMs
    statements.set(text, { statement: added, preparedAtMs: nowMs, usedAtMs: nowMs, executions: 1 })
    return added
  }

  /** Closes a statement that the server may not have parsed. */
  forget(text: string): void {
    for (const statements of [this.#lasting, this.#expiring]) {
      const known = statements.get(text)?.statement
      if (known !== undefined) this.#closed.push(known.name)
      if (known?.guard !== undefined) this.#closed.push(known.guard.name)
      statements.delete(text)
    }
  }

  /** Stops preparing a statement, because its guard names something that is not a table. */
  reject(text: string): void {
    guards.set(text, null)
  }

  /** Reports that a prepared statement no longer fits its tables (stale-statement-pauses-preparing). */
  pause(): void {
    this.#pause.untilMs = nodeClock.monotonicMs() + (this.#isPooled ? POOLED_PAUSE_MS : PAUSE_MS)
  }
}

function isExpired({ preparedAtMs, usedAtMs, executions }: Prepared, nowMs: number): boolean {
  const lifeMs = executions < EXECUTIONS_MAX ? PLAN_MS_MAX : PLAN_MS_MIN
  return nowMs - preparedAtMs >= lifeMs || nowMs - usedAtMs >= PLAN_MS_MIN
}
