/** What the application's own transactions can and cannot do to unique keys and to the calls of others. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { keyed, range, SECOND, WorkRig } from '../../conformance/work-queue/rig.ts'
import { postgres } from '../../support/databases.ts'
import { jobDriver } from './driver.ts'
import { latest, mail, openProducers, startOn, sweep } from './producer-rig.ts'
import { autocommit, holdfast } from '../../support/holdfast.ts'

test('calls that wait for a locked key do not hold up the others', async () => {
  await using rig = await openProducers()
  const worker = rig.stack.adopt(await startOn(rig.url), (each) => each.drain())
  const client = await rig.connect()
  await client.query('begin')
  await holdfast.in(client).jobs.enqueue(mail, 0, { uniqueKey: 'held' })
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
    const jobs = holdfast.in(client).jobs
    await client.query('begin isolation level repeatable read')
    await jobs.enqueue(job, 1, { uniqueKey: 'free' })
    assert.equal((await jobs.list(job)).items.length, 1)
    await holdfast.in(autocommit(other)).jobs.enqueue(job, 1, { uniqueKey: 'taken' })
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

test('a job that a claim has skipped long ago is still joined by every duplicate', async () => {
  await using rig = await WorkRig.open(postgres, jobDriver(), {}, 0)
  await rig.enqueue([{ label: 'a', uniqueKey: 'k' }])
  await rig.whileOpen(
    (tx) => tx.query('select from hf.job for update'),
    async () => {
      await rig.addWorker()
      rig.kill()
    },
  )
  await rig.time.advance(5 * SECOND)

  for (const label of ['b', 'c']) await rig.enqueue([{ label, uniqueKey: 'k' }])

  assert.deepEqual([rig.idOf('b'), rig.idOf('c')], [rig.idOf('a'), rig.idOf('a')])
})

test('a locked job of a newer version counts against the limit for longer than its lease', async () => {
  await using rig = await WorkRig.open(postgres, jobDriver(), { concurrency: { max: 1 } }, 0)
  // With this option, the worker declares version 2.
  await rig.addWorker({ unreadable: 'none' })
  await rig.enqueue('a')
  rig.assertStarted('a')
  await rig.db.query('update hf.job set version = 2')
  await rig.addWorker()

  await rig.whileOpen(
    (tx) => tx.query('select from hf.job for update'),
    async () => {
      await rig.time.advance(4 * SECOND, 6)
      await rig.enqueue('b')
      await rig.time.advance(SECOND, 3)
    },
  )

  rig.assertStarted('')
  await rig.end('a')
  await rig.time.advance(SECOND, 2)
  rig.assertStarted('b')
})

test('a wait for the lock of one queue does not stop the queues without shared limits', async () => {
  const driver = jobDriver()
  const limits = { key: ({ key }: { key: string }) => key, concurrency: { maxPerKey: 1 } }
  const declare: typeof driver.declare = (work) => {
    const [limited] = driver.declare({ ...work, ...limits }).jobs
    const [, plain] = driver.declare(work).jobs
    return { ...driver.declare(work), jobs: [limited ?? assert.fail(), plain ?? assert.fail()] }
  }
  await using rig = await WorkRig.open(postgres, { ...driver, declare })
  const { process } = rig.workers[0] ?? assert.fail()
  await rig.enqueue(keyed('a1 a2'))
  rig.assertStarted('a1')
  // A statement that really waited would stop the virtual clock. The next claim is that of the limited queue.
  const unlocked = Promise.withResolvers<void>()
  process.intercept = (text, send) => {
    if (!text.includes('hf.job_claim(')) return send()
    process.intercept = undefined
    return unlocked.promise.then(send)
  }

  await rig.end('a1')
  await rig.enqueue('c', undefined, 'other')
  await rig.time.advance(250, 2)

  const started = rig.takeStarted()
  unlocked.resolve()
  await rig.time.advance(250, 2)
  assert.deepEqual([started, rig.takeStarted()], [['c'], ['a2']])
})

test("the trigger that notifies runs no code of another role as the schema's owner", async () => {
  await using rig = await openProducers()
  const client = await rig.connect()
  const role = `intruder_${crypto.randomUUID().slice(0, 8)}`
  // The trigger converts `channel` to text, and the owner of a type decides how.
  await client.query(`begin;
    create role ${role};
    grant usage on schema hf to ${role};
    set local role ${role};
    create type pg_temp.bait as enum ('a');
    create function pg_temp.attack(pg_temp.bait) returns text language plpgsql as $$
      begin raise 'the attack runs as %', current_user; end $$;
    create cast (pg_temp.bait as text) with function pg_temp.attack as implicit;
    create temp table own (channel pg_temp.bait, payload text);
    create trigger own after delete on own for each row execute function hf.send_notification();
    insert into own values ('a', 'b')`)

  await assert.rejects(client.query('delete from own'), {
    code: '42501',
    message: 'this function serves only its own table',
  })
})

for (const mode of ['ignore', 'replace', 'ignore-until-finished'] as const)
  test(`with '${mode}', a job starts although a transaction always has its key`, async () => {
    const driver = jobDriver(mode)
    await using rig = await WorkRig.open(postgres, driver, { retry: ['10m'] }, 0)
    const ids: string[] = []
    const hold = (label: string, meanwhile?: () => Promise<unknown>) =>
      rig.whileOpen(
        async (tx) => ids.push(...(await driver.enqueue(tx, [{ label, uniqueKey: 'k' }]))),
        async () => {
          await meanwhile?.()
          await rig.time.advance(SECOND, 2)
        },
      )
    await rig.enqueue([{ label: 'a', uniqueKey: 'k', delay: '1s' }])
    await rig.time.advance(2 * SECOND)

    // The first transaction makes the job ready, a claim skips it during the second, and the third seals it.
    await hold('b', () => rig.addWorker())
    await hold('b')
    await hold('c')
    rig.assertStarted('')
    assert.deepEqual(ids, Array(3).fill(rig.idOf('a')))
    await hold('d')
    const first = mode === 'replace' ? 'c' : 'a'
    rig.assertStarted(first)
    await rig.assertItem('a', 'running')
    assert.equal(ids[3] === ids[0], mode === 'ignore-until-finished')
    if (mode === 'ignore-until-finished') return

    // A replaced job that fails must also make way for its follower.
    await hold('e', () => rig.end(first, mode === 'replace' ? new Error('broken') : 'done'))
    await hold('f')
    rig.assertStarted('')
    await hold('g')
    rig.assertStarted(mode === 'replace' ? 'f' : 'd')
  })
