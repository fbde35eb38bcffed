/** Drizzle. It has no pool or connection of its own, so it is whatever its driver is: `pg`, postgres.js or PGlite. */
import { type Callback, type Library, watchNested } from '../library.ts'
import { expectMembers, member, method } from '../members.ts'
import { checkOut, pg } from './pg.ts'
import { pglite } from './pglite.ts'
import { postgresJs } from './postgres-js.ts'

const NAME = 'Drizzle'

/** A transaction has the same members, with a session of its own. */
const CLIENT = {
  dialect: {},
  session: {
    /** The driver's pool or transaction. */
    client: {},
    transaction: method<(work: Callback) => Promise<unknown>>(),
  },
  transaction: method<(work: Callback) => Promise<unknown>>(),
}

const driverOf = (value: unknown): unknown => member(value, 'session', 'client')

function driverLibraryOf(value: unknown): Library {
  const driver = driverOf(value)
  return [postgresJs, pglite].find((each) => each.kindOf(driver) !== undefined) ?? pg
}

/** Delegates to the library of the driver. */
export const drizzle: Library = {
  name: NAME,
  kindOf: (value) => driverLibraryOf(value).kindOf(driverOf(value)),
  sender: (tx) => driverLibraryOf(tx).sender(driverOf(tx)),
  sharedBy: (tx) => expectMembers(NAME, tx, CLIENT).dialect,
  guard: (client) => driverLibraryOf(client).guard(driverOf(client)),
  async transact(value, work) {
    const client = expectMembers(NAME, value, CLIENT)
    if (driverLibraryOf(client) !== pg) return client.transaction(work)
    // Drizzle neither handles the errors of a connection whose BEGIN fails nor releases it, so it is given one.
    const connection = await checkOut(client.session.client)
    const session: typeof client.session = Object.create(client.session)
    session.client = connection
    try {
      return await session.transaction(work)
    } finally {
      connection.release()
    }
  },
  async gate(tx, gate) {
    const own = expectMembers(NAME, tx, CLIENT)
    const { session } = own
    const gated = await driverLibraryOf(tx).gate(session.client, gate)
    session.client = Object(gated.tx)
    return { ...gated, tx, hasOpenNested: watchNested(own, 'transaction') }
  },
}
