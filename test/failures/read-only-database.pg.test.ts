/**
 * F4: the database accepts reads and rejects writes.
 *
 * Queries should keep working, commands should fail with no effect, and the readiness check should
 * report that writes are down. A real PostgreSQL database becomes read-only under a running
 * service, as in a failover, and then writable again.
 */
import assert from 'node:assert/strict'
import { afterEach, beforeEach, describe, test } from 'node:test'
import { type TestHost, openHost } from './support/host.ts'

const ORDERS = Array.from({ length: 20 }, (_, n) => ({ orderId: `o${n}`, cents: 500 }))

// Hooks at the root would run around every test in the process.
describe('a database that becomes read-only', () => {
  let host: TestHost
  beforeEach(async () => {
    host = await openHost()
  })
  afterEach(() => host.close())

  const authorize = (order: (typeof ORDERS)[number]): ReturnType<TestHost['send']> =>
    host.send('POST', '/payments/authorize', order)

  /** Retries on 503, because a failover terminates pooled connections. */
  const authorizeWithRetries = async (
    order: (typeof ORDERS)[number],
  ): ReturnType<TestHost['send']> => {
    let response = await authorize(order)
    for (let attempt = 1; response.status === 503 && attempt < 5; attempt += 1)
      response = await authorize(order)
    return response
  }

  test('a health check that only reads passes while every command fails', async () => {
    await host.setMode('read only')

    const isHealthy = await host.probeByReading()
    const responses = await Promise.all(ORDERS.map(authorize))

    assert.equal(isHealthy, true)
    assert.ok(responses.every(({ status }) => status === 503))
  })

  test('commands fail with no effect, queries succeed, and /readyz reports that writes are down', async () => {
    await authorize({ orderId: 'before', cents: 300 })
    await host.setMode('read only')

    const responses = await Promise.all(ORDERS.map(authorize))
    const balance = await host.send('GET', '/accounts/before')
    const ready = await host.send('GET', '/readyz')
    const alive = await host.send('GET', '/livez')

    for (const { status, json } of responses) {
      assert.deepEqual([status, json['code'], json['effect']], [503, 'HF_DB_READ_ONLY', 'none'])
    }
    assert.deepEqual([balance.status, balance.json], [200, { cents: 300 }])
    assert.equal(ready.status, 200, 'the instance stays in rotation for queries')
    assert.deepEqual([ready.json['reads'], ready.json['writes']], ['up', 'down'])
    assert.equal(alive.status, 200, 'the liveness check passes, so the process is not restarted')
  })

  test('once the database is writable again, each command takes effect once without a restart', async () => {
    await host.setMode('read only')
    await Promise.all(ORDERS.map(authorize))
    await host.send('GET', '/readyz')

    await host.setMode('writable')
    const responses = await Promise.all([...ORDERS, ...ORDERS].map(authorizeWithRetries))
    host.advanceClock(1_001)
    const ready = await host.send('GET', '/readyz')

    assert.deepEqual(
      responses.filter(({ status }) => status !== 201),
      [],
    )
    assert.equal(await host.countCharges(), ORDERS.length)
    assert.deepEqual([ready.status, ready.json['writes']], [200, 'up'])
  })
})
