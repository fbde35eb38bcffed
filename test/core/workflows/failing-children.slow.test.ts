/**
 * One invalid row stopped a fan-out despite `maxFailures: Infinity`, and children that waited for a retry held its places.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job, workflow } from 'holdfast'
import { z } from 'zod'
import { byId, database, shop, startShop } from './kit.ts'

const Reader = z.object({ id: z.int(), email: z.string() })

const READERS = `select id, case when id <> $3 then id || '@example.com' end as email
  from generate_series(1, 120) as id where id > $1 order by id limit $2`

async function sendCampaign(invalidId: number, isRejected: (id: number) => boolean) {
  const delivered: number[] = []
  const deliver = job(shop, database, {
    name: 'deliver',
    input: Reader,
    concurrency: { max: 10 },
    run({ input }) {
      if (isRejected(input.id)) throw new Error('mailbox unavailable')
      delivered.push(input.id)
    },
  })
  const campaign = workflow(shop, database, {
    ...byId,
    name: 'campaign',
    run: (w) =>
      w.fanOut('all', deliver, {
        items: async ({ tx, after, limit }) =>
          (await tx.query<z.infer<typeof Reader>>(READERS, [after?.id ?? 0, limit, invalidId]))
            .rows,
        maxFailures: Infinity,
      }),
  })
  const errors = [
    { operation: 'shop#deliver', error: /mailbox unavailable/ },
    { operation: 'shop:campaign/all', error: /email/ },
  ]
  await using app = await startShop(
    { workflows: [campaign], jobs: [deliver] },
    { allow: { errors } },
  )
  await app.handle((workflows) => workflows.start(campaign, { id: 'may' }))
  await app.advance('4s')
  return { delivered, run: await app.handle((workflows) => workflows.get(campaign, 'may')) }
}

test('an invalid row counts as a failed item, and every other reader gets one mail', async () => {
  const { delivered, run } = await sendCampaign(25, () => false)

  assert.deepEqual([delivered.length, new Set(delivered).size], [119, 119])
  assert.deepEqual(run?.result, { completed: 119, failed: 1 })
})

test('children that wait for a retry hold up no others', async () => {
  const { delivered, run } = await sendCampaign(0, (id) => id % 10 === 0)

  assert.deepEqual([delivered.length, new Set(delivered).size], [108, 108])
  assert.deepEqual([run?.status, run?.error], ['waiting', undefined])
})
