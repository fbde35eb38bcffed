import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Wakeup } from './wakeup.ts'

function createTimers() {
  const pending = new Set<() => void>()
  const after = (_: number, run: () => void): (() => void) => {
    pending.add(run)
    return () => pending.delete(run)
  }
  return { pending, after }
}

test('signal-is-never-lost: any number of signals before a wait end that wait and no later one', async () => {
  const { pending, after } = createTimers()
  const wakeup = new Wakeup()
  wakeup.signal()
  wakeup.signal()

  await wakeup.wait({ after }, 1_000)
  const second = wakeup.wait({ after }, 1_000)

  assert.equal(pending.size, 1)
  for (const run of pending) run()
  await second
})

test('a signal during a wait ends it and cancels its timer', async () => {
  const { pending, after } = createTimers()
  const wakeup = new Wakeup()

  const wait = wakeup.wait({ after }, 1_000)
  wakeup.signal()
  await wait

  assert.equal(pending.size, 0)
})
