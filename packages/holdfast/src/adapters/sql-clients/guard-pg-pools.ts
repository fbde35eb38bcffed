/**
 * Patches `pg.Pool` so that no pool in this process can be used inside a Holdfast transaction.
 *
 * A developer who uses a separate pool in a handler is probably unaware of the rule, and so has not
 * wrapped the pool with `guardClient` either. Every pool obtains its connections through `connect`,
 * so one patch covers all of them.
 *
 * Invariant: a pool hands out no connection inside a Holdfast transaction. Elsewhere, its behavior
 * is unchanged.
 *
 * The patch does not detect connections that were checked out earlier, other drivers, or a second
 * copy of `pg` in the process.
 */
import pg from 'pg'
import { assertOutsideTransaction } from '../../db/index.ts'

let isGuarded = false

/**
 * Makes every `pg.Pool` throw HF_DB_OUTSIDE_TRANSACTION (effect none) when it is used inside a
 * Holdfast transaction.
 */
export function guardPgPools(): void {
  if (isGuarded) return
  isGuarded = true
  const originalConnect: unknown = Reflect.get(pg.Pool.prototype, 'connect')
  Object.assign(pg.Pool.prototype, {
    connect(this: pg.Pool, ...args: unknown[]): unknown {
      assertOutsideTransaction('a `pg` pool')
      return typeof originalConnect === 'function'
        ? Reflect.apply(originalConnect, this, args)
        : undefined
    },
  })
}
