import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Duration } from '../../base/time/duration.ts'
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

const storedInterval = (every: Duration): string => resolveTiming('test', { every }).cron

test('an interval is stored in the form that version 0.4 reads, and unchanged if it has that form', () => {
  const temporal = Temporal.Duration.from({ hours: 1, minutes: 30 })

  for (const every of [temporal, '1h30m', '1.5 hours', 'PT90M', 5_400_000] as const)
    assert.equal(storedInterval(every), 'every: 90m')
  assert.equal(storedInterval('1w'), 'every: 7d')
  assert.equal(storedInterval('1.1 hours'), 'every: 66m')
  assert.equal(storedInterval('1.5h'), 'every: 1.5h')
})

test('a time zone is stored as it is written, unless it is ambiguous', () => {
  for (const timeZone of ['utc', 'GMT', 'Etc/GMT+0', 'europe/berlin', 'Egypt', 'EST5EDT', '+05:30'])
    assert.equal(resolveTiming('test', { cron: '@daily', timeZone }).timeZone, timeZone)
  for (const [message, ...zones] of [
    [/abbreviation/, 'EST', 'pst', 'BST', 'CEST'],
    [/reverse the sign/, 'UTC+2', 'GMT-02:00'],
    [/means '-02:00'/, 'Etc/GMT+2'],
    [/Windows/, 'W. Europe Standard Time'],
  ] as const)
    for (const timeZone of zones)
      assert.throws(() => resolveTiming('test', { cron: '@daily', timeZone }), { message })
})

test('a stored schedule keeps its meaning, although its declaration would now be refused', () => {
  // The times count from Thursday, January 1, 1970.
  for (const [cron, timeZone, minutes] of [
    ['0 12 * * ? *', 'UTC', 12],
    ['0 0 12 ? * 5', 'UTC', 36 * 60],
    ['0 0 */2 * 1', 'UTC', 48 * 60],
    ['0 9 * * *', 'PST', 17 * 60],
    ['0 9 * * *', 'Etc/GMT+2', 11 * 60],
  ] as const) {
    assert.throws(() => resolveTiming('test', { cron, timeZone }))
    assert.equal(slotsOf({ name: 'test', cron, timeZone }).nextAfter(0), minutes * MINUTE)
  }
})

test('an expression that only another system can run is refused with what to write instead', () => {
  for (const [cron, fix] of [
    ['cron(0/30 20-2 ? * MON-FRI *)', /22-23,0-2/],
    ['*/90 * * * *', /every: '90m'/],
    ['0 9 * * Monday', /three letters/],
    ['0 15 10 L-2 * ?', /uses of L/],
  ] as const)
    assert.throws(() => resolveTiming('test', { cron }), { fix }, cron)
  assert.throws(() => resolveTiming('test', { cron: 'H/15 * * * *' }), { message: /'H\/15 / })
})
