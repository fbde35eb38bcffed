/**
 * Tests schedules in the simulator: several instances, faults, rolling deploys and failing handlers.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { event, schedule, subscribe, withPrepare } from 'holdfast'
import { command, contract, edge, service, system, type System } from 'holdfast/services'
import type { ScheduleOptions as NamedOptions } from '../../../../src/core/model/schedules/schedule.ts'
import { simulate, type SimulateOptions } from 'holdfast-dev/sim'
import { startTestSystem } from 'holdfast-dev/testing'
import { z } from 'zod'
import { byLevel } from '../../../support/level.ts'
import { findProtectedRun } from '../../../support/seeds.ts'
import { db, INSERT_RUN } from './jobs/system.ts'

type ScheduleOptions = Omit<NamedOptions, 'name'>

const Slot = z.object({ slot: z.string() })
const jobs = contract('jobs', { ticked: event({ payload: Slot }) })
const bank = contract('bank', { pay: command({ input: Slot, idempotencyKey: 'from-caller' }) })
const toBank = edge(bank, { deadline: '2s' })

const bankService = service(bank, db, {
  handlers: {
    pay: async ({ tx, input }) => void (await tx.query(INSERT_RUN, [input.slot, 'paid'])),
  },
  subscriptions: [
    subscribe(jobs.ticked, async ({ tx, event: { slot } }) => {
      await tx.query(INSERT_RUN, [slot, 'ticked'])
    }),
  ],
})

function release(
  name: string,
  options: ScheduleOptions | undefined,
  hook = (): void => {},
): System {
  const jobsService = service(jobs, db, {
    handlers: {},
    uses: [toBank],
    schedules:
      options === undefined
        ? []
        : [
            schedule({
              name: 'tick',
              timeout: '3s',
              ...options,
              run: withPrepare(
                ({ call, scheduledAt }) => call(toBank.pay, { slot: scheduledAt.toISOString() }),
                async ({ tx, scheduledAt, emit }) => {
                  await tx.query(INSERT_RUN, [scheduledAt, name])
                  emit.ticked({ slot: scheduledAt.toISOString() })
                  hook()
                },
              ),
            }),
          ],
  })
  return system('scheduled', { services: [jobsService, bankService] })
}

const allow = { emptyWorkload: true }

const seconds = (rows: readonly Readonly<Record<string, unknown>>[]): number[] =>
  rows.map((row) => Number(row['second']))

test('each slot commits once, in order, with its call and its event, under all faults', async () => {
  const { violations, coverage } = await simulate(
    release('only', { cron: '*/4 * * * * *', missed: 'all', maxCatchUp: 1_000 }),
    {
      // Few seeds repeat a slot after its call, so a push needs all of these.
      seeds: 6,
      allow,
      instances: { jobs: 3 },
      workload: (world) => world.sleep('25s'),
      eventually: {
        'slots keep committing': async ({ sql }) =>
          assert.ok((await sql('jobs')`select from run`).length >= 8),
      },
      finally: {
        'no slot is repeated or left out': async ({ sql }) => {
          const slots = seconds(
            await sql('jobs')`select extract(epoch from slot) as second from run order by place`,
          )
          assert.deepEqual(
            slots,
            slots.map((_, index) => (slots[0] ?? 0) + 4 * index),
          )
        },
        'no call or event takes effect twice': async ({ sql }) =>
          assert.deepEqual(
            await sql('bank')`select slot from run group by slot, release having count(*) > 1`,
            [],
          ),
      },
    },
  )

  assert.deepEqual(violations, [])
  assert.ok(coverage.some(({ target, faults }) => target.startsWith('jobs') && faults['crash']))
})

test('two schedules that make the same call in the same slot each take effect', async () => {
  const jobsService = service(jobs, db, {
    handlers: {},
    uses: [toBank],
    schedules: ['rent', 'wages'].map((name) =>
      schedule({
        name,
        cron: '0 1 * * *',
        run: withPrepare(
          ({ call, scheduledAt }) => call(toBank.pay, { slot: scheduledAt.toISOString() }),
          () => {},
        ),
      }),
    ),
  })
  await using app = await startTestSystem(
    system('scheduled', { services: [jobsService, bankService] }),
  )

  await app.advance('2h')

  assert.equal((await app.sql('bank')`select from run`).length, 2)
})

