/**
 * Transactions that have written and are off the engine. PostgreSQL itself keeps them (PREPARE TRANSACTION): it
 * shows nobody what they wrote, and whoever needs one of their locks has to wait.
 *
 * Invariants:
 *   K1. What is kept is undone, to be done again when it is put back, or it is committed.
 *   K2. What sessions leave behind that end meanwhile is undone as soon as no transaction is open.
 */
import type { Run } from './execute.ts'
import type { Turn } from './transaction-state.ts'

/**
 * How many may be kept: of the 16 places (`max_prepared_transactions`) one is for the pin of `snapshots.ts`, four
 * are for the locks of `session-state.ts`, and one is for whoever has the engine.
 */
const KEPT_MAX = 10

/** What is kept on one engine. */
export class Kept {
  readonly #run: Run
  readonly #turns = new Set<Turn>()
  /** Names of what was kept for sessions that have ended. */
  #left: string[] = []
  #names = 0

  constructor(run: Run) {
    this.#run = run
  }

  get isEmpty(): boolean {
    return this.#turns.size + this.#left.length === 0
  }

  get isFull(): boolean {
    return this.#turns.size + this.#left.length >= KEPT_MAX
  }

  /** True if a session has left anything behind. */
  get hasLeft(): boolean {
    return this.#left.length > 0
  }

  /** Those whose COMMIT is under way, in the order in which it began. */
  get committing(): readonly Turn[] {
    return [...this.#turns].filter((turn) => turn.isCommitting)
  }

  /** True if nobody but these has locks. */
  hasOnly(others: ReadonlySet<Turn>): boolean {
    return this.#left.length === 0 && [...this.#turns].every((turn) => others.has(turn))
  }

  /** Keeps the open transaction. PostgreSQL may refuse to, which undoes it. @throws what it says then */
  take(turn: Turn): void {
    const name = `hf_${++this.#names}`
    this.#script(`prepare transaction '${name}'`)
    turn.keptAs = name
    this.#turns.add(turn)
  }

  /** Undoes what is kept of this session's transaction, if anything is. */
  undo(turn: Turn): void {
    if (this.#turns.delete(turn)) this.#script(`rollback prepared '${turn.keptAs}'`)
  }

  /** Commits it, if that was not done yet, and whoever did not wait for it: nobody gets in between. */
  commit(turn: Turn): void {
    this.#commitOne(turn)
    this.#commitThoseBehind()
  }

  /** The session has ended, and leaves this and what has these names. */
  leave(turn: Turn, names: readonly string[]): void {
    if (this.#turns.delete(turn)) this.#left.push(turn.keptAs)
    this.#left.push(...names)
  }

  /** The database is another one: all that is kept there is nobody's. */
  forget(): void {
    const { rows } = this.#run({ text: 'select gid from pg_prepared_xacts', params: [] })
    this.#left = rows.map(({ gid }) => String(gid))
    this.#turns.clear()
  }

  /** Undoes what was left behind. True if there was any. To be called when no transaction is open. */
  clearUp(): boolean {
    const { hasLeft } = this
    if (hasLeft) this.#commitThoseBehind()
    for (const name of this.#left) this.#script(`rollback prepared '${name}'`)
    this.#left = []
    return hasLeft
  }

  /** In their order, with all who came before them. */
  #commitThoseBehind(): void {
    const { committing } = this
    const last = committing.findLastIndex(({ isBehind }) => isBehind)
    for (const turn of committing.slice(0, last + 1)) this.#commitOne(turn)
  }

  #commitOne(turn: Turn): void {
    if (this.#turns.delete(turn)) this.#script(`commit prepared '${turn.keptAs}'`)
  }

  #script(text: string): void {
    this.#run({ text, params: undefined })
  }
}
