/** Knex. A transaction is an instance whose client always returns the same connection. */
import { notOpenError } from '../commit-guard.ts'
import { type Callback, guardMethod, kindIf, type Library, watchNested } from '../library.ts'
import { expectMembers, hasMethods, member, method } from '../members.ts'
import { gateConnection, pgSender } from './pg.ts'

const NAME = 'Knex'

const CLIENT = {
  transaction: method<(work: Callback) => Promise<unknown>>(),
  client: {
    /** That of a transaction always returns the same connection. */
    acquireConnection: method<() => Promise<unknown>>(),
    config: {},
    /** That of a transaction opens a nested one. */
    transaction: method<() => PromiseLike<unknown>>(),
  },
}

const TRANSACTION = { ...CLIENT, isCompleted: method<() => unknown>() }

/** Holdfast's statements go to the `pg` connection of the transaction. */
export const knex: Library = {
  name: NAME,
  kindOf: (value) =>
    kindIf(
      hasMethods(value, 'raw') && hasMethods(member(value, 'client'), 'acquireConnection'),
      member(value, 'isTransaction') === true,
    ),
  sender(tx) {
    const trx = expectMembers(NAME, tx, TRANSACTION)
    return async (statement, params) => {
      const connection = await trx.client.acquireConnection()
      if (trx.isCompleted()) throw notOpenError(NAME)
      return pgSender(NAME, connection)(statement, params)
    }
  },
  sharedBy: (tx) => expectMembers(NAME, tx, TRANSACTION).client.config,
  guard: (client) =>
    guardMethod(NAME, expectMembers(NAME, client, CLIENT).client, 'acquireConnection'),
  transact: async (client, work) => expectMembers(NAME, client, CLIENT).transaction(work),
  async gate(tx, gate) {
    const trx = expectMembers(NAME, tx, TRANSACTION)
    const connection = await trx.client.acquireConnection()
    gateConnection(NAME, connection, gate, () => !trx.isCompleted())
    return { tx, hasOpenNested: watchNested(trx.client, 'transaction') }
  },
}
