import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { job } from 'holdfast'
import { purge } from '../../../packages/holdfast/src/execution/work/poll.ts'
import { JOB_TABLE } from '../../../packages/holdfast/src/features/jobs/worker.ts'
import { engines } from '../../support/databases.ts'
import { isFull } from '../../support/level.ts'
import { database, defaults, entries, eventually, Gate, JobRig, log, media } from './rig.ts'

const logging = job(media, database, {
  ...defaults,
  concurrency: { perInstance: 1 },
  run: ({ input, complete }) => complete(({ tx }) => log(tx, input)),
})

for (const engine of engines) {
  suite(`queues of jobs on ${engine.name}`, () => {
    test('the copy of a running job that a move brings counts only toward the limit of its key', async () => {
      const limited = job(media, database, {
        ...defaults,
        key: (input) => input,
        concurrency: { max: 1, maxPerKey: 1 },
        run: ({ input, complete }) => complete(({ tx }) => log(tx, input)),
      })
      await using rig = await JobRig.open(engine, { jobs: [limited] })
      await rig.db.query(`insert into hf.shard_bucket values (1, 'incoming', 0)`)
      await rig.db.query(`insert into hf.job (name, tenant, id, key, status, wake_at, bucket)
        values ('encode', '', gen_random_uuid(), 'moving', 'running', now() + interval '1 hour', 1)`)
      await rig.enqueue(limited, 'moving')
      await rig.until(limited, await rig.enqueue(limited, 'own'))
      assert.deepEqual(await rig.lines(), ['own'])
    })

    test('a rollback or an invalid entry enqueues nothing, even without an await', async () => {
      await using rig = await JobRig.open(engine, { jobs: [logging] })
      await assert.rejects(
        rig.handle(({ jobs }) => jobs.enqueue(logging, 'a').then(() => assert.fail('rollback'))),
        /rollback/,
      )
      for (const bad of [
        { input: 1 },
        { priority: 101 },
        { uniqueKey: '' },
        { delay: '-1s' },
        { delay: new Date(Number.NaN) },
      ]) {
        const batch = [{ input: 'a' }, { input: 'b', ...bad }] as never
        await assert.rejects(
          rig.handle(async ({ jobs }) => void jobs.enqueueMany(logging, batch)),
          { code: 'HF_JOB_INVALID' },
        )
      }
      assert.deepEqual(await rig.outside().list(logging), [])
    })

    test('jobs start by priority and then in order, not before their delay, and expire', async () => {
      await using rig = await JobRig.open(engine, { jobs: [logging] })
      await rig
        .outside()
        .enqueueMany(logging, [
          { input: 'never', priority: 9, delay: '1h' },
          { input: 'later', priority: -2, delay: '100ms' },
          { input: 'low', priority: -1 },
          ...entries(3),
          { input: 'high', priority: 1, delay: new Date(0) },
        ])
      await eventually(() => rig.count('completed') === 6)
      assert.deepEqual(await rig.lines(), ['high', '0', '1', '2', 'low', 'later'])
      await rig.db.query(
        `update hf.job set expires_at = expires_at - interval '7 days' where priority >= 0`,
      )
      await purge(rig.db, JOB_TABLE, -Infinity)
      assert.equal((await rig.db.query('select from hf.job')).rowCount, 3)
    })

    test('a tenant has its own jobs and unique keys, and a key is free when its job has finished', async () => {
      await using rig = await JobRig.open(engine, { jobs: [logging] })
      const [acme, other] = [rig.outside('acme'), rig.outside('other')]
      const entry = { input: 'a', uniqueKey: 'k', delay: '1h' } as const
      const racing = (
        await Promise.all([1, 2, 3].map(() => acme.enqueueMany(logging, [entry, entry])))
      ).flat()
      const [id = '', ...more] = new Set(racing.map((each) => each.id))
      assert.deepEqual([more, racing.filter(({ isNew }) => isNew).length], [[], 1])
      assert.deepEqual(
        [await other.get(logging, id), await other.list(logging), await other.cancel(logging, id)],
        [undefined, [], 'not-found'],
      )
      assert.equal((await other.enqueueMany(logging, [entry]))[0]?.isNew, true)
      assert.equal(await acme.cancel(logging, id), 'canceled')
      const [next] = await acme.enqueueMany(logging, [entry])
      assert.deepEqual(
        (await acme.list(logging, { after: next?.id })).map((each) => each.id),
        [id],
      )
      assert.deepEqual(
        (await acme.list(logging, { status: 'scheduled' })).map((each) => each.id),
        [next?.id],
      )
    })

    test('a duplicate replaces a job that has not started, and follows one that has', async () => {
      using gate = new Gate()
      const encode = job(media, database, {
        ...defaults,
        onDuplicate: 'replace',
        concurrency: { max: 1 },
        run: ({ input, complete }) => gate.pass().then(() => complete(({ tx }) => log(tx, input))),
      })
      await using rig = await JobRig.open(engine, { jobs: [encode] })
      await rig.outside().enqueue(encode, 'first', { uniqueKey: 'k', delay: '1h' })
      await rig.outside().enqueueMany(
        encode,
        ['second', 'third'].map((input) => ({ input, uniqueKey: 'k' })),
      )
      await gate.reached
      const { id } = await rig.outside().enqueue(encode, 'fourth', { uniqueKey: 'k' })
      gate.open()
      await rig.until(encode, id)
      assert.deepEqual(await rig.lines(), ['third', 'fourth'])
    })

    test("one tenant's endless jobs, keys and priorities leave room for another", async () => {
      const { promise: ended, resolve: end } = Promise.withResolvers<void>()
      const encode = job(media, database, {
        ...defaults,
        key: (input) => input,
        run: ({ input }) => (input === 'quick' ? undefined : ended),
      })
      await using rig = await JobRig.open(engine, { jobs: [encode] })
      await rig.outside('evil').enqueueMany(
        encode,
        entries(1_000).map(({ input }) => ({ input, priority: 100 })),
      )
      await eventually(() => rig.count('started') >= 15)
      await rig.until(encode, await rig.enqueue(encode, 'quick', 'acme'), 'completed', 'acme')
      assert.equal(rig.count('started'), 16)
      end()
    })

    // A push checks this on PostgreSQL.
    if (isFull || engine.name === 'postgres')
      test('a new worker reaches every key and tenant behind many that are held back', async () => {
        const encode = job(media, database, {
          ...defaults,
          key: (input) => input,
          rate: { maxPerKey: 1, per: '1d' },
          run() {},
        })
        await using rig = await JobRig.open(engine, { jobs: [encode] })
        await rig.stop()
        await rig.outside().enqueueMany(
          encode,
          entries(1_000, (index) => String(index % 500)),
        )
        await rig.db.query('update hf.job set tenant = key, account = key where key::int < 250')
        await rig.addInstance({ jobs: [encode] })
        await eventually(() => rig.count('completed') === 500)
      })
  })
}
