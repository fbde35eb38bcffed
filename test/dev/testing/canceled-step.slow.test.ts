import assert from 'node:assert/strict'
import { test } from 'node:test'
import { startTestSystem } from 'holdfast-dev/testing'
import { declareHosting, hosting } from './vendor-system.ts'

test('a compensation waits for a function that ignores its signal', async (context) => {
  const effects: string[] = []
  const app = await startTestSystem(declareHosting((effect) => void effects.push(effect)))
  context.after(() => app.stop())
  await app.client(hosting).setUp({ id: 'a' })
  await app.advance('2m')
  assert.deepEqual(effects, ['created', 'deleted'])
})
