/** The simulator's PGlite engine stays fast with many rows and in long runs. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { contract, service, sql, system } from 'holdfast/services'
import { STATEMENTS_PER_VACUUM } from '../../../packages/dev/src/pglite/in-memory.ts'
import { runScript } from '../../support/scripted-simulation.ts'

const idle = system('idle', { services: [service(contract('idle', {}), sql(), { handlers: {} })] })

test('a long run is vacuumed, which neither delays a statement nor changes an open snapshot', async () => {
  await runScript(idle, {}, async ({ db }) => {
    await db.query('create table item as select n from generate_series(1, 100) as n')
    const count = 'select count(*)::int as n from item'
    const [began, vacuumed] = [Promise.withResolvers<unknown>(), Promise.withResolvers<void>()]
    const reader = db.transaction(
      { isolation: 'repeatable read', timeoutMs: 600_000 },
      async (tx) => {
        began.resolve(await tx.query(count))
        await vacuumed.promise
        return tx.query(count)
      },
    )
    await began.promise

    await db.query('delete from item where n > 40')
    for (let n = 0; n < STATEMENTS_PER_VACUUM; n += 1)
      await db.query('select 1', [], { timeoutMs: 50 })
    vacuumed.resolve()

    assert.deepEqual((await reader).rows, [{ n: 100 }])
    const { rows } = await db.query(`select reltuples from pg_class where relname = 'item'`)
    assert.deepEqual(rows, [{ reltuples: 40 }])
  })
})

// The cleanup of a large inbox calls `clock_timestamp()` for each row.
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
