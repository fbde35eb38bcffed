/**
 * Tests the global quota on every engine. It limits a caller's requests across all instances of a
 * service.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { purgeQuotas, takeQuota } from '../../src/core/db/rate-limit-store.ts'
import { migrate } from '../../src/core/schema/migrate.ts'
import { openDatabase } from '../../src/core/db/create-database.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../src/core/base/world/node.ts'
import { engines, postgres } from '../support/databases.ts'

const world = { clock: nodeClock, timers: nodeTimers, random: nodeRandom }

for (const engine of engines) {
  test(`${engine.name}: rate-holds-across-instances: a caller is limited to its burst, and a rejection includes the time to wait`, async () => {
    await using fresh = await engine.fresh()
    const database = openDatabase(fresh, world)
    await migrate(database, [])
    // The quota refills one token every 100 seconds, so no token is added during the test.
    const request = { caller: 'crawler', perSecond: 0.01, burst: 3 }
    const waits: number[] = []

    for (let count = 0; count < 5; count += 1) {
      waits.push(await takeQuota(database, request, 5_000))
    }
    const other = await takeQuota(database, { ...request, caller: 'shop' }, 5_000)
    await purgeQuotas(database)
    const later = await takeQuota(database, request, 5_000)

    assert.deepEqual(waits.slice(0, 3), [0, 0, 0])
    for (const waitMs of [...waits.slice(3), later]) {
      assert.ok(waitMs > 50_000 && waitMs <= 100_000, `${waitMs} ms`)
    }
    assert.equal(other, 0)
  })
}

if (engines.includes(postgres)) {
  test('rate-holds-across-instances: a hundred concurrent requests share one burst across all instances', async () => {
    await using fresh = await postgres.fresh()
    const database = openDatabase(fresh, world)
    await migrate(database, [])
    const request = { caller: 'crawler', perSecond: 0.01, burst: 10 }

    const waits = await Promise.all(
      Array.from({ length: 100 }, async () => takeQuota(database, request, 20_000)),
    )

    assert.equal(waits.filter((waitMs) => waitMs === 0).length, 10)
    assert.ok(waits.every((waitMs) => waitMs >= 0))
  })
}
