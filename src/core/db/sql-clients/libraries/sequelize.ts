/** Sequelize 6. */
import { notOpenError } from '../commit-guard.ts'
import { type Callback, guardMethod, kindIf, type Library } from '../library.ts'
import { expectMembers, hasMethods, intercept, member, method, optional } from '../members.ts'
import { gateConnection, pgSender } from './pg.ts'

const NAME = 'Sequelize'

const CLIENT = {
  transaction: method<(work: Callback) => Promise<unknown>>(),
  connectionManager: { getConnection: method<() => unknown>() },
}

const TRANSACTION = {
  sequelize: CLIENT,
  connection: {},
  /** 'commit' or 'rollback' once it has ended. */
  finished: optional<string>(),
  /** The transaction in which this one is nested. */
  parent: optional<unknown>(),
  /** Each nested transaction adds itself to this array. */
  savepoints: { push: method<(nested: Nested) => void>() },
  /** Begins the transaction. It receives false unless that has a callback. */
  prepareEnvironment: method<Nested['prepareEnvironment']>(),
  rollback: method<() => unknown>(),
  /** Runs after a COMMIT or a ROLLBACK that has failed. */
  forceCleanup: method<() => unknown>(),
  /** Removes the transaction from CLS. */
  _clearCls: method<() => void>(),
  _afterCommitHooks: {},
}

interface Nested {
  readonly finished: string | undefined
  readonly prepareEnvironment: (hasCallback?: boolean) => unknown
  readonly savepoints: { push: (nested: Nested) => void }
}

/** Holdfast's statements go to the `pg` connection of the transaction. */
export const sequelize: Library = {
  name: NAME,
  kindOf(value) {
    if (hasMethods(value, 'afterCommit', 'rollback')) return 'transaction'
    return kindIf(hasMethods(value, 'getQueryInterface', 'transaction'), false)
  },
  sender(tx) {
    const send = pgSender(NAME, expectMembers(NAME, tx, TRANSACTION).connection)
    return async (statement, params) => {
      if (isFinished(tx)) throw notOpenError(NAME)
      return send(statement, params)
    }
  },
  sharedBy: (tx) => expectMembers(NAME, tx, TRANSACTION).sequelize,
  guard(value) {
    const client = expectMembers(NAME, member(value, 'sequelize') ?? value, CLIENT)
    guardMethod(NAME, client.connectionManager, 'getConnection')
  },
  guardsFromTransaction: true,
  transact: (client, work) => expectMembers(NAME, client, CLIENT).transaction(work),
  gate(value, gate) {
    const tx = expectMembers(NAME, value, TRANSACTION)
    gateConnection(NAME, tx.connection, gate, () => !isFinished(tx))
    const nested: Nested[] = []
    shareFinish(tx, nested)
    // Sequelize would remove a failed transaction from CLS, so that the statements of tasks that are still running
    // would autocommit. It would also run `afterCommit` after a COMMIT that has failed.
    for (const name of ['rollback', 'forceCleanup'] as const)
      intercept(tx, name, () => Object.assign(tx, { _clearCls() {}, _afterCommitHooks: [] }))
    return { tx, hasOpenNested: () => nested.some((each) => each.finished === undefined) }
  },
}

/** Returns true if a transaction, or one that encloses it, has ended. */
function isFinished(tx: unknown): boolean {
  const { finished, parent } = expectMembers(NAME, tx, TRANSACTION)
  return finished !== undefined || (Boolean(parent) && isFinished(parent))
}

/** Makes the nested transactions end with their parent, and adds those with callbacks to `all`. Sequelize then refuses their statements. */
function shareFinish(parent: Nested, all: Nested[]): void {
  intercept(parent.savepoints, 'push', (nested) => {
    let own: unknown
    Object.defineProperty(nested, 'finished', {
      get: () => own ?? parent.finished,
      set(value: unknown) {
        own = value
      },
    })
    // One without a callback need never be ended, and `findOrCreate` does not end its own.
    intercept(
      nested,
      'prepareEnvironment',
      (hasCallback) => hasCallback === false || all.push(nested),
    )
    shareFinish(nested, all)
  })
}
