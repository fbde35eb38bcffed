/** Kysely. It queues the statements of a transaction, but its COMMIT and ROLLBACK bypass that queue. */
import { processState } from '../../../base/world/process-state.ts'
import { notOpenError } from '../commit-guard.ts'
import { assertMayConnect, type Callback, kindIf, type Library } from '../library.ts'
import { expectMembers, hasMethods, intercept, member, method, replaceMethod } from '../members.ts'
import type { StatementGate } from '../statement-gate.ts'
import { PROBE, TransactionWatch } from '../transaction-watch.ts'

const NAME = 'Kysely'

interface Result {
  readonly rows: unknown
  readonly numAffectedRows?: unknown
}

const CONNECTION = {
  executeQuery:
    method<(query: { readonly sql: string; readonly parameters: unknown }) => Promise<Result>>(),
}

/** The methods that return another executor with the same connections. */
const DERIVING = ['withPlugin', 'withPlugins', 'withPluginAtFront', 'withoutPlugins'] as const

const EXECUTOR = {
  adapter: {},
  provideConnection: method<<T>(use?: (connection: unknown) => Promise<T>) => Promise<T>>(),
  executeQuery: method<() => unknown>(),
  stream: method<() => unknown>(),
  withPlugin: method<(plugin: unknown) => unknown>(),
  withPlugins: method<(plugins: unknown) => unknown>(),
  withPluginAtFront: method<(plugin: unknown) => unknown>(),
  withoutPlugins: method<(none: unknown) => unknown>(),
}

/** A transaction has the same members. */
const CLIENT = {
  getExecutor: method<() => unknown>(),
  transaction: method<() => { execute(work: Callback): Promise<unknown> }>(),
}

/** What is known about a pooled connection. */
interface Observed {
  readonly watch: TransactionWatch
  /** That of the transaction that holds the connection, until its COMMIT or ROLLBACK has finished. */
  gate: StatementGate | undefined
}

const { guarded, observed } = processState('kysely', () => ({
  guarded: new WeakSet<object>(),
  observed: new WeakMap<object, Observed>(),
}))

const executorOf = (value: unknown): typeof EXECUTOR =>
  expectMembers(NAME, expectMembers(NAME, value, CLIENT).getExecutor(), EXECUTOR)

/** Holdfast's statements join the queue of the transaction, and bypass the plugins. */
export const kysely: Library = {
  name: NAME,
  kindOf: (value) =>
    kindIf(
      hasMethods(value, 'executeQuery', 'withoutPlugins'),
      member(value, 'isTransaction') === true,
    ),
  sender(tx) {
    const executor = executorOf(tx)
    let isBound: (() => boolean) | undefined
    const bind = (connection: unknown): boolean => (isBound ??= observe(connection).watch.bind())()
    provide(executor, async (connection) => bind(connection)).catch(() => undefined)
    return ({ text }, params) =>
      provide(executor, async (connection) => {
        const { watch } = observe(connection)
        if (bind(connection) && watch.isOpen === undefined)
          await watch.noteProbe(execute(connection, PROBE, []))
        if (!bind(connection) || watch.isOpen !== true) throw notOpenError(NAME)
        const { rows, numAffectedRows } = await execute(connection, text, params)
        return { rows, count: numAffectedRows }
      })
  },
  sharedBy: (tx) => executorOf(tx).adapter,
  guard(client) {
    const executor = executorOf(client)
    if (!guarded.has(executor)) checkEachUse(executor, () => assertMayConnect(NAME))
    guarded.add(executor)
  },
  transact: (client, work) => expectMembers(NAME, client, CLIENT).transaction().execute(work),
  async gate(tx, gate) {
    await provide(executorOf(tx), async (connection) => void (observe(connection).gate = gate))
    // Older versions let a transaction that has ended use its former connection.
    checkEachUse(executorOf(tx), () => gate.assertOpen())
    return { tx }
  },
}

/** Calls `use` at the head of the transaction's queue. */
async function provide<T>(
  executor: typeof EXECUTOR,
  use: (connection: unknown) => Promise<T>,
): Promise<T> {
  try {
    return await executor.provideConnection(use)
  } catch (error) {
    const hasEnded = String(member(error, 'message')).startsWith('Transaction is already')
    throw hasEnded ? notOpenError(NAME, error) : error
  }
}

function execute(
  connection: unknown,
  sql: string,
  parameters: readonly unknown[],
): Promise<Result> {
  const query = { kind: 'RawNode', sqlFragments: [sql], parameters: [] }
  const compiled = { sql, parameters, query, queryId: { queryId: 'holdfast' } }
  return expectMembers(NAME, connection, CONNECTION).executeQuery(compiled)
}

function observe(value: unknown): Observed {
  const connection = expectMembers(NAME, value, CONNECTION)
  const found = observed.get(connection)
  if (found) return found
  const state: Observed = { watch: new TransactionWatch(), gate: undefined }
  observed.set(connection, state)
  replaceMethod(connection, 'executeQuery', async (executeQuery, ...args) => {
    const [{ sql, parameters }] = args
    const { gate } = state
    gate?.pass(sql, parameters)
    state.watch.noteStatement(sql)
    if (gate?.hasEnded !== true) return executeQuery(...args)
    // The statements that wait in the queue are refused meanwhile.
    return executeQuery(...args).finally(() => (state.gate = undefined))
  })
  return state
}

/** Makes an executor run `check` before each statement, and also those that are derived from it later. */
function checkEachUse(executor: typeof EXECUTOR, check: () => void): typeof EXECUTOR {
  for (const name of ['provideConnection', 'executeQuery', 'stream'] as const)
    intercept<typeof name, () => unknown>(executor, name, check)
  for (const name of DERIVING)
    replaceMethod(executor, name, (derive, plugins) =>
      checkEachUse(expectMembers(NAME, derive(plugins), EXECUTOR), check),
    )
  return executor
}
