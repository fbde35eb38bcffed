/**
 * Runs the chat scenario with a few seeds. Use `holdfast sim` to run more.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { simulate } from 'holdfast-dev/sim'
import { byLevel } from '../../test/support/level.ts'
import { scenario } from './chat.sim.ts'
import { berlin, tokyo } from './contract.ts'
import { chat } from './system.ts'

test('the chat invariants hold under injected faults', async () => {
  const { violations, faultsFired } = await simulate(chat, {
    ...scenario,
    seeds: byLevel({ push: 1, full: 2 }),
  })

  assert.deepEqual(violations, [])
  assert.ok(Object.keys(faultsFired).length > 3, 'several kinds of fault were injected')
})

test('all sites keep the same copy of a message that two sites have accepted', async () => {
  const { violations } = await simulate(chat, {
    seeds: 1,
    faults: [],
    workload: async (w) => {
      const message = { id: 'm1', author: 'ada', replyTo: null }
      await Promise.all([
        w.client(berlin).write({ ...message, body: 'one' }),
        w.client(tokyo).write({ ...message, body: 'two' }),
      ])
    },
    finally: {
      'the sites agree': async ({ sql }) => {
        for (const site of ['lima', 'tokyo'])
          assert.deepEqual(await sql(site)`table messages`, await sql('berlin')`table messages`)
      },
    },
  })

  assert.deepEqual(violations, [])
})
