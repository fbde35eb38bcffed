/**
 * Patches `pg.Pool` so that no pool in this process is used unnoticed inside a Holdfast transaction.
 *
 * A developer who uses a separate pool in a handler is probably unaware of the rule, and so has not
 * wrapped the pool with `guardClient` either. Every pool obtains its connections through `connect`,
 * so one patch covers all of them.
 *
 * Invariant: after `guardPgPools`, a pool hands out no connection inside a Holdfast transaction.
 * Elsewhere, its behavior is unchanged.
 *
 * The patch does not detect connections that were checked out earlier, other drivers, or a second
 * copy of `pg` in the process.
 */
import pg from 'pg'
import { assertOutsideTransaction, currentTransaction } from '../../core/db/transaction-context.ts'

let isPatched = false
let isGuarded = false
let hasWarned = false

/**
 * Makes every `pg.Pool` throw HF_DB_OUTSIDE_TRANSACTION (effect none) when it is used inside a
 * Holdfast transaction.
 */
export function guardPgPools(): void {
  isGuarded = true
  watchPgPools()
}

/**
 * Emits one process warning when a `pg.Pool` is first used inside a Holdfast transaction. It does not throw, because
 * the statement may be a read, or go to another database.
 */
export function watchPgPools(): void {
  if (isPatched) return
  isPatched = true
  const originalConnect: unknown = Reflect.get(pg.Pool.prototype, 'connect')
  Object.assign(pg.Pool.prototype, {
    connect(this: pg.Pool, ...args: unknown[]): unknown {
      if (isGuarded) assertOutsideTransaction('a `pg` pool')
      if (!hasWarned && currentTransaction() !== undefined) warn()
      return typeof originalConnect === 'function'
        ? Reflect.apply(originalConnect, this, args)
        : undefined
    },
  })
}

/** Returns to the behavior of a new process. Test files that share a process would otherwise depend on their order. */
export function resetPgPoolGuard(): void {
  isGuarded = false
  hasWarned = false
}

function warn(): void {
  hasWarned = true
  process.emitWarning(
    'A `pg` pool was used inside a Holdfast transaction, so its writes commit separately, and again with each retry. ' +
      'Pass your ORM or pool as the option `db` of the job, workflow or schedule, and write through `tx`.',
    { code: 'HF_DB_OUTSIDE_TRANSACTION' },
  )
}
