/**
 * Tests when a run continues after a sleep or a cycle.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { workflow } from 'holdfast'
import { startTestSystem } from 'holdfast-dev/testing'
import { z } from 'zod'

test('a cycle that has taken an event is followed at once, and any other after a second', async () => {
  const entity = workflow({
    name: 'entity',
    input: z.int(),
    id: () => 'a',
    events: { added: z.object({}) },
    async run(w, cycles) {
      w.progress({ done: cycles })
      await w.wait('next', 'added', { timeout: '1ms', match: () => true })
      return w.again(cycles + 1)
    },
  })
  await using app = await startTestSystem({ workflows: [entity] })
  for (let n = 0; n < 10; n += 1) await app.workflows.send(entity, 'a', 'added', {})
  await app.workflows.start(entity, 0)
  await app.advance('900ms')

  assert.deepEqual((await app.workflows.get(entity, 'a'))?.progress, { done: 10 })
})

test('further-waits-need-match: an event of an earlier cycle counts', async () => {
  const entity = workflow({
    name: 'entity',
    input: z.int(),
    id: () => 'a',
    events: { added: z.object({}) },
    async run(w, cycles) {
      // The cycle in between takes no event.
      if (cycles !== 1) await w.wait('next', 'added', { timeout: '1h' })
      return w.again(cycles + 1)
    },
  })
  await using app = await startTestSystem({ workflows: [entity] })
  await app.workflows.send(entity, 'a', 'added', {})
  await app.workflows.start(entity, 0)

  await assert.rejects(app.advance('2s'), /Step 'next' waits for an event 'added'/)
})

test('a sleep with a negative duration ends at once', async () => {
  const late = workflow({
    name: 'late',
    id: (id: string) => id,
    async run(w) {
      await w.sleep('text', '-5s')
      await w.sleep('number', -5_000)
    },
  })
  await using app = await startTestSystem({ workflows: [late] })
  await app.workflows.start(late, 'a')
  await app.advance('1s')

  assert.equal((await app.workflows.get(late, 'a'))?.status, 'completed')
})

const hours = (count: number): Temporal.Duration => Temporal.Duration.from({ hours: count })

test('a delay, a sleep, a timeout and the test clock take Temporal durations and times', async () => {
  const noon = Temporal.ZonedDateTime.from('2026-01-05T13:00[Europe/Paris]')
  const reached: number[] = []
  const note = (): void => void reached.push(new Date().getUTCHours())
  const patient = workflow({
    name: 'patient',
    id: (id: string) => id,
    deadline: hours(48),
    events: { never: z.object({}) },
    async run(w) {
      await w.step('started', note, { timeout: hours(1), retry: [hours(0)] })
      await w.sleep('duration', hours(2))
      await w.step('slept', note)
      await w.wait('event', 'never', { timeout: noon })
      await w.step('timed out', note)
    },
  })
  await using app = await startTestSystem({ workflows: [patient] })
  await app.workflows.start(patient, 'a', { delay: hours(1) })
  await app.advance(hours(4))
  await app.advance(noon.add(hours(1)).toInstant())

  assert.deepEqual(reached, [1, 3, 12])
})
