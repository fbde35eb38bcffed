/**
 * Tests that an invalid schedule is rejected when it is declared.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { contract } from '../../../calls/model/contract.ts'
import { job } from '../jobs/job.ts'
import { schedule, type ScheduleOptions } from './schedule.ts'
import { service } from '../../../services/model/service.ts'
import { sql } from '../executor.ts'

const cron = '0 0 * * *'
const INVALID: readonly (readonly [object, RegExp])[] = [
  [{ cron: '61 * * * *' }, /invalid cron expression '61 \* \* \* \*'.*minute: 61/],
  [{ cron: '* * * *' }, /expected 5 or 6 fields, but found 4/],
  [{ cron: '0 0 0 1 1 * 2030' }, /expected 5 or 6 fields, but found 7/],
  [{ cron: '2030-01-01T00:00:00' }, /not a list of fields/],
  [{ cron: undefined }, /set either `cron` or `every`/],
  [{ cron: 5 }, /not a list of fields/],
  [{ cron: 'every: 5s' }, /not a list of fields/],
  [{ every: '1h' }, /set either `cron` or `every`/],
  [{ cron: undefined, every: '1500ms' }, /whole number of seconds/],
  [{ cron: undefined, every: 60 }, /every: Invalid duration '60'.*seconds/],
  [{ cron: undefined, every: '1h', timeZone: 'Europe/Berlin' }, /an interval has no timeZone/],
  [{ job: {} }, /exactly one of `run`, `job` and `workflow`/],
  [{ input: 1 }, /unknown option 'input'/],
  [{ cron: '@reboot' }, /invalid cron expression/],
  [{ cron: '@sometimes' }, /invalid cron expression/],
  [{ cron: '0 0 30 2 *' }, /never matches a date/],
  [{ cron: '* * 31 4,6 *', timeZone: 'Europe/Berlin' }, /never matches a date/],
  [{ timeZone: 'Europe/Berln' }, /unknown time zone 'Europe\/Berln'/],
  [{ timezone: 'UTC' }, /unknown option 'timezone'/],
  [{ missed: 'none' }, /Valid values: latest, all, skip/],
  [{ missed: 'latest', maxCatchUp: 5 }, /requires missed: 'all'/],
  [{ missed: 'all', maxCatchUp: 0 }, /integer from 1 to 1000/],
  [{ timeout: '2h' }, /the limit is '1h'/],
]

for (const [invalid, message] of INVALID) {
  test(`a schedule with ${JSON.stringify(invalid)} is rejected`, () => {
    const options: Omit<ScheduleOptions, 'name'> = { cron, ...invalid }

    assert.throws(() => schedule({ name: 'job', ...options, run: () => {} }), {
      code: 'HF_DECLARATION_INVALID',
      detail: new RegExp(`^schedule 'job': .*${message.source}`),
    })
  })
}

test('names must be valid, and distinct within a service', () => {
  const db = sql({ migrations: new URL('file:///nowhere/') })

  assert.throws(() => schedule({ name: 'a@b', cron, run: () => {} }), /must start with a letter/)
  assert.throws(
    () =>
      service(contract('jobs', {}), db, {
        handlers: {},
        schedules: [
          schedule({ name: 'job', cron, run: () => {} }),
          schedule({ name: 'job', cron, run: () => {} }),
        ],
      }),
    /two schedules are named 'job'/,
  )
})

test('a service with its own tables must list the job that its schedule starts', () => {
  const other = job({ name: 'other', run: () => {} })
  const schedules = [schedule({ name: 'feed', cron, job: other })]

  assert.throws(
    () => service(contract('jobs', {}), sql({}), { handlers: {}, schedules }),
    /starts 'other', which is not listed with it/,
  )
})
