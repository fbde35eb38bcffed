/** Kills the market under load on PostgreSQL. `kill-market.ts` describes the procedure. */
import { test } from 'node:test'
import { freshPostgresUrl } from '../support/databases.ts'
import { KILLS, killAndCompare } from './kill-market.ts'

test(`${KILLS} kills on PostgreSQL cause no lost or duplicate effects`, async () => {
  await killAndCompare({ DATABASE_URL: await freshPostgresUrl() })
})
