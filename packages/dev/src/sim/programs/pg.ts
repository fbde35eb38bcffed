/**
 * The `pg` module that simulated programs import: the real package, connected to the program's
 * simulated database.
 *
 * The connection string is ignored and the program gets the database that the scenario assigns to
 * it, unless the host names one of the scenario's read replicas.
 *
 * Limitations: a connection lasts only while it is checked out, so a pool opens a new one, and
 * emits `connect`, for every checkout. Settings and session locks therefore do not carry over to
 * the next checkout. Cursors, streams, COPY and LISTEN are rejected with an error that names them.
 * Server-side timeouts are not enforced.
 *
 * @see https://node-postgres.com
 */
import { type Driver, driver, type TypeRegistry } from '../patch/pg-driver.ts'
import { Connection } from './connection.ts'
import {
  currentEnvironment,
  type ProcessEnvironment,
  type TypeParser,
} from './process-environment.ts'

/** The type parser registry. A program's custom parsers are lost when it crashes. */
export const types: TypeRegistry = {
  ...driver.types,
  setTypeParser(type, ...formatAndParser) {
    // Results always use the text format, even if the program requests binary.
    if (formatAndParser[0] === 'binary') return
    requireEnvironment().parsers.set(type, formatAndParser.at(-1) as TypeParser)
  },
  getTypeParser(type, format) {
    return currentEnvironment()?.parsers.get(type) ?? driver.types.getTypeParser(type, format)
  },
}

/** A `pg` client that connects to the simulated database. */
export class Client extends driver.Client {
  declare readonly connection: Connection

  constructor(options: string | { readonly types?: TypeRegistry } = {}) {
    const config = typeof options === 'string' ? { connectionString: options } : options
    const connection = new Connection(requireEnvironment())
    super({ ...config, types: ('types' in config && config.types) || types, connection })
  }

  override query(...args: readonly unknown[]): unknown {
    assertSupportedQuery(args[0])
    return super.query(...args)
  }
}

/** A `pg` pool of simulated connections. */
export class Pool extends driver.Pool {
  constructor(options: object = {}) {
    requireEnvironment()
    super({ Client, ...options, maxUses: 1 })
    this.on('release', (error: unknown, { connection }: Client) => {
      connection.isReturned = !error
    })
  }

  /**
   * Waits for the client's in-flight statements, then removes it and serves the caller that has
   * waited longest.
   */
  override _remove(client: Client, callback?: () => void): void {
    const { connection } = client
    const remove = (): void => {
      connection.end()
      // oxlint-disable-next-line no-underscore-dangle -- `pg` defines this name.
      super._remove(client, callback)
      // oxlint-disable-next-line no-underscore-dangle -- as above.
      this._pulseQueue()
    }
    if (connection.isReturned && connection.isBusy) connection.once('idle', remove)
    else remove()
  }

  override query(...args: readonly unknown[]): unknown {
    const text = assertSupportedQuery(args[0])
    // A transaction started with `pool.query` can never be ended. It is reported here, where the
    // source line is known.
    if (BEGIN_STATEMENT.test(text))
      requireEnvironment().actor.onUncaughtError(new Error(OPEN_TRANSACTION_MESSAGE))
    return super.query(...args)
  }
}

const BEGIN_STATEMENT = /^\s*(?:begin|start\s+transaction)\b[^;]*;?\s*$/i
const OPEN_TRANSACTION_MESSAGE = 'a connection was released with an open transaction'

/**
 * The `pg` defaults. Only `parseInt8` has an effect, since the other settings describe the
 * database's address.
 */
export const defaults: object = Object.defineProperty({ ...driver.defaults }, 'parseInt8', {
  set: (isEnabled: boolean) => {
    const { INT8 = 0, INT4 = 0 } = types.builtins
    types.setTypeParser(INT8, driver.types.getTypeParser(isEnabled ? INT4 : INT8))
  },
})

export { Connection }

/** The class of errors that the database server returns. No other error has this class. */
export const DatabaseError: ErrorConstructor = driver.DatabaseError
/** A query that reports its rows as events. */
export const Query: Driver['Query'] = driver.Query
/** The result of a query. */
export const Result: unknown = driver.Result
/** Type parsers for a single client. */
export const TypeOverrides: unknown = driver.TypeOverrides
/** Quotes an identifier for use in SQL. */
export const escapeIdentifier: Driver['escapeIdentifier'] = driver.escapeIdentifier
/** Quotes a string literal for use in SQL. */
export const escapeLiteral: Driver['escapeLiteral'] = driver.escapeLiteral

function requireEnvironment(): ProcessEnvironment {
  const environment = currentEnvironment()
  if (environment !== undefined) return environment
  throw new Error(
    'The simulated pg module can be used only by a program that runs in a simulation.',
  )
}

/** Returns the text of a statement, and throws if the simulator does not support it. */
function assertSupportedQuery(statement: unknown): string {
  if (typeof statement === 'string') return assertSupportedCommand(statement)
  if (typeof statement !== 'object' || statement === null) return ''
  const isCustomSubmittable = 'submit' in statement && !(statement instanceof driver.Query)
  if (isCustomSubmittable || ('rows' in statement && statement.rows))
    throwUnsupported('a pg cursor or stream')
  return 'text' in statement ? assertSupportedCommand(String(statement.text)) : ''
}

function assertSupportedCommand(text: string): string {
  const command = /^\s*(listen|copy)\b/i.exec(text)?.[1]
  return command === undefined ? text : throwUnsupported(command.toUpperCase())
}

function throwUnsupported(feature: string): never {
  const error = new Error(`The simulator does not support ${feature}.`)
  requireEnvironment().actor.onUnsimulatedIo(
    `used ${feature}, which the simulator does not support,`,
    error.stack,
  )
  throw error
}
