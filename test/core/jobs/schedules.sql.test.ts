/**
 * Tests the schedules that are created at run time. The tests move the stored times instead of waiting.
 */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { HoldfastError, job } from 'holdfast'
import { service } from 'holdfast/services'
import { sharded } from 'holdfast/sharding'
import { z } from 'zod'
import { migrate } from '../../../src/core/schema/migrate.ts'
import { bucketOf } from '../../../src/extensions/sharding/routing/bucket.ts'
import { assignBuckets } from '../../../src/extensions/sharding/routing/unassigned.ts'
import { ALL_FEATURES } from '../../support/all-features.ts'
import { engines } from '../../support/databases.ts'
import { operate } from './schedules/operate.ts'
import { database, defaults, JobRig, log, media, YEAR } from './rig.ts'
import { holdfast } from '../../support/holdfast.ts'

const yearly = { cron: '@yearly', missed: 'latest', input: 'a' } as const

const remind = job(media, database, {
  ...defaults,
  run: ({ input, scheduledAt, principal, complete, retryAfter }) =>
    input === 'slow'
      ? retryAfter('1h')
      : complete(({ tx }) =>
          log(tx, `${principal?.tenant} ${input} ${scheduledAt?.getUTCFullYear()}`),
        ),
})

/** Makes several slots of every schedule due, and waits until they have been handled. */
async function miss(rig: JobRig): Promise<void> {
  await rig.db.query(`update hf.job_schedule set slot_at = '2020-01-01Z', next_at = '2020-01-01Z'`)
  await runDueSlots(rig)
}

async function runDueSlots({ db, time }: JobRig): Promise<void> {
  const pending = `select from hf.job_schedule where next_at <= now() union all select from hf.job where status in ('ready', 'running')`
  await time.advanceUntil(async () => (await db.query(pending)).rows.length === 0)
}

const { name } = remind

