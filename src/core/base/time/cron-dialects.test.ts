/**
 * Tests that an expression from another system runs when it does there, or is refused with the cause.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isHoldfastError } from '../errors/error.ts'
import { formatTimestamp } from '../world/timestamp.ts'
import { toStoredCron } from './cron-dialects.ts'
import { CronSlots } from './cron.ts'

/** A Thursday. */
const START_MS = Temporal.Instant.from('2026-01-01T00:00Z').epochMilliseconds

/** Returns the first two slots in 2026, without the year. */
function firstSlots(typed: string): string {
  const slots = new CronSlots('test', toStoredCron('test', typed), 'UTC')
  const firstMs = slots.nextAfter(START_MS)
  return [firstMs, slots.nextAfter(firstMs)].map((ms) => formatTimestamp(ms).slice(5, 16)).join(' ')
}

/** Version 0.4 accepted these. */
const UNCHANGED: Readonly<Record<string, string>> = {
  '30 2 * * 7': '01-04T02:30 01-11T02:30',
  ' 0  9\t* Feb sat-SUN ': '02-01T09:00 02-07T09:00',
  '0 0 3 * 1': '01-03T00:00 01-05T00:00',
  '0 0 */2 * *': '01-03T00:00 01-05T00:00',
  '0 0 */2 * +1': '01-05T00:00 01-19T00:00',
  '0 0 1-31/3 * 1': '01-04T00:00 01-05T00:00',
  '0 0 L * *': '01-31T00:00 02-28T00:00',
  '0 0 * * 5#2': '01-09T00:00 02-13T00:00',
  '0 0 12 * * ?': '01-01T12:00 01-02T12:00',
  '0 0 12 ? * MON#1': '01-05T12:00 02-02T12:00',
  '0 0 12 3W * ?': '01-02T12:00 02-03T12:00',
  '@Weekly': '01-04T00:00 01-11T00:00',
}

/** Version 0.4 refused these. */
const REWRITTEN: Readonly<Record<string, string>> = {
  'cron(0 12 * * ? *)': '01-01T12:00 01-02T12:00',
  'cron(0 8 1 * ? *)': '01-01T08:00 02-01T08:00',
  'cron(0 9 ? * 2 *)': '01-05T09:00 01-12T09:00',
  'cron(0 9 ? * 7,1 *)': '01-03T09:00 01-04T09:00',
  'cron(0 9 ? * 2-6/2 *)': '01-02T09:00 01-05T09:00',
  'cron(15 10 ? * 6L *)': '01-30T10:15 02-27T10:15',
  'cron(0 9 ? * 3#2 *)': '01-13T09:00 02-10T09:00',
  'cron(0/15 8-17 ? * MON-FRI *)': '01-01T08:00 01-01T08:15',
  '0 0 12 ? * 2 *': '01-05T12:00 01-12T12:00',
  '0 0 0 2/10 FEB/3 ? *': '02-02T00:00 02-12T00:00',
  '20/30 * * * *': '01-01T00:20 01-01T00:50',
  ' @daily': '01-02T00:00 01-03T00:00',
}

test('an expression from crontab, GitHub Actions, Quartz or AWS runs when it does there', () => {
  for (const [typed, expected] of Object.entries({ ...UNCHANGED, ...REWRITTEN }))
    assert.equal(firstSlots(typed), expected, typed)
})

test('accepted-cron-keeps-its-meaning: only text that could not be stored before is rewritten', () => {
  for (const typed of Object.keys(UNCHANGED)) assert.equal(toStoredCron('test', typed), typed)
  for (const typed of Object.keys(REWRITTEN))
    assert.throws(() => new CronSlots('test', typed, 'UTC'), /invalid cron expression/, typed)
})

const REFUSED: Readonly<Record<string, RegExp>> = {
  '0 12 * * ? *': /for AWS.*'cron\(0 12 \* \* \? \*\)'/s,
  '0 8 1 * ? *': /for AWS/,
  '0 9 ? * 2 *': /for AWS/,
  '0 9 ? * MON-FRI 2027': /for AWS/,
  '0 0 12 ? * 2': /'2' is ambiguous.*as a name/s,
  '0 15 10 ? * 6L': /'6L' is ambiguous/,
  '0 9 ? * MON,3': /is ambiguous/,
  '? * * * *': /a \? can only be/,
  '0 0 ?/2 * *': /a \? can only be/,
  '0 0 */2 * 1': /match both.*\+1/s,
  '0 0 1-7 * */7': /match both/,
  'cron(0 12 * * ? 2027)': /the year '2027'/,
  '0 0 12 * * ? 2027-2030': /the year/,
  'cron(0 12 * * *)': /AWS has 6 fields, but this has 5/,
  'cron(0 12 ? * 0 *)': /no day of the week 0/,
  'rate(5 minutes)': /every: '5 minutes'/,
  '@every 1h30m': /every: '1h30m'/,
  'CRON_TZ=Asia/Tokyo 0 9 * * *': /timeZone: 'Asia\/Tokyo'/,
  '0 3 * * * /usr/bin/backup': /such as a command/,
  '0 3 * * * # nightly': /or a comment/,
  '@daily root backup': /such as a command/,
  '@reboot': /a restart/,
}

test('an expression that is ambiguous, or has a part that belongs elsewhere, is refused with the cause', () => {
  for (const [typed, message] of Object.entries(REFUSED))
    assert.throws(
      () => toStoredCron('test', typed),
      (error) => isHoldfastError(error) && message.test(`${error.detail} ${error.fix}`),
      typed,
    )
})

test('the error for a line of a crontab omits its command', () => {
  assert.throws(() => toStoredCron('test', '0 3 * * * curl https://ada:secret@host'), {
    detail: /^test: invalid cron expression '0 3 \* \* \* \.\.\.': [^:]*$/,
  })
})
