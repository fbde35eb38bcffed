/**
 * Kills the market under load on PGlite. `kill-market.ts` describes the procedure.
 *
 * This test is separate from `kill.test.ts`, which runs once for each PostgreSQL version.
 */
import { test } from 'node:test'
import { KILLS, killAndCompare } from './kill-market.ts'

test(`${KILLS} kills on PGlite cause no lost or duplicate effects`, async () => {
  await killAndCompare({})
})
