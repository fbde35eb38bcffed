/**
 * One worker in virtual time, whose traffic to the database is counted. Unlike the test kit, it replays a function only
 * when production does.
 */
import type { Workflow } from 'holdfast'
import { contract, service, sql } from 'holdfast/services'
import { z } from 'zod'
import type { Connection } from '../../../src/core/db/connection.ts'
import { openDatabase } from '../../../src/core/db/create-database.ts'
import type { HostOptions } from '../../../src/services/host/host-options.ts'
import { startHost } from '../../conformance/work-queue/rig.ts'
import { VirtualTime } from '../../conformance/work-queue/virtual-time.ts'
import { pglite } from '../../support/databases.ts'
import { holdfast } from '../../support/holdfast.ts'

/** The options of the workflow `task`, whose input is its ID. */
export const task = { name: 'task', input: z.string(), id: (id: string) => id } as const

/** Opens a database. `start` adds a worker of the service `studio`. */
export async function openVirtualWorker() {
  const pool = await pglite.fresh('virtual workflows')
  const time = new VirtualTime(pool)
  await time.install()
  const { connections, world } = time.createProcess()
  const db = openDatabase(connections, world)
  const traffic = { statements: 0, charsRead: 0 }
  const count = (connection: Connection): Connection => ({
    ...connection,
    runPipelined: undefined,
    async query<Row>(...all: Parameters<Connection['query']>) {
      const result = await connection.query<Row>(...all)
      traffic.statements += 1
      traffic.charsRead += JSON.stringify(result.rows).length
      return result
    },
  })
  return {
    time,
    db,
    traffic,
    workflows: holdfast.in(db).workflows,
    async start(declared: Workflow, options: Pick<HostOptions, 'worker'> = {}) {
      const database = sql({ migrations: new URL('./', import.meta.url) })
      const studio = service(contract('studio', {}), database, {
        workflows: [declared],
        handlers: {},
      })
      const acquire = async (ms: number) => count(await connections.acquire(ms))
      const host = await startHost(
        studio,
        { world, connections: { ...connections, acquire } },
        [],
        options,
      )
      await time.settle()
      return host
    },
    [Symbol.asyncDispose]: async () => pool[Symbol.asyncDispose](),
  }
}
