/**
 * The port to a PostgreSQL that lives in this process's memory and answers at once.
 *
 * Invariants an implementation keeps:
 *   G1. Values are those of `pg`, and a rejected statement carries its SQLSTATE in `code`.
 *   G2. Time comes from the global `Date`, `performance` and timers, taken at the moment of use, so that
 *       the simulation's clock is the database's; randomness only from `seed`.
 *   G3. After `restore` the database behaves, to the bit, as it did after `keep`.
 *   G4. A statement that has to wait for a lock first sets a timer of `LOCK_WAIT_MS`. Nobody could give the
 *       lock back, for there is one session: whoever hears of the timer calls `cancel`.
 */
import type { Rows, RowShape } from 'holdfast/internal'

/** The timer of a statement that begins to wait for a lock, in ms. No other is as short. */
export const LOCK_WAIT_MS = 1

/** One column of an answer. */
export interface Column {
  readonly name: string
  /** The object id of its type. */
  readonly type: number
}

/** Rows as the server writes them, for whoever makes values of them by himself. */
export interface Texts extends Rows<readonly (string | null)[]> {
  /** Absent where a statement has no rows to describe. */
  readonly columns?: readonly Column[]
  /** What the server says it did, such as `INSERT 0 1`; absent if it was not asked yet. */
  readonly tag?: string
}

/** How rows are wanted. With `texts` the answer is `Texts`. */
export type Shape = RowShape | 'texts'

/** One database with one session. */
export interface Postgres {
  /** Runs one parameterised statement. @throws an error with the SQLSTATE in `code` */
  query(text: string, params: readonly unknown[], shape?: Shape): Rows<Record<string, unknown>>
  /** Runs several statements without parameters, and says what each gave. */
  script(text: string): readonly Texts[]
  /** True between BEGIN and the end of the transaction, failed or not. */
  readonly isInTransaction: boolean
  /** Ends the statement that runs, with 57014. Called from within it, by its timer. */
  cancel(): void
  /** Where `random()`, `gen_random_uuid()` and the like get their bits from, 32 at a time. */
  seed(bits: () => number): void
  /**
   * Takes a picture of the database at rest, in which these statements are prepared as far as they can
   * be. The result can be restored any number of times.
   */
  keep(statements: readonly string[]): Promise<Kept>
  restore(kept: Kept): Promise<void>
}

/** A picture of a database. Only the database that gave it can restore it. */
export type Kept = { readonly '~kept': true }

/** How to open a database. */
export interface Opening {
  /** False asks for pictures that do not depend on the insides of the engine, but may be slower. */
  readonly isExact: boolean
  /** It is opened in virtual time and with drawn numbers, the same each time: a copy will do. */
  readonly isRepeatable: true
}

/** Opens an empty database. */
export type OpenPostgres = (opening: Opening) => Promise<Postgres>
