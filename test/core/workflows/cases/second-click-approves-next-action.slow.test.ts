/**
 * The second of two approvals of one proposal approved the next one, which nobody had seen.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { workflow } from 'holdfast'
import { z } from 'zod'
import { byId, database, shop, startShop } from '../kit.ts'

test('two approvals of one proposal execute one action', async () => {
  const seen: string[] = []
  const refunds = workflow(shop, database, {
    ...byId,
    name: 'refunds',
    events: { allowed: z.object({ turn: z.int() }) },
    async run(w) {
      for (let turn = 0; turn < 9; turn += 1) {
        await w.step(`propose:${turn}`, () => seen.push(`propose ${turn}`))
        const approval = await w.wait(`person:${turn}`, 'allowed', {
          timeout: '1h',
          match: ({ payload }) => payload.turn === turn,
        })
        if (approval === undefined) return
        await w.step(`execute:${turn}`, () => seen.push(`execute ${turn}`))
      }
    },
  })
  await using app = await startShop({ workflows: [refunds] })
  const allow = (turn: number) =>
    app.handle((workflows) => workflows.send(refunds, 'a', 'allowed', { turn }))
  await app.handle((workflows) => workflows.start(refunds, { id: 'a' }))
  await app.settle()

  await allow(0)
  await allow(0)
  await app.settle()
  assert.deepEqual(seen.splice(0), ['propose 0', 'execute 0', 'propose 1'])

  await allow(1)
  await app.settle()
  assert.deepEqual(seen, ['execute 1', 'propose 2'])
})