test('a rolling deploy switches to the new expression once', async () => {
  let sawOld = false
  await findProtectedRun(
    { recorded: 1, searchUpTo: byLevel({ push: 20, full: 3 }), isReached: () => sawOld },
    (seeds) =>
      simulate(release('new', { cron: '1-59/2 * * * * *' }), {
        seeds,
        allow,
        faults: [],
        instances: { jobs: 3 },
        previousVersion: release('old', { cron: '*/2 * * * * *' }),
        workload: (world) => world.sleep('40s'),
        eventually: {
          'the new release runs': async ({ sql }) =>
            assert.ok((await sql('jobs')`select from run where release = 'new'`).length > 2),
        },
        finally: {
          'even slots are followed by odd slots': async ({ sql }) => {
            const slots = seconds(
              await sql('jobs')`select extract(epoch from slot) as second from run order by place`,
            )
            const parities = slots.map((each) => each % 2).join('')
            sawOld ||= parities.startsWith('0')
            assert.match(parities, /^0*1+$/)
          },
        },
      }),
  )
})

test('a release that removes a schedule starts and settles', async () => {
  const { violations } = await simulate(release('new', undefined), {
    seeds: byLevel({ push: 1, full: 2 }),
    allow,
    faults: [],
    instances: { jobs: 2 },
    previousVersion: release('old', { cron: '* * * * * *' }),
    workload: (world) => world.sleep('10s'),
  })

  assert.deepEqual(violations, [])
})

test('a handler that throws is a violation unless it is allowed', async () => {
  const failing = release('only', { cron: '* * * * * *' }, () => {
    throw new RangeError('no such month')
  })
  const options: SimulateOptions = {
    seeds: 1,
    allow,
    faults: [],
    workload: (world) => world.sleep('3s'),
  }

  const [violation] = (await simulate(failing, options)).violations
  const allowed = await simulate(failing, {
    ...options,
    allow: { ...allow, errors: [{ operation: 'jobs@tick', error: /month/ }] },
  })

  assert.match(JSON.stringify(violation), /jobs@tick does not fail/)
  assert.match(JSON.stringify(violation), /RangeError: no such month.*simulation\.slow\.test\.ts/)
  assert.deepEqual(allowed.violations, [])
})

/** Runs a system without faults, and returns the minutes of the slots that have committed. */
async function minutesOf(
  scheduled: System,
  workload: NonNullable<SimulateOptions['workload']>,
): Promise<number[]> {
  let minutes: number[] = []
  const { violations } = await simulate(scheduled, {
    seeds: 1,
    faults: [],
    allow: { ...allow, errors: [{ operation: 'jobs@tick', error: /month/ }] },
    workload,
    finally: {
      read: async ({ sql }) => {
        const rows = await sql(
          'jobs',
        )`select extract(minute from slot) as minute from run order by place`
        minutes = rows.map((row) => Number(row['minute']))
      },
    },
  })
  assert.deepEqual(violations, [])
  return minutes
}

test('a failing slot does not delay the next one until its retry', async () => {
  let attempts = 0
  const failingOnce = release(
    'only',
    { cron: '* * * * *', missed: 'latest', retry: ['1h'] },
    () => {
      if ((attempts += 1) === 1) throw new RangeError('no such month')
    },
  )

  assert.deepEqual(await minutesOf(failingOnce, (world) => world.sleep('190s')), [2, 3])
})

test('the slots of a pause count as missed', async () => {
  const minutes = await minutesOf(
    release('only', { cron: '* * * * *', missed: 'latest' }),
    async (world) => {
      await world.override('jobs@tick', { pause: true, for: '130s' })
      await world.sleep('10s')
    },
  )

  assert.deepEqual(minutes, [2])
})