for (const engine of engines) {
  suite(`schedules of jobs on ${engine.name}`, () => {
    test('slot-is-enqueued-once: each tenant gets the latest missed slot once, whatever another row contains', async () => {
      await using rig = await JobRig.open(engine, { jobs: [remind] }, 3)
      for (const tenant of ['bad', 'gone', 'one', 'two'])
        await rig.outside(tenant).schedule(remind, 'id', yearly)
      await rig.handle(({ jobs }) => jobs.schedule(remind, 'id', { ...yearly, input: 'b' }), 'two')
      assert.equal(await rig.outside('gone').unschedule(remind, 'id'), true)
      await rig.db.query(
        `update hf.job_schedule set time_zone = 'Mars/Olympus' where tenant = 'bad'`,
      )
      await miss(rig)
      await miss(rig)
      assert.deepEqual((await rig.lines()).toSorted(), [`one a ${YEAR}`, `two b ${YEAR}`])
      const { schedules } = await operate(rig, 'jobSchedules.list', { name })
      assert.deepEqual(
        schedules.map(({ status }) => status),
        ['failing', 'waiting', 'waiting'],
      )
    })

    test('each job has its own defaults, which all of its attempts share', async () => {
      const seen: string[] = []
      const bill = job(media, database, {
        name,
        input: z.object({ at: z.date(), id: z.string().default(() => crypto.randomUUID()) }),
        run: ({ input, attempt, retryAfter }) => {
          seen.push(input.id)
          return attempt === 1 ? retryAfter(0) : undefined
        },
      })
      await using rig = await JobRig.open(engine, { jobs: [bill] })
      await rig.outside().schedule(bill, 'id', { ...yearly, input: { at: new Date() } })
      for (const count of [1, 2]) {
        await rig.db.query('update hf.job_schedule set last_slot_at = null')
        await miss(rig)
        await rig.time.advanceUntil(() => rig.count('completed') === count)
      }
      assert.deepEqual(
        seen.map((id) => seen.indexOf(id)),
        [0, 0, 2, 2],
      )
    })

    test('a job that is parked with an unknown outcome does not stop its schedule', async () => {
      const bill = job(media, database, {
        ...defaults,
        retry: { maxAttempts: 1 },
        run: () =>
          Promise.reject(new HoldfastError('HF_CIRCUIT_OPEN', { detail: 'the bank is down' })),
      })
      await using rig = await JobRig.open(engine, { jobs: [bill] })
      await rig.outside().schedule(bill, 'id', yearly)
      for (const count of [1, 2]) {
        await rig.db.query('update hf.job_schedule set last_slot_at = null')
        await miss(rig)
        await rig.time.advanceUntil(() => rig.count('parked') === count)
      }
    })

    test('an expression from AWS is due when it is there, and a refused one leaves the stored schedule running', async () => {
      await using rig = await JobRig.open(engine, { jobs: [remind] })
      const declare = (cron: string) => rig.outside().schedule(remind, 'id', { ...yearly, cron })
      const readNext = async () => {
        const next = `select to_char(slot_at at time zone 'UTC', 'MM-DD HH24:MI') as at from hf.job_schedule`
        return (await rig.db.query(next)).rows
      }

      await declare('cron(0 8 1 1 ? *)')
      assert.deepEqual(await readNext(), [{ at: '01-01 08:00' }])

      // Version 0.4 has stored zones that are now refused.
      await rig.db.query(`update hf.job_schedule set cron = '0 5 0 1 1 ?', time_zone = 'EST'`)
      await assert.rejects(declare('0 8 1 1 ? *'), { code: 'HF_JOB_INVALID', message: /AWS/ })
      await miss(rig)
      assert.equal((await rig.lines()).length, 1)
      assert.deepEqual(await readNext(), [{ at: '01-01 05:05' }])
    })

    test('a rollback or an invalid option stores nothing', async () => {
      await using rig = await JobRig.open(engine, { jobs: [remind] })
      await assert.rejects(
        rig.handle(({ jobs }) =>
          jobs.schedule(remind, 'id', yearly).then(() => assert.fail('rollback')),
        ),
        /rollback/,
      )
      for (const bad of [
        { cron: '0 0 30 2 *' },
        { timeZone: 'Mars' },
        { input: 'a'.repeat(20_000) },
      ])
        await assert.rejects(rig.outside().schedule(remind, 'id', { ...yearly, ...bad }), {
          code: 'HF_JOB_INVALID',
        })
      assert.equal(await rig.outside().unschedule(remind, 'id'), false)
    })

    test('one-unfinished-job-per-schedule: no slot is enqueued while the previous job is unfinished', async () => {
      await using rig = await JobRig.open(engine, { jobs: [remind] })
      await rig.outside().schedule(remind, 'id', { ...yearly, input: 'slow' })
      await miss(rig)
      await rig.db.query('update hf.job_schedule set last_slot_at = null')
      await miss(rig)
      const [first, ...others] = (await rig.outside().list(remind)).items
      assert.deepEqual(others, [])
      await rig.outside().cancel(remind, first?.id ?? '')
      await miss(rig)
      assert.equal((await rig.outside().list(remind)).items.length, 2)
    })

    test('a slot does not replace a failing job that has onFailed', async () => {
      const failing = job(media, database, {
        ...defaults,
        retry: ['1h'],
        run: () => Promise.reject(new Error('down')),
        onFailed() {},
      })
      await using rig = await JobRig.open(engine, { jobs: [failing] })
      await rig.outside().schedule(failing, 'id', yearly)
      await miss(rig)
      await rig.db.query('update hf.job_schedule set last_slot_at = null')
      await miss(rig)
      assert.deepEqual(
        (await rig.outside().list(failing)).items.map(({ status }) => status),
        ['retrying'],
      )
    })

    test('a due slot survives a replacement, and a backfill runs each past slot', async () => {
      await using rig = await JobRig.open(engine, { jobs: [remind] })
      const one = { name, tenant: 'one', id: 'id' }
      await rig.outside('one').schedule(remind, 'id', { ...yearly, cron: '0 0 1 1 *' })
      await rig.db.query(`update hf.job_schedule set slot_at = '2020-01-01Z'`)
      await rig.outside('one').schedule(remind, 'id', yearly)
      await assert.rejects(operate(rig, 'schedules.trigger', { name, id: 'id' }), /no schedule/)
      await operate(rig, 'schedules.backfill', {
        ...one,
        from: '2010-01-01T00:00Z',
        to: '2011-01-01T00:00Z',
        allow: 'duplicate',
      })
      await runDueSlots(rig)
      assert.deepEqual((await rig.lines()).toSorted(), [
        'one a 2010',
        'one a 2011',
        `one a ${YEAR}`,
      ])
    })

    test('a schedule from before sharding is replaced in place, and passes its new bucket to its jobs', async () => {
      await using rig = await JobRig.open(engine, { jobs: [remind] })
      const db = sharded(database, { tables: { log: 'line' }, shards: ['a'] })
      const placed = job(media, db, { ...defaults, shardBy: ({ input }) => input, run() {} })
      const bucket = bucketOf(db.sharding, 'a')
      await migrate(rig.db, [], ALL_FEATURES)
      await rig.outside().schedule(remind, 'id', yearly)
      await rig.db.query(`insert into hf.shard_bucket values ($1, 'owned', 1)`, [bucket])
      await rig.db.transaction({ timeoutMs: 50_000 }, async (tx) => {
        await tx.query('select hf.enter_bucket($1)', [bucket])
        await holdfast.in(tx).jobs.schedule(remind, 'id', yearly)
      })
      await assignBuckets({
        service: service(media, db, { jobs: [placed], handlers: {}, shardBy: {} }),
        database: rig.db,
      })
      await miss(rig)
      assert.deepEqual((await rig.db.query('select bucket from hf.job')).rows, [{ bucket }])
    })

    test('the list continues after its cursor', async () => {
      await using rig = await JobRig.open(engine, { jobs: [remind] })
      await rig.db.query(`insert into hf.job_schedule (name, tenant, id, cron, time_zone, slot_at)
        select 'encode', '', n, '@yearly', 'UTC', now() from generate_series(100, 200) as n`)
      const { next: after } = await operate(rig, 'jobSchedules.list', { name })
      const { schedules, next } = await operate(rig, 'jobSchedules.list', { name, after })
      assert.deepEqual([schedules.map(({ id }) => id), next], [['200'], null])
    })
  })
}
