/** One route with `respondOnce` on Express, with a database of its own. */
import type { Response } from 'express'
import { connect, type RouteResponse } from 'holdfast'
import { Pool, type PoolClient } from 'pg'
import { freshPostgresUrl } from '../../support/databases.ts'
import { serveExpress } from '../../support/idempotent-routes.ts'

type Handler = (tx: PoolClient, res: Response) => Promise<RouteResponse> | RouteResponse

/** The database has the table `orders (id text)`. */
export async function startRoute(handler: Handler) {
  const db = new Pool({ connectionString: await freshPostgresUrl('core') })
  await db.query('create table orders (id text)')
  const holdfast = connect({ pool: db })
  const app = await serveExpress((res, caller) =>
    // Express passes its response.
    holdfast.respondOnce(res, { db, caller }, ({ tx }) => handler(tx, res as Response)),
  )
  return {
    db,
    origin: app.origin,
    async [Symbol.asyncDispose]() {
      await app[Symbol.asyncDispose]()
      await holdfast.close()
      await db.end()
    },
  }
}
