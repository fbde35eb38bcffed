/** Notifications were limited by the time of the enqueue, although they are delivered at the commit. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Client } from 'pg'
import { latest, mail, openProducers, trial } from '../producer-rig.ts'
import { autocommit, holdfast } from '../../../support/holdfast.ts'
import { eventually } from '../../../support/eventually.ts'

async function begin(client: Client, start = 'begin'): Promise<void> {
  await client.query(start)
  await holdfast.in(client).jobs.enqueue(mail, 1)
}

test('the commit decides whether to notify', async (t) => {
  await using rig = await openProducers()
  const [listener, one, two] = await Promise.all([rig.connect(), rig.connect(), rig.connect()])
  const payloads: unknown[] = []
  listener.on('notification', ({ payload }) => payloads.push(payload))
  await listener.query('listen "hf.jobs"')
  const hold = (key: string) =>
    two.query(`select pg_advisory_lock('hf.notification'::regclass::int, ${key})`)
  const assertSent = async (...expected: string[]): Promise<void> => {
    await listener.query(`notify "hf.jobs", 'end'`)
    await eventually(async () => payloads.includes('end'))
    assert.deepEqual(payloads.splice(0), [...expected, 'end'])
    assert.equal((await listener.query('table hf.notification')).rowCount, 0)
  }

  await t.test(
    'both of two overlapping transactions notify, and they do not conflict',
    async () => {
      for (let round = 0; round < 20; round += 1) {
        for (const each of [one, two]) await begin(each, 'begin isolation level serializable')
        for (const each of [one, two]) await each.query('commit')
        await assertSent('mail', 'mail')
      }
    },
  )

  await t.test('each name is sent once, unless it is rolled back', async () => {
    await begin(one)
    await holdfast.in(one).jobs.enqueue(mail, 2, { uniqueKey: 'k' })
    await holdfast.in(one).workflows.start(trial, 'a')
    await one.query('savepoint s')
    await holdfast.in(one).jobs.enqueue(latest, 1)
    await one.query(`rollback to s; select hf.enqueue('sweep', '1', 1); commit`)
    await assertSent('mail', 'workflow:trial', 'sweep')
    await holdfast.in(autocommit(one)).workflows.send(trial, 'a', 'paid', 1)
    await assertSent('workflow:trial')
  })

  await t.test('immediate constraints and another role change nothing', async () => {
    await begin(one, 'begin; set constraints all immediate')
    await one.query('set constraints all immediate; set local role pg_monitor')
    await holdfast.in(autocommit(two)).jobs.enqueue(latest, 1)
    await one.query('commit')
    await assertSent('latest', 'mail')
  })

  await t.test('the transaction can be prepared', async () => {
    await begin(one)
    await one.query(`prepare transaction 'enqueue'`)
    await one.query(`commit prepared 'enqueue'`)
    await assertSent()
  })

  await t.test(
    'a second concurrent commit sends an empty payload, and a third nothing',
    async () => {
      await hold(`hashtext('hf.jobs')`)
      await holdfast.in(autocommit(one)).jobs.enqueue(mail, 1)
      await assertSent('')
      await hold(`~hashtext('hf.jobs')`)
      await holdfast.in(autocommit(one)).jobs.enqueue(mail, 1)
      await assertSent()
    },
  )
})
