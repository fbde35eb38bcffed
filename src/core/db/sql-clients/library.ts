/**
 * What Holdfast needs from a SQL library. `libraries/` has one implementation for each.
 *
 * Objects are recognized by their members, so no library is imported. Holdfast's statements go to the driver's
 * connection where a library exposes it. The library's placeholders, hooks and result mapping then do not apply.
 */
import { HoldfastError } from '../../base/errors/error.ts'
import { processState } from '../../base/world/process-state.ts'
import type { LibrarySchema } from '../schema-choice.ts'
import { currentTransaction, isDetached } from '../transaction-context.ts'
import type { JsonStatement } from './json-rows.ts'
import { intercept, replaceMethod } from './members.ts'
import type { StatementGate } from './statement-gate.ts'

/** What a driver returns. `count` matters only for a statement that returns no rows. */
export interface DriverResult {
  readonly rows: unknown
  readonly count: unknown
}

/** Runs one statement in a transaction of the application. */
export type Send = (statement: JsonStatement, params: readonly unknown[]) => Promise<DriverResult>

/** Replaces the limits of a library that has its own, in milliseconds. */
export interface ClientLimits {
  readonly connectTimeoutMs: number
  /** Holdfast has given up on the transaction by then. */
  readonly timeoutMs: number
}

/** The callback of a transaction. It receives the library's own object. */
export type Callback = (tx: unknown) => Promise<void>

/** A transaction whose statements pass a gate. */
export interface GatedTransaction {
  /** The object for the application. */
  readonly tx: unknown
  /** True while a nested transaction is open, of which a commit would keep a part. */
  readonly hasOpenNested?: () => boolean
}

/** A library. A client is its root object, which has a pool and opens transactions. */
export interface Library {
  readonly name: string
  /** Returns what the value is, or `undefined` if it belongs to another library. */
  kindOf(value: unknown): 'client' | 'transaction' | undefined
  /** Binds to the transaction that is open now (`transaction-watch.ts`). */
  sender(tx: unknown): Send
  /** Returns an object that the transactions of one client share, for which Holdfast's schema is remembered. */
  sharedBy(tx: unknown): object
  /** Returns the schema for which the client is configured, if the search path does not show it. */
  schemaOf?(tx: unknown): LibrarySchema | undefined
  /** Makes the client call `assertMayConnect` before it uses a connection outside a transaction. It can be repeated. */
  guard(client: unknown): void
  /** True if `guard` also accepts a transaction, because that leads to its client. */
  readonly guardsFromTransaction?: true
  /** Commits if `work` resolves, and rolls back if it rejects. */
  transact(client: unknown, work: Callback, limits: ClientLimits): Promise<unknown>
  /** Passes each later statement of the transaction to the gate, also if the application has kept `tx` itself. */
  gate(tx: unknown, gate: StatementGate): GatedTransaction | Promise<GatedTransaction>
}

/** Implements `kindOf`. */
export function kindIf(isKnown: boolean, isTransaction: boolean): ReturnType<Library['kindOf']> {
  if (!isKnown) return undefined
  return isTransaction ? 'transaction' : 'client'
}

/**
 * Implements `client-refuses-other-connections` of `open-transaction.ts`.
 * @throws HF_DB_OUTSIDE_TRANSACTION (effect none)
 */
export function assertMayConnect(library: string): void {
  if (currentTransaction() === undefined && !isDetached()) return
  const example = library === 'Sequelize' ? ', as in `{ transaction: tx }`' : ''
  throw new HoldfastError('HF_DB_OUTSIDE_TRANSACTION', {
    detail: `the ${library} client was used inside a Holdfast transaction, so its writes would commit separately, and again with each retry`,
    fix:
      `Use the \`tx\` that the callback receives${example}, also to open a nested transaction, ` +
      'or move the statement before the transaction.',
  })
}

const guarded = processState('guarded-clients', () => new WeakSet<object>())

/** Implements `guard` for a library that obtains each connection with one method. */
export function guardMethod<K extends string>(
  library: string,
  object: Record<K, () => unknown>,
  name: K,
): void {
  if (guarded.has(object)) return
  guarded.add(object)
  intercept(object, name, () => assertMayConnect(library))
}

/** Implements `hasOpenNested` for a library that opens each nested transaction with one method. */
export function watchNested<K extends string>(
  object: Record<K, (...args: never[]) => PromiseLike<unknown>>,
  name: K,
): () => boolean {
  let open = 0
  const close = (): void => void (open -= 1)
  replaceMethod<K, (...args: never[]) => PromiseLike<unknown>>(
    object,
    name,
    (transact, ...args) => {
      const ended = transact(...args)
      open += 1
      void ended.then(close, close)
      return ended
    },
  )
  return () => open > 0
}
