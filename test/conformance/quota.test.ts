/**
 * The quota that instances share, on every engine: what one caller gets of all of them together.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  purgeQuotas,
  migrate,
  openDatabase,
  takeQuota,
} from '../../packages/holdfast/src/db/index.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../packages/holdfast/src/world/index.ts'
import { engines, postgres } from '../support/databases.ts'

const world = { clock: nodeClock, timers: nodeTimers, random: nodeRandom }

for (const engine of engines) {
  test(`${engine.name}: R1: a caller gets his burst and no more, and is told when to come again`, async () => {
    await using fresh = await engine.fresh()
    const database = openDatabase(fresh, world)
    await migrate(database, [])
    // One request in a hundred seconds, so that no time of this test is worth one.
    const asked = { caller: 'crawler', perSecond: 0.01, burst: 3 }
    const waits: number[] = []

    for (let count = 0; count < 5; count += 1) {
      // oxlint-disable-next-line no-await-in-loop -- one after the other.
      waits.push(await takeQuota(database, asked, 5_000))
    }
    const other = await takeQuota(database, { ...asked, caller: 'shop' }, 5_000)
    await purgeQuotas(database)
    const later = await takeQuota(database, asked, 5_000)

    assert.deepEqual(waits.slice(0, 3), [0, 0, 0])
    for (const waitMs of [...waits.slice(3), later]) {
      assert.ok(waitMs > 50_000 && waitMs <= 100_000, `${waitMs} ms`)
    }
    assert.equal(other, 0)
  })
}

if (engines.includes(postgres)) {
  test('R1: a hundred requests that meet at several instances are one burst, whoever is asked', async () => {
    await using fresh = await postgres.fresh()
    const database = openDatabase(fresh, world)
    await migrate(database, [])
    const asked = { caller: 'crawler', perSecond: 0.01, burst: 10 }

    const waits = await Promise.all(
      Array.from({ length: 100 }, async () => takeQuota(database, asked, 20_000)),
    )

    assert.equal(waits.filter((waitMs) => waitMs === 0).length, 10)
    assert.ok(waits.every((waitMs) => waitMs >= 0))
  })
}
