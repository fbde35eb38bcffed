/**
 * Runs a system on a real Redis server under the generated permissions, and then attacks
 * it with the credentials of `orders` and `ledger`.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { generateRedisPermissions } from 'holdfast/internal'
import type { TelemetryEvent } from 'holdfast'
import { serve } from 'holdfast/services'
import { RedisConnection } from '../../src/extensions/redis/connection.ts'
import { accessSystem, cloudEvent } from '../support/access-system.ts'
import { freshPostgresUrl } from '../support/databases.ts'
import { eventually } from '../support/eventually.ts'
import { RedisServer } from '../support/redis-server.ts'

const USERS = ['orders', 'payments', 'ledger', 'billing']
const FORGED = JSON.stringify(cloudEvent('payments.charged', 'forged'))

const urlOf = (url: string, user: string): string => url.replace('//', `//${user}:secret-${user}@`)

interface Shop extends AsyncDisposable {
  readonly telemetry: readonly TelemetryEvent[]
  /** Places an order, and waits until both of its events are consumed and acknowledged. */
  placeOrder(): Promise<void>
}

async function startShop(url: string): Promise<Shop> {
  const telemetry: TelemetryEvent[] = []
  const credentials = USERS.map((user) => [
    `HOLDFAST_REDIS_URL_${user.toUpperCase()}`,
    urlOf(url, user),
  ])
  const running = await serve(accessSystem(), {
    environment: {
      PORT: '0',
      DATABASE_URL: await freshPostgresUrl(),
      HOLDFAST_REDIS_URL: url,
      ...Object.fromEntries(credentials),
    },
    onTelemetry: (event) => telemetry.push(event),
  })
  const count = (type: TelemetryEvent['type']): number =>
    telemetry.filter((each) => each.type === type).length
  const request = {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: '{"id":"a"}',
  }
  return {
    telemetry,
    async placeOrder() {
      await eventually(
        async () => (await fetch(`${running.origin}/orders`, request)).ok,
        'the order is placed',
      )
      await eventually(
        () => count('event.consumed') >= 2 && count('event.delivered') === 2,
        'its events arrive',
      )
    },
    [Symbol.asyncDispose]: () => running.drain(),
  }
}

async function assertForgeryIsDiscarded({ telemetry }: Shop): Promise<void> {
  await eventually(
    () => telemetry.some((each) => each.type === 'error' && each.code === 'HF_CALLER_DENIED'),
    'the forged event is reported',
  )
  assert.ok(!telemetry.some((each) => 'id' in each && each.id === 'forged'))
}

async function attackRedis(url: string, shop: Shop): Promise<void> {
  const login = (user: string): RedisConnection => new RedisConnection(new URL(urlOf(url, user)))
  const [orders, ledger] = [login('orders'), login('ledger')]
  const [own, other] = ['holdfast-shop:orders>ledger:0', 'holdfast-shop:payments>ledger:0']
  const fields = ['*', 'type', '', 'body', FORGED]
  const script = `return redis.call('XADD', unpack(ARGV))`
  const denied = /NOPERM|can't (?:access|run)|ACL/
  try {
    await assert.rejects(orders.command('XADD', other, ...fields), denied)
    await assert.rejects(ledger.command('XADD', other, ...fields), denied)
    await assert.rejects(orders.command('EVAL', script, 0, other, ...fields), denied)
    await assert.rejects(ledger.command('EVAL', script, 1, other, other, ...fields), denied)
    await assert.rejects(orders.command('XRANGE', other, '-', '+'), denied)
    await assert.rejects(orders.command('FLUSHALL'), denied)
    await assert.rejects(
      orders.subscribe(other, () => {}),
      denied,
    )
    await orders.command('XADD', own, ...fields)
    await assertForgeryIsDiscarded(shop)
  } finally {
    orders.close()
    ledger.close()
  }
}

test('Redis delivers events and refuses forged ones', async (context) => {
  const server = await RedisServer.start()
  context.after(() => server.stop())
  for (const user of USERS)
    await server.command('ACL', 'SETUSER', user, 'on', `>secret-${user}`, '+@all', '~*')
  for (const line of generateRedisPermissions(accessSystem()).split('\n'))
    await server.command(...line.split(' '))
  await using shop = await startShop(server.url)

  await shop.placeOrder()

  assert.deepEqual(await server.command('ACL', 'LOG'), [])
  await attackRedis(server.url, shop)
})
