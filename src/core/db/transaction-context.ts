/**
 * Tracks whether the current code is running inside a transaction that Holdfast opened.
 *
 * Inside such a transaction, using any other connection is a bug. With PGlite's single connection
 * it deadlocks, and with PostgreSQL it commits changes even if the transaction later rolls back.
 *
 * Invariant:
 *   tasks-are-inside-during-work: Tasks started by `work` count as inside the transaction exactly until `work`
 *     finishes.
 */
import { AsyncLocalStorage } from 'node:async_hooks'
import { HoldfastError } from '../base/errors/error.ts'
import { processState } from '../base/world/process-state.ts'

/** One call of `insideTransaction`. */
export interface TransactionScope {
  isOpen: boolean
  /** See `Connection.address`. */
  readonly address: string | undefined
  /** Set if the application's own SQL client has opened the transaction. */
  client?: {
    /**
     * True while a function of `db` has left its transaction, and that has not committed
     * (client-refuses-other-connections in `open-transaction.ts`).
     */
    readonly isDetached: () => boolean
  }
}

const storage = processState(
  'transaction-scope',
  () => new AsyncLocalStorage<TransactionScope | undefined>(),
)

/** Runs `work` and marks it, and every task that it starts, as inside a transaction. */
export async function insideTransaction<T>(work: () => Promise<T>, address?: string): Promise<T> {
  const scope = { isOpen: true, address }
  try {
    return await storage.run(scope, work)
  } finally {
    scope.isOpen = false
  }
}

/** Runs work that is meant to commit by itself, such as a migration, as if no transaction were open. */
export function outsideTransaction<T>(work: () => T): T {
  return storage.run(undefined, work)
}

/** Returns the enclosing open transaction, or `undefined` if there is none. */
export function currentTransaction(): TransactionScope | undefined {
  const scope = storage.getStore()
  return scope?.isOpen === true ? scope : undefined
}

/** Returns true in the tasks that a transaction has started, if their statements could no longer commit with it. */
export function isDetached(): boolean {
  return storage.getStore()?.client?.isDetached() === true
}

/** Returns a function that runs work as inside the current transaction, or outside of any, from another async context. */
export function captureTransaction(): <T>(work: () => T) => T {
  const scope = storage.getStore()
  return (work) => storage.run(scope, work)
}

/**
 * Throws if it is called inside a transaction. `resource` names what the caller tried to use.
 *
 * @throws HF_DB_OUTSIDE_TRANSACTION (effect none).
 */
export function assertOutsideTransaction(resource: string): void {
  if (storage.getStore()?.isOpen !== true) return
  throw new HoldfastError('HF_DB_OUTSIDE_TRANSACTION', {
    detail: `${resource} was used inside a Holdfast transaction, where only its \`tx\` is allowed`,
  })
}
