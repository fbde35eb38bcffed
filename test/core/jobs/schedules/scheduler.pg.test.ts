/**
 * Tests declared schedules on real databases. The tests move the stored times instead of waiting.
 */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { schedule, withPrepare } from 'holdfast'
import { service } from 'holdfast/services'
import type { ScheduleOptions } from '../../../../src/core/model/schedules/schedule.ts'
import { migrate } from '../../../../src/core/schema/migrate.ts'
import { selectUnsettled, storeDeclared } from '../../../../src/core/jobs/declared-schedules.ts'
import { readMigrations } from '../../../../src/services/host/migrations.ts'
import { ALL_FEATURES } from '../../../support/all-features.ts'
import { runCli } from '../../../support/command-line.ts'
import { engines, postgres } from '../../../support/databases.ts'
import { database, JobRig, log, media, type Release, YEAR } from '../rig.ts'
import { yearly } from './jobs/system.ts'
import { operate } from './operate.ts'
import { withVirtualClock } from '../../../conformance/work-queue/virtual-time.ts'

const tick = { name: 'tick' }

/** The schedule's options, and code that runs in each of its phases. */
interface Options extends Partial<ScheduleOptions> {
  readonly name?: string
  /** The names of the schedules, which are otherwise alike. */
  readonly names?: readonly string[]
  readonly prepare?: (context: { readonly signal: AbortSignal }) => unknown
  readonly run?: () => unknown
}

/** Declares a yearly schedule, which logs its release and the age of its slot in years. */
function release({ name = 'only', names = ['tick'], prepare, run, ...options }: Options = {}): Pick<
  Release,
  'schedules'
> {
  return {
    schedules: names.map((each) =>
      schedule({
        name: each,
        cron: '@yearly',
        timeout: '1h',
        ...options,
        run: withPrepare(
          async (context) => prepare?.(context),
          async ({ tx, scheduledAt }) => {
            await log(tx, `${name} ${YEAR - scheduledAt.getUTCFullYear()}`)
            await run?.()
          },
        ),
      }),
    ),
  }
}

const jobsOf = (options?: Options) =>
  service(media, database, { handlers: {}, ...release(options) }).jobs
const hang: Options['prepare'] = ({ signal }) =>
  new Promise((resolve) => signal.addEventListener('abort', resolve))
const status = async (rig: JobRig) => (await operate(rig, 'schedules.list'))[0] ?? assert.fail()
const until = (rig: JobRig, wanted: string) =>
  rig.time.advanceUntil(async () => (await status(rig)).status === wanted)
const untilCount = (rig: JobRig, change: Parameters<JobRig['count']>[0], count = 1) =>
  rig.time.advanceUntil(async () => rig.count(change) >= count)

/** Makes the last `count` slots due, as after an outage. */
async function miss(rig: JobRig, count = 1): Promise<void> {
  await rig.time.advanceUntil(async () =>
    (await operate(rig, 'schedules.list')).every((each) => each.status !== 'new'),
  )
  await rig.db.query(
    `update hf.job_schedule set slot_at = '${YEAR - count + 1}-01-01Z', next_at = now()`,
  )
}

