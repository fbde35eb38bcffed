/**
 * On PGlite, each read of the clock took 1 ms of virtual time, so a statement that called `clock_timestamp()` for
 * 5,000 rows timed out. The cleanup of a large inbox is such a statement.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { contract, service, sql, system } from 'holdfast/services'
import { runScript } from '../../../support/scripted-simulation.ts'

const idle = system('idle', { services: [service(contract('idle', {}), sql(), { handlers: {} })] })

test('reading the clock for each row is fast, and waiting for it takes its time', async () => {
  await runScript(idle, {}, async ({ db }) => {
    const virtualSeconds = async (text: string): Promise<number> => {
      const startedMs = Date.now()
      await db.query(text)
      return Math.round((Date.now() - startedMs) / 1_000)
    }
    const perRow = 'select max(clock_timestamp()) from generate_series(1, 20000)'
    assert.equal(await virtualSeconds(perRow), 0)
    assert.equal(await virtualSeconds('select pg_sleep(4)'), 4)
  })
})
