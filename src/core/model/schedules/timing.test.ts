import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formatTiming, parseTiming, resolveTiming, slotsOf } from './timing.ts'

const MINUTE = 60_000

test('a stored timing reads back', () => {
  for (const clock of [{ cron: '0 9 * * MON' }, { cron: '@daily' }, { every: '90m' }] as const)
    for (const missed of ['latest', 'skip', 'all'] as const) {
      const timing = resolveTiming('test', { ...clock, missed })
      const cron = formatTiming(timing)

      const keepsOnlyLatest = missed === 'latest'
      assert.deepEqual(parseTiming({ cron, timeZone: 'UTC', keepsOnlyLatest }), timing)
      if ('cron' in clock && missed === 'latest') assert.equal(cron, clock.cron)
    }
})

test('the slots of an interval do not depend on where the search starts', () => {
  const slots = slotsOf({ name: 'test', ...resolveTiming('test', { every: '90m' }) })

  assert.deepEqual(
    [0, 1, 89.9, 90, 1_000].map((minutes) => slots.nextAfter(minutes * MINUTE) / MINUTE),
    [90, 90, 90, 180, 1_080],
  )
})

test('an interval that is a Temporal.Duration is stored as text', () => {
  const every = Temporal.Duration.from({ hours: 1, minutes: 30 })

  assert.deepEqual(resolveTiming('test', { every }), resolveTiming('test', { every: '90m' }))
})
