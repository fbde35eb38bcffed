import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HandlerSlots } from './handler-slots.ts'

test('L2, L3: a free slot goes to the account that holds the fewest, and a long wait fails', async () => {
  const timeouts: (() => void)[] = []
  const slots = new HandlerSlots(2, { after: (_ms, run) => (timeouts.push(run), () => {}) })
  const first = Promise.withResolvers<void>()
  void slots.run('evil', 1_000, () => first.promise)
  void slots.run('evil', 1_000, () => new Promise(() => {}))
  const third = slots.run('evil', 1_000, async () => {})
  const admitted = Promise.withResolvers<void>()
  void slots.run('acme', 1_000, () => (admitted.resolve(), new Promise(() => {})))

  first.resolve()
  await admitted.promise
  timeouts[0]?.()

  await assert.rejects(third, { code: 'HF_OVERLOADED' })
})
