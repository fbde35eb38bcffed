/**
 * Tests shared topics in the test kit and the simulator, which have no Kafka.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { subscribe } from 'holdfast'
import { contract, external, service, sql, system } from 'holdfast/services'
import { simulate } from 'holdfast-dev/sim'
import { startTestSystem } from 'holdfast-dev/testing'
import { z } from 'zod'
import { declareShop } from '../../support/kafka-shop/system.ts'
import { byLevel } from '../../support/level.ts'
import { assertProtected } from '../../support/seeds.ts'

test('a test publishes to a topic, and its message ID drops a second copy', async (context) => {
  const { shop, billing } = declareShop('shop', { topic: { messageId: ({ key }) => key } })
  const running = await startTestSystem(shop)
  context.after(async () => running.stop())
  const publish = async (value: unknown): Promise<void> =>
    running.publish(billing.invoiced, { value })

  for (const key of ['a', 'a', 'b']) await publish({ key, n: 1 })
  await assert.rejects(publish({ key: '', n: 1 }), /HF_MESSAGE_INVALID.*messageId/)
  await assert.rejects(publish('{'), /HF_MESSAGE_INVALID.*not JSON/)
  await assert.rejects(publish(null), /HF_MESSAGE_INVALID.*tombstone/)

  assert.deepEqual(await running.sql('ledger')`select key from seen order by place`, [
    { key: 'a' },
    { key: 'b' },
  ])
})

test("a scenario's messages take effect once under faults, and published events leave the outbox", async () => {
  const { shop, billing, orders } = declareShop('shop')
  const result = await simulate(shop, {
    seeds: byLevel({ push: 3, full: 4 }),
    workload: async (world) => {
      await world.client(orders).send.outcome({ event: 'shipped', steps: [{ key: 'a', n: 1 }] })
      for (const n of [1, 2, 2, 3])
        await world.publish(billing.invoiced, {
          key: 'a',
          value: { key: 'a', n },
          headers: { ce_id: `e${n}` },
        })
    },
    finally: {
      'each message is booked once': async ({ sql: read }) => {
        assert.deepEqual(await read('ledger')`select n from seen order by place`, [
          { n: 1 },
          { n: 2 },
          { n: 3 },
        ])
      },
    },
  })

  assertProtected(result, ['crash'])
})

test('with tenancy, a handler acts for the tenant that its subscription looks up', async (context) => {
  const { billing } = declareShop('shop')
  const own = contract(
    'ledger',
    {},
    { principal: z.object({ id: z.string(), tenant: z.string() }) },
  )
  const db = sql({ migrations: new URL('./migrations/', import.meta.url) })
  const options = { handlers: {}, tenancy: { role: 'ledger_tenant' } }
  assert.throws(
    () => service(own, db, { ...options, subscriptions: [subscribe(billing.invoiced, () => {})] }),
    /have no tenant/,
  )
  const ledger = service(own, db, {
    ...options,
    subscriptions: [
      subscribe(
        billing.invoiced,
        async ({ tx, event }) => {
          await tx.query('insert into seen (n) values ($1)', [event.n])
        },
        {
          principal: async ({ event, db: all }) =>
            (
              await all.query<{ id: string; tenant: string }>(
                'select * from account where id = $1',
                [event.key],
              )
            ).rows[0],
        },
      ),
    ],
  })
  const running = await startTestSystem(
    system('shop', { services: [ledger], external: [external(billing)] }),
  )
  context.after(async () => running.stop())

  for (const n of [1, 2]) await running.publish(billing.invoiced, { value: { key: `a${n}`, n } })
  assert.deepEqual(await running.sql('ledger')`select * from seen order by n`, [
    { tenant: 'acme', n: 1 },
    { tenant: 'bolt', n: 2 },
  ])
  await assert.rejects(
    running.publish(billing.invoiced, { value: { key: 'unknown', n: 3 } }),
    /HF_HANDLER_FAILED|has no tenant/,
  )
})
