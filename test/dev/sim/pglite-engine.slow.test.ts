/**
 * The simulated database was never vacuumed. In a run with thousands of jobs, each statement read all dead rows, with
 * a plan that was made for an empty table.
 */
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
