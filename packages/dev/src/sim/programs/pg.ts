/**
 * `pg` as a plain service has it: the real one, with a connection to the simulated database of whoever uses it.
 *
 * Whatever a connection string says, the database is the one that the scenario gives to the service, unless
 * its host is a read replica of the scenario's.
 *
 * Limit: a session lasts while it is checked out, so a pool opens one for each `connect` (and says so, by
 * its event `connect`): what SET and session locks leave behind does not reach the next one. Cursors,
 * streams, COPY and LISTEN are refused by name; the server's own timeouts are not kept.
 *
 * @see https://node-postgres.com
 */
import { type Driver, driver, type Types } from '../patch/pg-driver.ts'
import { Connection } from './connection.ts'
import { currentHousehold, type Household, type Parser } from './process-environment.ts'

/** What is made of the texts of a database. A program's own parsers are forgotten when it crashes. */
export const types: Types = {
  ...driver.types,
  setTypeParser(type, ...formatAndParser) {
    // Answers are texts, whatever a program asked for.
    if (formatAndParser[0] === 'binary') return
    householdHere().parsers.set(type, formatAndParser.at(-1) as Parser)
  },
  getTypeParser(type, format) {
    return currentHousehold()?.parsers.get(type) ?? driver.types.getTypeParser(type, format)
  },
}

/** One session. */
export class Client extends driver.Client {
  declare readonly connection: Connection

  constructor(options: string | { readonly types?: Types } = {}) {
    const own = typeof options === 'string' ? { connectionString: options } : options
    const connection = new Connection(householdHere())
    super({ ...own, types: ('types' in own && own.types) || types, connection })
  }

  override query(...given: readonly unknown[]): unknown {
    refuseUnknown(given[0])
    return super.query(...given)
  }
}

/** A bounded set of sessions. */
export class Pool extends driver.Pool {
  constructor(options: object = {}) {
    householdHere()
    super({ Client, ...options, maxUses: 1 })
    this.on('release', (error: unknown, { connection }: Client) => {
      connection.isReturned = !error
    })
  }

  /** What was sent before a client came back is answered first; then whoever has waited longest has its place. */
  override _remove(client: Client, told?: () => void): void {
    const { connection } = client
    const remove = (): void => {
      connection.end()
      // oxlint-disable-next-line no-underscore-dangle -- the name is that of `pg`.
      super._remove(client, told)
      // oxlint-disable-next-line no-underscore-dangle -- as above.
      this._pulseQueue()
    }
    if (connection.isReturned && connection.isBusy) connection.once('quiet', remove)
    else remove()
  }

  override query(...given: readonly unknown[]): unknown {
    const text = refuseUnknown(given[0])
    // Told here, where the line is known: nobody can end it.
    if (OPENS.test(text)) householdHere().actor.failed(new Error(LEFT_OPEN))
    return super.query(...given)
  }
}

const OPENS = /^\s*(?:begin|start\s+transaction)\b[^;]*;?\s*$/i
const LEFT_OPEN = 'a connection is given back with its transaction open'

/** Whatever else programs set here says where the database is. */
export const defaults: object = Object.defineProperty({ ...driver.defaults }, 'parseInt8', {
  set: (isWanted: boolean) => {
    const { INT8 = 0, INT4 = 0 } = types.builtins
    types.setTypeParser(INT8, driver.types.getTypeParser(isWanted ? INT4 : INT8))
  },
})

export { Connection }

/** What the server answers where it refuses, and nothing else is. */
export const DatabaseError: ErrorConstructor = driver.DatabaseError
/** A statement that tells of its rows by events. */
export const Query: Driver['Query'] = driver.Query
/** What a statement gives. */
export const Result: unknown = driver.Result
/** Parsers of one client's own. */
export const TypeOverrides: unknown = driver.TypeOverrides
/** A name as it stands in SQL. */
export const escapeIdentifier: Driver['escapeIdentifier'] = driver.escapeIdentifier
/** A text as it stands in SQL. */
export const escapeLiteral: Driver['escapeLiteral'] = driver.escapeLiteral

function householdHere(): Household {
  const household = currentHousehold()
  if (household !== undefined) return household
  throw new Error('the simulated pg is for plain services of a simulation')
}

/** Gives the text of a statement. */
function refuseUnknown(statement: unknown): string {
  if (typeof statement === 'string') return refuseCommand(statement)
  if (typeof statement !== 'object' || statement === null) return ''
  const isForeign = 'submit' in statement && !(statement instanceof driver.Query)
  if (isForeign || ('rows' in statement && statement.rows)) refuse('a cursor or a stream of pg')
  return 'text' in statement ? refuseCommand(String(statement.text)) : ''
}

function refuseCommand(text: string): string {
  const command = /^\s*(listen|copy)\b/i.exec(text)?.[1]
  return command === undefined ? text : refuse(command.toUpperCase())
}

function refuse(what: string): never {
  const error = new Error(`the simulation does not know ${what}`)
  householdHere().actor.escaped(`used ${what}, which the simulation does not know,`, error.stack)
  throw error
}
