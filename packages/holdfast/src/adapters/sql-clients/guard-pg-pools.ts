/**
 * Keeps every pool of `pg` in this process out of Holdfast's transactions, without being told of it.
 *
 * Intuition: whoever reaches for the pool beside his handler does not know the rule, and so he has not wrapped
 * his pool either (`guard-client.ts`). All of them take their connections by one function.
 *
 * Invariant: a pool gives no connection inside a transaction of Holdfast; elsewhere it is as it was.
 *
 * Not seen: a connection that was taken before, other drivers, and a second copy of `pg` in the process.
 */
import pg from 'pg'
import { assertOutsideTransaction } from '../../db/index.ts'

let isGuarded = false

/** From now on, HF_DB_OUTSIDE_TRANSACTION (effect none) is thrown where a pool is used there. */
export function guardPools(): void {
  if (isGuarded) return
  isGuarded = true
  const taking: unknown = Reflect.get(pg.Pool.prototype, 'connect')
  Object.assign(pg.Pool.prototype, {
    connect(this: pg.Pool, ...asked: unknown[]): unknown {
      assertOutsideTransaction('a pool of `pg`')
      return typeof taking === 'function' ? Reflect.apply(taking, this, asked) : undefined
    },
  })
}
