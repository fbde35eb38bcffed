/**
 * Tests what becomes of the occurrences that a schedule misses. The tests move the stored times instead of waiting.
 */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { type Duration, job, schedule, workflow } from 'holdfast'
import { engines } from '../../../support/databases.ts'
import { holdfast } from '../../../support/holdfast.ts'
import { database, JobRig, media, YEAR } from '../rig.ts'
import { operate } from './operate.ts'

const yearly = { cron: '@yearly', maxCatchUp: 2 }

/** Makes the slots from `years` ago due, as after an outage. */
async function miss({ db, time }: JobRig, years: number): Promise<void> {
  const update = `update hf.job_schedule set slot_at = '${YEAR - years}-01-01Z', next_at = now(), last_slot_at = null`
  await time.advanceUntil(async () => (await db.query(update)).rowCount > 0)
}

async function listFailed({ db }: JobRig): Promise<{ id: string; error: string }[]> {
  const { rows } = await db.query<{ id: string; error: string }>(
    `select coalesce(run_id, id::text) as id, error from hf.job
    where expires_at is not null and error is not null and status <> 'canceled' order by enqueued_at`,
  )
  return rows
}

const rangeOf = (from: number, to: number): RegExp =>
  new RegExp(`missed the occurrences from ${YEAR - from}-01-01T.* to ${YEAR - to}-01-01T`)

/** Declares work that notes the age of each slot in years. It fails while `ledger.isDown`. */
function declare(retryAfter: Duration = '1ms') {
  const ledger = { isDown: false, ages: [] as number[] }
  const note = (scheduledAt: Date | undefined): void => {
    if (ledger.isDown) throw new Error('The ledger is down.')
    ledger.ages.push(YEAR - (scheduledAt?.getUTCFullYear() ?? 0))
  }
  const bill = job(media, database, {
    name: 'bill',
    retry: [retryAfter],
    run: ({ scheduledAt }) => note(scheduledAt),
  })
  const flow = workflow(media, database, {
    name: 'flow',
    id: () => 'unused',
    run: (w) => w.step('note', () => note(w.scheduledAt)),
  })
  return { ledger, note, bill, flow }
}

