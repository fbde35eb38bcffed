import assert from 'node:assert/strict'
import { test } from 'node:test'
import { override } from 'holdfast'
import { startTestSystem } from 'holdfast-dev/testing'
import { agent, model, recipe, type Reply } from './system.ts'

test('the model is called once for each of 200 turns, and not while it waits for approval', async () => {
  const script: Record<number, Reply['next']> = { 150: 'ask', 200: 'finish' }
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
  assert.equal(calls, 150)

  await app.client(agent).approve({ id: 't1' })
  await app.advance('1d')
  assert.deepEqual([calls, (await app.sql('agent')`select from messages`).length], [200, 200])
})
