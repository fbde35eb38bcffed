/** The interface through which the shared suites use an application's own SQL client. */

// oxlint-disable-next-line typescript/no-explicit-any -- Each library has its own type, which `types.test.ts` checks.
type Untyped = any

/** Creates the tables. They have no keys, so a write that is repeated shows as a second row. */
export const ORDERS =
  'create table orders (id text, cents int, batch_id text); create table batches (id text)'

/** Inserts an order, and perhaps further ones whose IDs begin with its own. Without `tx`, it uses the root object. */
export type Way = (tx: Untyped, id: string) => PromiseLike<unknown>

/** A client that is connected to a database with the tables of `ORDERS`. */
export interface OpenClient {
  /** The library's root object. */
  readonly db: object
  /** The library's usual way. */
  readonly insert: Way
  /** Each way in which the library can issue a statement, by name. */
  readonly ways: Readonly<Record<string, Way>>
  /** Runs SQL without parameters with the library's own API. */
  run(tx: Untyped, text: string): PromiseLike<unknown>
  /** Opens a transaction as the application does, without Holdfast. */
  begin(work: (tx: unknown) => Promise<void>): PromiseLike<unknown>
  /** Runs `work` in the library's nested transaction. Missing if it has none. */
  nest?(tx: Untyped, work: (nested: unknown) => Promise<void>): PromiseLike<unknown>
  /** Calls the library's method that commits. Missing if it has none. */
  commit?(tx: Untyped): PromiseLike<unknown>
  /** True if the library never returns a connection to its pool after a COMMIT that has failed, even without Holdfast. */
  readonly leaksAfterFailedCommit?: boolean
  close(): Promise<unknown>
}

/** Returns the ways in which a callback can try to commit. */
export function commitsOf(own: OpenClient): readonly ((tx: unknown) => PromiseLike<unknown>)[] {
  const raw = (tx: unknown) => own.run(tx, '/* now */ commit')
  return own.commit === undefined ? [raw] : [raw, own.commit.bind(own)]
}

/** Runs `work` in a savepoint, in the way of the library. */
export async function nest(
  own: OpenClient,
  tx: unknown,
  work: (nested: unknown) => Promise<void>,
): Promise<unknown> {
  if (own.nest !== undefined) return own.nest(tx, work)
  await own.run(tx, 'savepoint nested')
  await work(tx).catch(() => own.run(tx, 'rollback to savepoint nested'))
  return own.run(tx, 'release savepoint nested')
}

/** A library, configured to rename columns and parse values in its own way wherever it can. */
export interface OwnClient {
  readonly name: string
  open(url: string, options?: { readonly poolSize?: number }): Promise<OpenClient>
}
