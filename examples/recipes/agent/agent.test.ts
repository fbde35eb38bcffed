import assert from 'node:assert/strict'
import { test } from 'node:test'
import { override } from 'holdfast'
import { startTestSystem } from 'holdfast-dev/testing'
import { byLevel } from '../../../test/support/level.ts'
import { agent, model, recipe, type Reply } from './system.ts'

const TURNS = byLevel({ push: 20, full: 200 })
const ASKING_TURN = 0.75 * TURNS

test('the model is called once for each turn, and not while it waits for approval', async () => {
  const script: Record<number, Reply['next']> = { [ASKING_TURN]: 'ask', [TURNS]: 'finish' }
  let calls = 0
  const reply = async (): Promise<Reply> => ({
    text: 'Hm.',
    next: script[(calls += 1)] ?? 'continue',
  })
  await using app = await startTestSystem(recipe, {
    overrides: [override(model, () => ({ reply }))],
  })
  await app.client(agent).start({ id: 't1' })
  await app.advance('1d')
  assert.equal(calls, ASKING_TURN)

  await app.client(agent).approve({ id: 't1' })
  await app.advance('1d')
  assert.deepEqual([calls, (await app.sql('agent')`select from messages`).length], [TURNS, TURNS])
})
