/** A child that fails or waits for a retry stops neither its siblings nor a parent that allows for the failure. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job, StepFailed, workflow } from 'holdfast'
import { startTestSystem } from 'holdfast-dev/testing'
import { z } from 'zod'
import { latency } from '../../../examples/recipes/latency.ts'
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

test('an invalid row counts as a failed item of a fan-out, and every other reader gets one mail', async () => {
  const { delivered, run } = await sendCampaign(25, () => false)

  assert.deepEqual([delivered.length, new Set(delivered).size], [119, 119])
  assert.deepEqual(run?.result, { completed: 119, failed: 1 })
})

test('children that wait for a retry hold up no others', async () => {
  const { delivered, run } = await sendCampaign(0, (id) => id % 10 === 0)

  assert.deepEqual([delivered.length, new Set(delivered).size], [108, 108])
  assert.deepEqual([run?.status, run?.error], ['waiting', undefined])
})

const convert = job({
  name: 'convert',
  input: z.string(),
  run: ({ input, fail }) => (input === 'corrupt' ? fail('corrupt') : latency(3_000)),
})

test('a run that catches a failure of `Promise.all` completes, whether the other step is a child, in flight or waiting for a retry', async () => {
  const undone: string[] = []
  const flow = workflow({
    name: 'flow',
    id: (id: string) => id,
    async run(w, id) {
      const other =
        id === 'child'
          ? w.child('other', convert, 'valid')
          : w.step(
              'other',
              ({ retryAfter }) => (id === 'retrying' ? retryAfter('1h') : latency(3_000)),
              {
                compensate: () => undone.push(id),
              },
            )
      try {
        await Promise.all([w.child('one', convert, 'corrupt'), other])
        return 'converted'
      } catch (error) {
        await w.step('tellUser', () => {})
        return error instanceof StepFailed ? error.code : 'unknown'
      }
    },
  })
  await using app = await startTestSystem({ jobs: [convert], workflows: [flow] })
  for (const id of ['child', 'retrying', 'running']) await app.workflows.start(flow, id)
  await app.advance('10s')

  const runs = await app.workflows.list(flow)
  assert.deepEqual(
    runs.items.map(({ result }) => result),
    ['corrupt', 'corrupt', 'corrupt'],
  )
  assert.deepEqual(undone, ['retrying', 'running'])
})
