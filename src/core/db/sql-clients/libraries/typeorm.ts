/** TypeORM. A client is a `DataSource`, and a transaction is an `EntityManager` or its `QueryRunner`. */
import { notOpenError } from '../commit-guard.ts'
import { type Callback, guardMethod, kindIf, type Library } from '../library.ts'
import { expectMembers, hasMethods, intercept, member, method, optional } from '../members.ts'
import { closeIfHeld } from '../pg-driver.ts'
import { gateConnection, pgSender } from './pg.ts'

const NAME = 'TypeORM'

const DATA_SOURCE = { transaction: method<(work: Callback) => Promise<unknown>>() }

/** Both a `DataSource` and a `QueryRunner` have it. */
const WITH_DRIVER = { driver: { obtainMasterConnection: method<() => unknown>() } }

/** A client of `pg`. `_queryable` is false once it has lost its connection. */
interface Connection {
  readonly _queryable: boolean
}

const RUNNER = {
  ...WITH_DRIVER,
  connect: method<() => Promise<Connection>>(),
  release: method<() => unknown>(),
  commitTransaction: method<() => unknown>(),
  rollbackTransaction: method<() => unknown>(),
  /** Set once the runner has connected. */
  databaseConnection: optional<Connection>(),
  isReleased: false,
  isTransactionActive: false,
  /** It is above 1 in a nested transaction. */
  transactionDepth: 0,
}

const runnerOf = (value: unknown): unknown => member(value, 'queryRunner') ?? value

/** Holdfast's statements go to the `pg` connection of the `QueryRunner`. */
export const typeorm: Library = {
  name: NAME,
  kindOf(value) {
    if (hasMethods(runnerOf(value), 'startTransaction', 'connect')) return 'transaction'
    return kindIf(hasMethods(value, 'getRepository', 'transaction'), false)
  },
  sender(tx) {
    const runner = expectMembers(NAME, runnerOf(tx), RUNNER)
    let send = runner.databaseConnection && pgSender(NAME, runner.databaseConnection)
    return async (statement, params) => {
      if (!runner.isTransactionActive) throw notOpenError(NAME)
      const connection = await runner.connect()
      // TypeORM also releases a connection that is lost, which the driver then reports.
      if (runner.isReleased && connection._queryable) throw notOpenError(NAME)
      return (send ??= pgSender(NAME, connection))(statement, params)
    }
  },
  sharedBy: (tx) => expectMembers(NAME, runnerOf(tx), WITH_DRIVER).driver,
  guard(value) {
    // The manager of a `DataSource` has that as its `connection`.
    const owner = member(runnerOf(value), 'driver') ? runnerOf(value) : member(value, 'connection')
    guardMethod(NAME, expectMembers(NAME, owner, WITH_DRIVER).driver, 'obtainMasterConnection')
  },
  guardsFromTransaction: true,
  transact: (client, work) => expectMembers(NAME, client, DATA_SOURCE).transaction(work),
  async gate(tx, gate) {
    const runner = expectMembers(NAME, runnerOf(tx), RUNNER)
    const connection = await runner.connect()
    // A subscriber may write after a COMMIT that has succeeded, while the runner still has its connection.
    let isCommitting = false
    intercept(runner, 'commitTransaction', () => (isCommitting = true))
    intercept(runner, 'rollbackTransaction', () => (isCommitting = false))
    const isHeld = (): boolean =>
      !runner.isReleased && (runner.isTransactionActive || !isCommitting)
    gateConnection(NAME, connection, gate, isHeld)
    // TypeORM ends only the innermost transaction, and would return the others to the pool with the connection.
    intercept(runner, 'release', () => isHeld() && closeIfHeld(connection))
    return { tx, hasOpenNested: () => runner.transactionDepth > 1 }
  },
}
