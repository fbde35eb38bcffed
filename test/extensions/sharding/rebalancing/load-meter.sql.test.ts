/**
 * The load meter and its table, with a manual clock for the meter's timers.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Database } from '../../../../src/core/db/database.ts'
import { migrate } from '../../../../src/core/schema/migrate.ts'
import { openDatabase } from '../../../../src/core/db/create-database.ts'
import { LoadMeter } from '../../../../src/extensions/sharding/load/load-meter.ts'
import { readLoad } from '../../../../src/extensions/sharding/load/load-store.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../../../src/core/base/world/node.ts'
import { engines } from '../../../support/databases.ts'
import { ALL_FEATURES } from '../../../support/all-features.ts'

const WINDOW_MS = 300_000

/** A meter whose single timer the test fires, and which counts its statements. */
function createMeter(database: Database) {
  const state = { statements: 0, nowMs: 0, isDown: false }
  let timer: { readonly delayMs: number; readonly run: () => void } | undefined
  const counting: Database = {
    ...database,
    query: async (...args) => {
      state.statements += 1
      if (state.isDown) throw new Error('down')
      return database.query(...args)
    },
  }
  const meter = new LoadMeter(counting, {
    clock: { monotonicMs: () => state.nowMs, wallMs: () => 0 },
    timers: {
      after(delayMs, run) {
        timer = { delayMs, run }
        return () => void (timer = undefined)
      },
    },
  })
  return {
    meter,
    state,
    hasTimer: () => timer !== undefined,
    record(key: string, bucket: number, times = 1) {
      for (let index = 0; index < times; index += 1)
        meter.record({ shard: 'a', bucket, key, durationMs: 2 })
    },
    async fire() {
      const due = timer
      assert.ok(due !== undefined)
      timer = undefined
      state.nowMs += due.delayMs
      due.run()
      await meter.flush()
    },
  }
}

for (const engine of engines) {
  test(`${engine.name}: the load meter`, async (t) => {
    await using fresh = await engine.fresh()
    const world = { clock: nodeClock, timers: nodeTimers, random: nodeRandom }
    const database = openDatabase(fresh, world)
    await migrate(database, [], ALL_FEATURES)
    t.beforeEach(async () => void (await database.query('delete from hf.shard_load')))

    await t.test('adds up the buckets and keys of all instances', async () => {
      const [one, other] = [createMeter(database), createMeter(database)]
      one.record('acme', 7, 30)
      one.record('small', 3, 35)
      other.record('acme', 7, 20)
      other.record('bad\0\uD800', 7)
      await Promise.all([one.fire(), other.fire()])

      const { buckets, keys, durationMs } = await readLoad(database, WINDOW_MS)

      assert.deepEqual(buckets, [
        { bucket: 3, operations: 35, busyMs: 70 },
        { bucket: 7, operations: 51, busyMs: 102 },
      ])
      assert.deepEqual(keys[0], { key: 'acme', bucket: 7, operations: 50 })
      assert.ok(durationMs >= 5_000)
    })

    await t.test(
      'idle-meter-runs-no-statement: runs no statements while idle, except to delete the keys',
      async () => {
        const instance = createMeter(database)
        assert.equal(instance.hasTimer(), false)
        instance.record('acme', 7, 60)
        await instance.fire()
        assert.equal(Math.round(instance.meter.rateOf('a').operationsPerSecond), 1)
        await database.query(`update hf.shard_load set ended_at = ended_at - interval '310 s'`)
        assert.deepEqual((await readLoad(database, WINDOW_MS)).buckets, [])

        await instance.fire()

        assert.deepEqual((await database.query('select from hf.shard_load')).rows, [])
        assert.deepEqual([instance.state.statements, instance.hasTimer()], [2, false])
        assert.equal(instance.meter.rateOf('a').operationsPerSecond, 0)
      },
    )

    await t.test(
      'recording-load-never-fails: drops a sample during an outage, and stores the last one at a stop',
      async () => {
        const instance = createMeter(database)
        instance.state.isDown = true
        instance.record('lost', 1)
        await instance.fire()
        instance.state.isDown = false
        instance.record('kept', 2)

        await instance.meter.stop()
        instance.record('late', 3)

        const { keys } = await readLoad(database, WINDOW_MS)
        assert.deepEqual(keys, [{ key: 'kept', bucket: 2, operations: 1 }])
        assert.equal(instance.hasTimer(), false)
      },
    )
  })
}
