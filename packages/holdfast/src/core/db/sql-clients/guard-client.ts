/**
 * A proxy that prevents an application's own pool or client from being used inside a Holdfast
 * transaction.
 *
 * If a handler uses a separate pool, its writes survive a rollback and its reads miss the handler's
 * uncommitted changes. If the pool's only connection is in use, the handler waits forever.
 *
 * Invariant: no method of `client` runs inside a Holdfast transaction. Elsewhere, its behavior is
 * unchanged.
 */
import { assertOutsideTransaction } from '../transaction-context.ts'

/**
 * Wraps a pool or client so that it throws when it is used inside a handler's transaction. Pass the
 * result to any library that is built on it: `new Kysely({ dialect: new PostgresDialect({ pool:
 * guardClient(pool) }) })`.
 *
 * @throws HF_DB_OUTSIDE_TRANSACTION (effect none) when the wrapper is used inside a Holdfast
 *   transaction.
 */
export function guardClient<Client extends object>(client: Client): Client {
  return new Proxy(client, {
    get(target, name) {
      const member: unknown = Reflect.get(target, name, target)
      if (typeof member !== 'function') return member
      return (...args: unknown[]): unknown => {
        assertOutsideTransaction(`a separate connection (\`${String(name)}\`)`)
        return Reflect.apply(member, target, args)
      }
    },
    // A postgres.js client is itself a function.
    apply(target, self, args) {
      assertOutsideTransaction('a separate connection')
      return typeof target === 'function' ? Reflect.apply(target, self, args) : undefined
    },
  })
}
