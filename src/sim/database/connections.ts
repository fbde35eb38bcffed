/**
 * The connections that one process has to a simulated server.
 */
import { HoldfastError } from '#errors'
import { sleep } from '#world'
import { never } from '../actor.ts'
import type { Incarnation } from '../process/process.ts'
import type { DatabaseServer } from './server.ts'
import type { TextConnections } from './session.ts'

/** Between two looks whether the connections of somebody who stops are free, in ms. */
const CLOSING_MS = 10

/** A server's connections, for one process. What is open is a failure where they are lent on, as by `pg`. */
export function connectionsOf(
  server: DatabaseServer,
  client: Incarnation,
  { areLentOn }: { readonly areLentOn: boolean },
): TextConnections {
  let isClosed = false
  return {
    exclusive: false,
    acquire: async (waitMsMax) => {
      if (client.isDead) return never()
      if (isClosed) throw unreachable(server.name, 'its connections were closed')
      return server.acquire(client, waitMsMax, areLentOn)
    },
    close: async () => {
      isClosed = true
      // As on PostgreSQL: what is still in use, such as a late rollback, is waited for.
      // oxlint-disable-next-line no-await-in-loop -- one look after another.
      while (server.heldBy(client) > 0) await sleep(client.world.timers, CLOSING_MS)
    },
  }
}

/** Why a process has no connection to the server with this name. */
export function unreachable(name: string, why: string): HoldfastError {
  return new HoldfastError('HF_DB_UNREACHABLE', { detail: `database of '${name}': ${why}` })
}