for (const engine of engines) {
  suite(`missed occurrences on ${engine.name}`, () => {
    for (const form of ['handler', 'declared job', 'declared run', 'created job', 'created run'])
      test(`a ${form} keeps those beyond maxCatchUp as one failure, whose retry runs them in order`, async () => {
        const { ledger, note, bill, flow } = declare()
        const starts = {
          handler: { run: ({ scheduledAt }: { scheduledAt: Date }) => note(scheduledAt) },
          'declared job': { job: bill },
          'declared run': { workflow: flow },
        }[form]
        const schedules = starts ? [schedule({ name: 'tick', ...yearly, ...starts })] : []
        await using rig = await JobRig.open(engine, { jobs: [bill], workflows: [flow], schedules })
        const { jobs, workflows } = holdfast.in(rig.db)
        if (form === 'created job') await jobs.schedule(bill, 'id', yearly)
        if (form === 'created run') await workflows.schedule(flow, 'id', yearly)

        await miss(rig, 4)
        await rig.time.advanceUntil(() => ledger.ages.length === 2)
        const [failed, ...others] = await listFailed(rig)
        const client = form.endsWith('run') ? workflows : jobs
        const counted = await client.count('*', { status: ['failed'] })
        const { items } = await operate(rig, 'schedules.search')
        if (form.endsWith('run')) await workflows.retry('*', { status: ['failed'] })
        else await jobs.retry('*', { status: ['failed'] })
        await rig.time.advanceUntil(() => ledger.ages.length === 5)

        assert.match(failed?.error ?? '', rangeOf(4, 2))
        assert.deepEqual([others, counted.count, items[0]?.status], [[], 1, 'failing'])
        assert.deepEqual(ledger.ages, [1, 0, 4, 3, 2])
        assert.deepEqual(await listFailed(rig), [])
      })

    test('a failing occurrence gives way when too many wait, and joins the missed ones', async () => {
      const { ledger, bill } = declare('1d')
      ledger.isDown = true
      await using rig = await JobRig.open(engine, { jobs: [bill] })
      await rig.outside().schedule(bill, 'id', yearly)
      await miss(rig, 6)
      await rig.time.advanceUntil(() => rig.count('retrying') === 1)
      // The failing job now belongs to the slot after the missed ones, and three slots wait behind it.
      await rig.db.query(`update hf.job
        set context = jsonb_set(context, '{missed,ranges,0,untilMs}', '${Date.UTC(YEAR - 4)}')
        where status = 'failed'`)
      await rig.db.query(`update hf.job_schedule
        set last_slot_at = '${YEAR - 3}-01-01Z', slot_at = '${YEAR - 2}-01-01Z', next_at = now()`)
      ledger.isDown = false

      await rig.time.advanceUntil(() => ledger.ages.length === 2)
      const failed = await listFailed(rig)
      await rig.outside().retry(bill, { status: ['failed'] })
      await rig.time.advanceUntil(() => ledger.ages.length === 7)

      assert.equal(failed.length, 1)
      assert.deepEqual(ledger.ages, [1, 0, 6, 5, 4, 3, 2])
    })

    test('failure-stops-the-catch-up: a retry during an outage adds one failure, and loses no occurrence', async () => {
      const { ledger, bill } = declare()
      await using rig = await JobRig.open(engine, { jobs: [bill] })
      await rig.outside('one').schedule(bill, 'id', yearly)
      await miss(rig, 5)
      await rig.time.advanceUntil(() => ledger.ages.length === 2)

      ledger.isDown = true
      await rig.outside('one').retry(bill, { status: ['failed'] })
      await rig.time.advanceUntil(async () => (await listFailed(rig)).length === 2)
      const [, rest] = await listFailed(rig)
      const [listed] = (await operate(rig, 'schedules.search')).items
      ledger.isDown = false
      await rig.outside('one').retry(bill, { status: ['failed'] })
      await rig.time.advanceUntil(() => ledger.ages.length === 6)

      assert.match(rest?.error ?? '', rangeOf(4, 2))
      assert.deepEqual([listed?.status, listed?.missedWork?.id], ['failing', rest?.id])
      assert.deepEqual(
        ledger.ages.toSorted((one, other) => one - other),
        [0, 1, 2, 3, 4, 5],
      )
    })

    for (const kind of ['job', 'run'])
      for (const actor of ['the application', 'an operator'])
        test(`cancellation-ends-one-slot: ${actor} cancels a ${kind}, and the later ones remain`, async () => {
          const { ledger, bill, flow } = declare()
          const declared = { jobs: [bill], workflows: [flow] }
          await using rig = await JobRig.open(engine, declared)
          const { jobs, workflows } = holdfast.in(rig.db)
          const retry = () =>
            kind === 'job'
              ? jobs.retry(bill, { status: ['failed'] })
              : workflows.retry(flow, { status: ['failed'] })
          if (kind === 'job') await jobs.schedule(bill, 'id', yearly)
          else await workflows.schedule(flow, 'id', yearly)
          await miss(rig, 4)
          await rig.time.advanceUntil(() => ledger.ages.length === 2)
          const id = (await listFailed(rig))[0]?.id ?? ''
          await rig.stop()
          await rig.addInstance({ jobs: [] })
          await retry()

          if (kind === 'run')
            await assert.rejects(
              operate(rig, 'workflows.abandon', { name: 'flow', id }),
              /stands for missed occurrences/,
            )
          if (actor === 'the application')
            await (kind === 'job' ? jobs.cancel(bill, id) : workflows.cancel(flow, id))
          else if (kind === 'job') await operate(rig, 'jobs.cancel', { name: 'bill', id })
          else await operate(rig, 'workflows.cancel', { name: 'flow', id })
          await rig.addInstance(declared)
          await rig.time.advanceUntil(async () =>
            (await listFailed(rig)).some(({ error }) => rangeOf(3, 2).test(error)),
          )
          await retry()
          await rig.time.advanceUntil(() => ledger.ages.length === 4)

          assert.deepEqual(ledger.ages, [1, 0, 3, 2])
        })

    test('an occurrence that gives way runs before later ones that were missed first', async () => {
      const { ledger, bill } = declare('1d')
      ledger.isDown = true
      await using rig = await JobRig.open(engine, { jobs: [bill] })
      await rig.outside().schedule(bill, 'id', yearly)
      await miss(rig, 4)
      await rig.time.advanceUntil(() => rig.count('retrying') === 1)
      // The failing job now belongs to the slot before the missed ones.
      await rig.db.query(`update hf.job
        set context = jsonb_set(context, '{missed,ranges,0,untilMs}', '${Date.UTC(YEAR - 3)}')
        where status = 'failed'`)
      await rig.db.query(`update hf.job_schedule
        set last_slot_at = '${YEAR - 5}-01-01Z', slot_at = '${YEAR - 2}-01-01Z', next_at = now()`)
      ledger.isDown = false

      await rig.time.advanceUntil(() => ledger.ages.length === 2)
      const [failed] = await listFailed(rig)
      await rig.outside().retry(bill, { status: ['failed'] })
      await rig.time.advanceUntil(() => ledger.ages.length === 6)

      assert.match(failed?.error ?? '', rangeOf(5, 2))
      assert.deepEqual(ledger.ages, [1, 0, 5, 4, 3, 2])
      const keys = await rig.db.query(
        `select distinct context->>'idempotencyKey' from hf.job where status = 'completed'`,
      )
      assert.equal(keys.rows.length, 6)
    })

    test('only an explicit option drops occurrences, also in a row of version 0.4', async () => {
      const { ledger, bill } = declare()
      await using rig = await JobRig.open(engine, { jobs: [bill] })
      for (const id of ['chosen', 'old'])
        await rig.outside().schedule(bill, id, { cron: '@yearly', missed: 'latest' })
      await rig.db.query(`update hf.job_schedule set context = '{}' where id = 'old'`)

      await miss(rig, 3)
      await rig.time.advanceUntil(() => ledger.ages.length === 2)

      const { items } = await rig.outside().schedules(bill)
      assert.deepEqual(ledger.ages, [0, 0])
      assert.equal(items[0]?.error, undefined)
      assert.match(items[1]?.error ?? '', rangeOf(3, 1))
    })

    test('a parked occurrence holds up its schedule for a day', async () => {
      const { ledger, bill } = declare()
      await using rig = await JobRig.open(engine, { jobs: [bill] })
      await rig.outside().schedule(bill, 'id', yearly)
      await miss(rig, 0)
      await rig.time.advanceUntil(() => rig.count('completed') === 1)
      const parkSince = async (age: string): Promise<string | null | undefined> => {
        await rig.db.query(`update hf.job
          set status = 'parked', expires_at = null, enqueued_at = now() - interval '${age}'`)
        return (await operate(rig, 'schedules.search')).items[0]?.unfinishedJob
      }

      assert.notEqual(await parkSince('23 hours'), null)
      assert.equal(await parkSince('25 hours'), null)
      await miss(rig, 0)
      await rig.time.advanceUntil(() => ledger.ages.length === 2)
    })

    test('the occurrences between several replacements run, or remain as failed work', async () => {
      const times: string[] = []
      const bill = job(media, database, {
        name: 'bill',
        run: ({ scheduledAt }) => void times.push(scheduledAt?.toISOString().slice(11, 16) ?? ''),
      })
      await using rig = await JobRig.open(engine, { jobs: [bill] })
      await rig.stop()
      for (const minute of [10, 20, 30, 40]) {
        await rig.outside().schedule(bill, 'id', { cron: `${minute} * * * *`, maxCatchUp: 2 })
        await rig.time.advance(3_600_000)
      }

      await rig.addInstance({ jobs: [bill] })
      await rig.time.advanceUntil(() => times.length === 2)
      await rig.outside().retry(bill, { status: ['failed'] })
      await rig.time.advanceUntil(() => times.length === 4)

      assert.deepEqual(
        times.map((time) => time.slice(3)),
        ['30', '40', '10', '20'],
      )
    })
  })
}
