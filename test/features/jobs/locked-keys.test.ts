/** What the application's own transactions can and cannot do to unique keys and to the calls of others. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fromPg, jobsIn } from 'holdfast/node'
import { range, WorkRig } from '../../conformance/work-queue/rig.ts'
import { postgres } from '../../support/databases.ts'
import { jobDriver } from './driver.ts'
import { latest, mail, openProducers, startOn, sweep } from './producer-rig.ts'

test('calls that wait for a locked key do not hold up the others', async () => {
  await using rig = await openProducers()
  const worker = rig.stack.adopt(await startOn(rig.url), (each) => each.drain())
  const client = await rig.connect()
  await client.query('begin')
  await jobsIn(fromPg(client)).enqueue(mail, 0, { uniqueKey: 'held' })
  const waiting = Promise.allSettled(
    range(10).map((n) => worker.jobs.enqueue(mail, n, { uniqueKey: 'held' })),
  )

  await worker.jobs.enqueue(latest, 0)

  await client.query('commit')
  assert.deepEqual(
    (await waiting).filter(({ status }) => status === 'rejected'),
    [],
  )
})

test('a started job that an old snapshot hides is a serialization failure', async () => {
  await using rig = await openProducers()
  const [client, other] = [await rig.connect(), await rig.connect()]
  for (const job of [latest, sweep]) {
    const jobs = jobsIn(fromPg(client))
    await client.query('begin isolation level repeatable read')
    await jobs.enqueue(job, 1, { uniqueKey: 'free' })
    assert.equal((await jobs.list(job)).length, 1)
    await jobsIn(fromPg(other)).enqueue(job, 1, { uniqueKey: 'taken' })
    await other.query(`update hf.job set status = 'scheduled', started_at = now()`)

    await assert.rejects(jobs.enqueue(job, 2, { uniqueKey: 'taken' }), { code: '40001' })
    await client.query('rollback')
  }
})

test('an item that stays locked is tried once a second', async () => {
  await using rig = await WorkRig.open(postgres, jobDriver(), {}, 0)
  await rig.enqueue('a')
  await rig.whileOpen(
    (tx) => tx.query('select from hf.job for update'),
    async () => {
      await rig.addWorker()
      const before = rig.time.roundTrips
      await rig.time.advance(25, 20)
      assert.ok(rig.time.roundTrips - before <= 16, `${rig.time.roundTrips - before} round trips`)
    },
  )
  await rig.time.advance(1_000)
  rig.assertStarted('a')
})

test("the trigger that notifies as the schema's owner refuses another table", async () => {
  await using rig = await openProducers()
  const attack = `create temp table own (channel text, payload text);
    create trigger own after delete on own for each row execute function hf.send_notification();
    insert into own values ('a', 'b'); delete from own`
  await assert.rejects((await rig.connect()).query(attack), { code: '42501' })
})
