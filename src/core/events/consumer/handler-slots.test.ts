import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HandlerSlots } from './handler-slots.ts'

const hang = (): Promise<void> => new Promise(() => {})

test('fewest-handlers-go-first, slot-timeout-uses-no-attempt: a free slot goes to the account that holds the fewest, and a long wait fails', async () => {
  const timeouts: (() => void)[] = []
  const slots = new HandlerSlots(3, { after: (_ms, run) => (timeouts.push(run), () => {}) })
  const first = Promise.withResolvers<void>()
  void slots.run('evil', 1_000, () => first.promise)
  void slots.run('evil', 1_000, hang)
  void slots.run('other', 1_000, hang)
  const third = slots.run('evil', 1_000, async () => {})
  const admitted = Promise.withResolvers<void>()
  void slots.run('acme', 1_000, () => (admitted.resolve(), hang()))

  first.resolve()
  await admitted.promise
  timeouts[0]?.()

  await assert.rejects(third, { code: 'HF_OVERLOADED' })
})

test('last-quarter-is-reserved: an account whose handlers hang leaves a slot for the others', async () => {
  const slots = new HandlerSlots(4, { after: () => () => {} })
  let started = 0
  for (let n = 0; n < 10; n += 1) void slots.run('evil', 1_000, () => ((started += 1), hang()))

  for (let n = 0; n < 2; n += 1) await slots.run('acme', 1_000, async () => {})

  assert.equal(started, 3)
})
