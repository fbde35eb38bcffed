/**
 * The relay works without the WAL functions, and a relay that cannot make progress is visible in health.
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { EVENTS_PATH } from '../../../src/core/http/headers.ts'
import type { ServiceHost } from '../../../src/services/host/host.ts'
import { createLeaseStore } from '../../../src/core/db/leases/lease.ts'
import type { Database } from '../../../src/core/db/database.ts'
import { incomingRequest, manualWorld } from '../../support/event-world.ts'
import { eventually } from '../../support/eventually.ts'
import { Deployment, release } from '../../support/releases.ts'

const placed = release('placed')

const HIDE = 'alter function pg_catalog.pg_current_wal_lsn() rename to hidden_wal_lsn'

const REFUSALS = {
  revoked: 'revoke execute on function pg_current_wal_lsn() from public',
  'revoked for the file name': 'revoke execute on function pg_walfile_name(pg_lsn) from public',
  missing: HIDE,
  raising: `${HIDE}; create function pg_catalog.pg_current_wal_lsn() returns pg_lsn language plpgsql as
    $$ begin raise 'wal_level must be set to logical' using errcode = '55000'; end $$`,
  null: `${HIDE}; create function pg_catalog.pg_current_wal_lsn() returns pg_lsn language sql as 'select null::pg_lsn'`,
}

async function run(database: Database, script: string): Promise<void> {
  await database.transaction({ timeoutMs: 60_000, lockTimeoutMs: 60_000 }, (tx) =>
    tx.script(script),
  )
}

/** Migrates the producer's database, and returns the URL of a role that is not a superuser. */
async function prepared(shop: Deployment, role: string): Promise<string> {
  await (await shop.start('orders', release())).drain()
  return shop.restrictedRole(role)
}

async function get(host: ServiceHost, path: string): Promise<{ status: number; body: string }> {
  const { status, body } = await host.handle({ ...incomingRequest('', {}), method: 'GET', path })
  return { status, body: new TextDecoder().decode(body) }
}

describe('without the WAL functions', { concurrency: 3 }, () => {
  for (const [index, [how, script]] of Object.entries(REFUSALS).entries()) {
    test(`events are delivered when the function is ${how}`, async () => {
      await using shop = await Deployment.create()
      const url = await prepared(shop, `without_wal_${index}`)
      await run(shop.orders, script)
      await shop.start('ledger', placed)
      const host = await shop.start('orders', placed, url)

      for (const n of [1, 2, 3]) await shop.emit(placed, 'placed', n)
      await shop.drained()

      assert.deepEqual(await shop.seen(), [1, 2, 3])
      assert.equal((await host.health.readiness()).relay, undefined)
    })
  }

  test('tokens increase while the functions come and go', async () => {
    await using shop = await Deployment.create()
    await shop.start('orders', release())
    const world = manualWorld()
    const store = (holder: string) =>
      createLeaseStore({ database: shop.orders, clock: world.clock, holder, ttlMs: 60_000 })
    const [first, second] = [store('a'), store('b')]
    const take = async (from: typeof first, name = 'x'): Promise<bigint | undefined> => {
      const leases = await from.acquire([name])
      await from.release(leases)
      return leases[0]?.token
    }

    await run(shop.orders, HIDE)
    const tokens = [await take(first)]
    await run(shop.orders, 'alter function hidden_wal_lsn() rename to pg_current_wal_lsn')
    tokens.push(await take(first), await take(second), await take(first))
    world.advance(600_000)
    const retried = await take(first, 'y')
    await run(shop.orders, HIDE)
    tokens.push(await take(second))

    const base = 1n << 32n
    assert.deepEqual(tokens, [1n, 2n, base + 1n, base + 2n, base + 3n])
    assert.equal(retried, base + 1n)
  })
})

describe('the relay in /readyz', { concurrency: 4 }, () => {
  const FAULTS = [
    {
      name: 'cannot take leases',
      breaks: () =>
        `alter table hf.lease add constraint broken check (name not like 'relay:%') not valid`,
      repairs: () => 'alter table hf.lease drop constraint broken',
      reason: /"subject":"leases","reason":"HF_DB_STATEMENT_FAILED: .*broken/,
    },
    ...['select', 'delete'].map((privilege) => ({
      name: `may not ${privilege} outbox rows`,
      breaks: (role: string) => `revoke ${privilege} on hf.outbox from ${role}`,
      repairs: (role: string) => `grant ${privilege} on hf.outbox to ${role}`,
      reason: /permission denied for table outbox/,
    })),
  ]

  for (const [index, { name, breaks, repairs, reason }] of FAULTS.entries()) {
    test(`a relay that ${name} makes the instance unready until it is repaired`, async () => {
      await using shop = await Deployment.create()
      const role = `stalled_${index}`
      const url = await prepared(shop, role)
      await run(shop.orders, breaks(role))
      await shop.start('ledger', placed)
      const host = await shop.start('orders', placed, url)
      await shop.emit(placed, 'placed', 1)

      await eventually(async () => {
        const { status, body } = await get(host, '/readyz')
        return status === 503 && body.includes('"status":"stalled"') && reason.test(body)
      })
      // It is still alive, and can still consume events.
      assert.equal((await get(host, '/livez')).status, 200)
      await eventually(async () => (await get(host, EVENTS_PATH)).status === 200)
      await run(shop.orders, repairs(role))
      await eventually(async () => (await get(host, '/readyz')).status === 200)
      await shop.drained()

      assert.deepEqual(await shop.seen(), [1])
    })
  }

  test('a consumer that is down is reported, and the producer stays ready', async () => {
    await using shop = await Deployment.create()
    const host = await shop.start('orders', placed)
    await shop.emit(placed, 'placed', 1)

    await eventually(async () => {
      const { status, body } = await get(host, '/readyz')
      return status === 200 && /"degraded".*"orders>ledger".*HF_CALL_NOT_SENT/.test(body)
    })
  })
})
