/** sessions-are-restored: nothing that the application's SQL leaves on one of Holdfast's connections outlives it. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { openDatabase } from '../../src/core/db/create-database.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../src/core/base/world/node.ts'
import { connectPostgres } from '../../src/core/db/postgres/pool.ts'
import {
  type RoutineCheck,
  selectRoutineCheck,
  SessionRoutines,
} from '../../src/core/db/session-routines.ts'
import { access, engines, freshPostgresUrl, postgres } from '../support/databases.ts'
import { queryOnce } from '../support/postgres-cluster.ts'
import { assertSessionsAreRestored } from '../support/session-state.ts'

const world = { clock: nodeClock, timers: nodeTimers, random: nodeRandom }

for (const engine of engines)
  test(`${engine.name}: a transaction leaves nothing in its session`, async () => {
    await using fresh = await engine.fresh()

    await assertSessionsAreRestored(openDatabase(fresh, world), {
      isRestricted: access === 'restricted',
    })
  })

for (const engine of engines)
  test(`${engine.name}: the bodies of functions are read only after a change`, async () => {
    await using fresh = await engine.fresh()
    const database = openDatabase(fresh, world)
    const routines = new SessionRoutines()
    const check = async (): Promise<RoutineCheck> => {
      const text = `select ${selectRoutineCheck(1)} as checked`
      return Object((await database.query(text, routines.checkParams())).rows[0]).checked
    }
    const define = async (isLocal: boolean): Promise<void> => {
      const call = (name: string) => `set_config('${name}', lower(concat(t, 'x')), ${isLocal})`
      for (const text of [
        `a(t text) returns text language sql as $$ select ${call('app.a')} $$`,
        `b(t text) returns text return ${call('App.B')}`,
        `c() returns bool return pg_try_advisory_${isLocal ? 'xact_' : ''}lock(1)`,
      ])
        await database.query(`create or replace function ${text}`)
    }
    await define(true)
    const first = await check()
    assert.equal(first.names, '')

    // A scan would not find this name.
    routines.noteCheck({ ...first, names: 'app.known' }, 0)
    assert.equal((await check()).names, 'app.known')
    await define(false)
    assert.deepEqual((await check()).names.split(' ').toSorted(), ['*', 'app.a', 'app.b'])
  })

if (engines.includes(postgres))
  test('the connections of a pool share one check of the functions', async (t) => {
    const nowMs = nodeClock.monotonicMs()
    t.mock.method(nodeClock, 'monotonicMs', () => nowMs)
    const url = await freshPostgresUrl()
    const pool = connectPostgres({ url, poolSize: 2 })
    t.after(() => pool.close())
    const database = openDatabase(pool, world)
    const run = () =>
      database.transaction({ timeoutMs: 120_000 }, ({ application }) =>
        application.query('select 1'),
      )

    await run()
    const first = await pool.acquire(120_000)
    await run().finally(() => first.release({ broken: false }))

    const checking = `
      select from pg_stat_activity
      where datname = current_database() and pid <> pg_backend_pid() and query like '%prosrc%'`
    assert.equal((await queryOnce(url, checking)).length, 1)
  })