for (const engine of engines) {
  suite(`declared schedules on ${engine.name}`, () => {
    test('competing instances commit each missed slot once, in order, up to the limit', async () => {
      await using rig = await JobRig.open(engine, release({ missed: 'all', maxCatchUp: 8 }), 3)

      await miss(rig, 12)
      await untilCount(rig, 'completed', 8)

      assert.deepEqual(
        await rig.lines(),
        Array.from({ length: 8 }, (_, index) => `only ${7 - index}`),
      )
      assert.equal(rig.telemetry.filter(({ type }) => type === 'schedule.skipped').length, 1)
      assert.deepEqual(
        rig.telemetry.filter(({ type }) => type === 'error'),
        [],
      )
    })

    test('a failing run is rolled back, reported and retried', async () => {
      let isBroken = true
      const run = () => isBroken && Promise.reject(new RangeError('no such month'))
      await using rig = await JobRig.open(engine, release({ run }))
      await miss(rig)

      await until(rig, 'failing')
      const { lastError } = await status(rig)
      isBroken = false
      await untilCount(rig, 'completed')

      assert.equal(lastError, 'RangeError: no such month')
      assert.ok(
        rig.telemetry.some((each) => each.type === 'error' && each.operation === 'media@tick'),
      )
      assert.deepEqual(await rig.lines(), ['only 0'])
      assert.equal((await status(rig)).lastError, null)
    })

    test('a slot that replaces a failing job keeps the time of the first failure', async () => {
      await using rig = await JobRig.open(
        engine,
        release({ missed: 'latest', retry: ['1h'], run: assert.fail }),
      )
      await miss(rig)
      await untilCount(rig, 'retrying')

      await rig.db.query('update hf.job_schedule set last_slot_at = null')
      await miss(rig)
      await untilCount(rig, 'retrying', 2)

      const { rows } = await rig.db.query(
        'select array_agg(status order by status) as statuses from hf.job group by retrying_since',
      )
      assert.deepEqual(rows, [{ statuses: ['canceled', 'scheduled'] }])
    })

    for (const ending of ['resolve', 'reject'] as const)
      test(`an attempt that has lost its lease changes nothing when it ${ending}s`, async () => {
        const resume = Promise.withResolvers<void>()
        await using rig = await JobRig.open(
          engine,
          release({ name: 'paused', prepare: () => resume.promise }),
        )
        await miss(rig)
        await untilCount(rig, 'started')
        await rig.loseLeases()
        await rig.addInstance(release({ name: 'other' }))
        await untilCount(rig, 'completed')
        const before = await status(rig)

        resume[ending]()
        await untilCount(rig, 'lease-lost')

        assert.deepEqual([await status(rig), await rig.lines()], [before, ['other 0']])
      })

    test('slow schedules do not delay each other', async () => {
      const gate = Promise.withResolvers<void>()
      const names = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h']
      await using rig = await JobRig.open(engine, release({ names, prepare: () => gate.promise }))

      await miss(rig)
      await untilCount(rig, 'started', 8).finally(gate.resolve)
    })

    test('a run that hangs fails at its timeout', async () => {
      await using rig = await JobRig.open(engine, release({ timeout: '50ms', prepare: hang }))
      await miss(rig)

      await until(rig, 'failing')

      assert.match((await status(rig)).lastError ?? '', /did not finish within its `timeout`/)
    })

    test('shutdown hands a long run over', async () => {
      await using rig = await JobRig.open(engine, release({ name: 'first', prepare: hang }))
      await miss(rig)
      await untilCount(rig, 'started')

      await rig.stop()
      await rig.addInstance(release({ name: 'second' }))
      await untilCount(rig, 'completed')

      assert.deepEqual(await rig.lines(), ['second 0'])
    })

    test('a backfill and a requested run take their turns, and keep the regular slot', async () => {
      const unfinished: number[] = []
      const prepare = async (): Promise<unknown> =>
        unfinished.push(
          (await rig.db.query(`select from hf.job where status = 'running'`)).rowCount,
        )
      await using rig: JobRig = await JobRig.open(engine, release({ prepare }), 2)
      await until(rig, 'waiting')
      const before = await status(rig)

      const period = { from: `${YEAR - 3}-01-01T00:00Z`, to: `${YEAR - 1}-01-01T00:00Z` }
      await operate(rig, 'schedules.backfill', { ...tick, ...period, allow: 'duplicate' })
      await operate(rig, 'schedules.trigger', tick)
      await untilCount(rig, 'completed', 4)

      assert.deepEqual(await rig.lines(), ['only 3', 'only 2', 'only 1', 'only 0'])
      assert.deepEqual([await status(rig), unfinished], [before, [1, 1, 1, 1]])
    })

    test('backfill-repeats-nothing: it skips the slots that have run, and refuses those that may have', async () => {
      await using rig = await JobRig.open(engine, release({ cron: '@daily' }))
      await until(rig, 'waiting')
      const nextMs = Date.parse((await status(rig)).nextAt ?? '')
      const backfill = (days: number) =>
        operate(rig, 'schedules.backfill', {
          ...tick,
          from: new Date(nextMs - days * 86_400_000).toISOString(),
          to: new Date(nextMs - 2 * 86_400_000).toISOString(),
        })

      assert.deepEqual(await backfill(2), { occurrences: 1, skipped: 0 })
      await untilCount(rig, 'completed')
      assert.deepEqual(await backfill(3), { occurrences: 1, skipped: 1 })
      assert.deepEqual(await backfill(3), { occurrences: 0, skipped: 2 })
      await assert.rejects(backfill(9), { message: /may have run/, fix: /--allow duplicate/ })
    })

    test('backfill-repeats-nothing: it leaves missed slots to their failed job, until that is dismissed', async () => {
      await using rig = await JobRig.open(engine, release({ cron: '@hourly' }))
      await until(rig, 'waiting')
      const fromMs = Date.parse((await status(rig)).nextAt ?? '') - 13 * 3_600_000
      const from = new Date(fromMs).toISOString()
      const period = { ...tick, from, to: new Date(fromMs + 3_600_000).toISOString() }
      await rig.db.query(`update hf.job_schedule set slot_at = '${from}', next_at = now()`)
      const missed = await rig.time.advanceUntil(
        async () => (await status(rig)).missedWork ?? false,
      )

      assert.equal((await operate(rig, 'schedules.backfill', period)).occurrences, 0)
      await operate(rig, 'jobs.dismiss', { ...missed })
      assert.equal((await operate(rig, 'schedules.backfill', period)).occurrences, 2)
    })

    test('a backfill repeats the idempotency key of a slot', async () => {
      await using rig = await JobRig.open(engine, release())
      await miss(rig)
      await untilCount(rig, 'completed')

      const slot = `${YEAR}-01-01T00:00Z`
      await operate(rig, 'schedules.backfill', {
        ...tick,
        from: slot,
        to: slot,
        allow: 'duplicate',
      })

      const { rows } = await rig.db.query(
        `select count(*)::int from hf.job group by context->'idempotencyKey'`,
      )
      assert.deepEqual(rows, [{ count: 2 }])
    })

    test('a pause without an expiry lasts until it is cleared, and never returns', async () => {
      await using rig = await JobRig.open(engine, release())
      const target = 'media@tick'
      const ageThenChange = async (): Promise<void> => {
        await rig.db.query(
          `update hf.override set starts_at = starts_at - interval '5 years', ends_at = ends_at - interval '5 years'`,
        )
        const before = await status(rig)
        await operate(rig, 'overrides.set', { target: 'media', rate: 1, for: '1s' })
        assert.deepEqual(await status(rig), before)
      }
      await until(rig, 'waiting')
      await assert.rejects(
        operate(rig, 'overrides.set', { target: 'media', pause: true }),
        /must expire/,
      )

      await operate(rig, 'overrides.set', { target, pause: true })
      await ageThenChange()
      assert.equal((await status(rig)).status, 'paused')
      await operate(rig, 'overrides.clear', { target })
      await ageThenChange()
      assert.equal((await status(rig)).status, 'waiting')
    })

    test('one-schedule-expression-applies: the old expression and zone stay in effect until no instance confirms them', async () => {
      await using rig = await JobRig.open(engine, {}, 0)
      const { db } = rig
      await migrate(db, [], ALL_FEATURES)
      const [old, next] = [jobsOf(), jobsOf({ timeZone: 'Asia/Kathmandu' })]
      /** Lets time pass, and returns the time of day of the next slot after one instance's step. */
      const step = async (seconds: number, jobs: typeof old): Promise<unknown> => {
        await db.query(
          `update hf.job_schedule set challenged_at = challenged_at - interval '${seconds} seconds'`,
        )
        await storeDeclared(db, jobs)
        return (
          await db.query<{ time: string }>(
            `select to_char(slot_at at time zone 'UTC', 'HH24:MI') as time from hf.job_schedule`,
          )
        ).rows[0]?.time
      }
      const wakesOld = async (): Promise<boolean> =>
        (await db.query(selectUnsettled(old, (value) => `'${String(value)}'`))).rowCount === 1

      assert.deepEqual([await step(0, old), await wakesOld()], ['00:00', false])
      assert.deepEqual([await step(0, next), await wakesOld()], ['00:00', true])
      assert.deepEqual([await step(4, old), await step(15, next)], ['00:00', '00:00'])
      assert.equal(await step(15, next), '18:15')
      // A rollback works the same way, and keeps a slot that is due.
      await db.query(`update hf.job_schedule set slot_at = '2020-01-01T07:00Z'`)
      await step(0, old)
      assert.deepEqual([await step(15, old), await wakesOld()], ['07:00', false])
    })

    if (engine !== postgres) return

    test('the CLI lists a schedule, requests a run and rejects an unknown name', async () => {
      await using rig = await JobRig.open(engine, {}, 0)
      const holdfast = (...args: readonly string[]) =>
        runCli(['schedules', ...args, 'test/core/jobs/schedules/jobs'], {
          DATABASE_URL_JOBS: withVirtualClock(rig.pool.url ?? ''),
        })
      await migrate(rig.db, await readMigrations(yearly.services[0] ?? assert.fail()), ALL_FEATURES)
      assert.match((await holdfast('run', 'tick')).errors, /no instance has started/)
      await storeDeclared(rig.db, jobsOf())

      const requested = await holdfast('run', 'tick', '--json')
      await rig.db.query(
        `update hf.job set error = 'HF_DB_TIMEOUT', failures = 1, retrying_since = now()`,
      )
      await rig.db.query('update hf.job_schedule set last_job = (select id from hf.job)')
      const [listed, unknown] = await Promise.all([holdfast('list'), holdfast('run', 'tock')])

      assert.match(requested.out, /"scheduledAt"/)
      assert.match(
        listed.out,
        /jobs@tick {2}'@yearly' UTC {2}failing[^]*not finished[^]*HF_DB_TIMEOUT[^]*declares '@yearly' Europe\/Berlin/,
      )
      assert.match(unknown.errors, /unknown schedule 'tock'. Declared schedules: jobs@tick/)
      assert.deepEqual([requested.code, listed.code, unknown.code], [0, 1, 2])
    })
  })
}
