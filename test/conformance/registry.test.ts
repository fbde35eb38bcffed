/**
 * Tests the service registry on a real PostgreSQL server. A registered instance can be discovered
 * until it stops. A crashed instance expires according to the database clock.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Registry } from '../../packages/holdfast/src/adapters/discovery/registry.ts'
import { connectPostgres } from '../../packages/holdfast/src/adapters/postgres/pool.ts'
import { freshPostgresUrl } from '../support/databases.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../packages/holdfast/src/base/world/index.ts'

const world = { clock: nodeClock, timers: nodeTimers, random: nodeRandom }
const { signal } = new AbortController()

test('registered instances are discovered, even when many start concurrently', async () => {
  const url = await freshPostgresUrl()
  const registries = Array.from({ length: 5 }, () => new Registry(connectPostgres({ url }), world))

  const announced = await Promise.all(
    registries.map((registry, n) => registry.announce('payments', `http://10.0.0.${n}:80`)),
  )
  const [first] = registries
  const found = await first?.lookup('payments')(signal)
  const others = await first?.lookup('orders')(signal)

  assert.equal(found?.origins.length, 5)
  assert.deepEqual(others?.origins, [])
  await announced[2]?.stop()
  assert.equal((await first?.lookup('payments')(signal))?.origins.length, 4)
  await Promise.all(announced.map((each) => each.stop()))
  await Promise.all(registries.map((each) => each.close()))
})

test('a crashed instance expires fifteen seconds after its last heartbeat', async () => {
  const url = await freshPostgresUrl()
  const connections = connectPostgres({ url })
  const registry = new Registry(connections, world)
  const announced = await registry.announce('payments', 'http://10.0.0.1:80')
  const setHeartbeatAge = async (seconds: number): Promise<void> => {
    const connection = await connections.acquire(1_000)
    await connection.query(
      `update hf_registry.instance set seen_at = now() - make_interval(secs => ${seconds})`,
    )
    connection.release({ broken: false })
  }

  await setHeartbeatAge(14)
  const before = await registry.lookup('payments')(signal)
  await setHeartbeatAge(16)
  const after = await registry.lookup('payments')(signal)

  assert.equal(before.origins.length, 1)
  assert.equal(after.origins.length, 0)
  await announced.stop()
  await registry.close()
})

test('an unreachable registry does not prevent a service from starting', async () => {
  const registry = new Registry(connectPostgres({ url: 'postgres://user@127.0.0.1:1/x' }), world)

  const announced = await registry.announce('payments', 'http://10.0.0.1:80')

  await assert.rejects(registry.lookup('payments')(signal))
  await announced.stop()
  await registry.close()
})
