import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseTimeArgument } from './arguments.ts'
import { toDueTime } from './delay.ts'

const NINE_MS = 1_772_355_600_000

test('a time is read as ISO 8601, PostgreSQL and logs write it', () => {
  for (const text of [
    '2026-03-01T09:00Z',
    '2026-03-01t09:00:00.000z',
    ' 2026-03-01 10:00:00+01 ',
    '2026-03-01 04:00:00 -0500',
    '2026-03-01 09:00:00 UTC',
    '2026-03-01T10:00[Europe/Berlin]',
  ])
    assert.equal(parseTimeArgument('--from', text), NINE_MS, text)
  assert.deepEqual(toDueTime('2026-03-01 09:00Z', Error), { atMs: NINE_MS })
})

test('a time that does not exist, or is ambiguous, is refused with the cause', () => {
  for (const [text, cause] of [
    ['2026-02-30T00:00Z', /not a valid time.*day/],
    ['2026-03-01', /has no time zone/],
    ['2026-03-01 09:00', /has no time zone/],
    ['2026-03-01 09:00 EST', /not a valid time/],
    ['01/03/2026', /not a valid time/],
    ['1772355600', /not a valid time/],
    ['2026-03-29T02:30[Europe/Berlin]', /not a valid time/],
    ['2026-10-25T02:30[Europe/Berlin]', /not a valid time/],
    ['2026-03-01T09:00+05:00[Europe/Berlin]', /not a valid time/],
    ['1969-12-31T00:00Z', /before 1970/],
  ] as const)
    assert.throws(
      () => parseTimeArgument('--from', text),
      { code: 'HF_USAGE', detail: cause },
      text,
    )
  assert.throws(() => toDueTime('2026-02-30T00:00Z', Error), /delay.*not a valid time/)
})
