import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Effects } from './effects.ts'

test('effects that came before anybody waited count', async ({ mock }) => {
  mock.timers.enable({ apis: ['setTimeout'] })
  const effects = new Effects()
  effects.add()

  const waiting = effects.until(1)
  mock.timers.runAll()

  await assert.doesNotReject(waiting)
})

test('a pipe that lost an event ends the bench, and is not measured as a quick one', async ({
  mock,
}) => {
  mock.timers.enable({ apis: ['setTimeout'] })
  const effects = new Effects()

  const waiting = effects.until(3)
  effects.add()
  mock.timers.runAll()

  await assert.rejects(waiting, /2 events are missing/)
})
