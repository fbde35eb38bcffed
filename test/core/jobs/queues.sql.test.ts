import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { job } from 'holdfast'
import { engines } from '../../support/databases.ts'
import { database, defaults, JobRig, log, media } from './rig.ts'

const logging = job(media, database, {
  ...defaults,
  run: ({ input, complete }) => complete(({ tx }) => log(tx, input)),
})

for (const engine of engines) {
  suite(`enqueuing jobs on ${engine.name}`, () => {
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
        { delay: 'soon' },
        { delay: new Date(Number.NaN) },
      ]) {
        const batch = [{ input: 'a' }, { input: 'b', ...bad }] as never
        await assert.rejects(
          rig.handle(async ({ jobs }) => void jobs.enqueueMany(logging, batch)),
          { code: 'HF_JOB_INVALID' },
        )
      }
      assert.deepEqual((await rig.outside().list(logging)).items, [])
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
        [
          await other.get(logging, id),
          (await other.list(logging)).items,
          await other.cancel(logging, id),
        ],
        [undefined, [], 'not-found'],
      )
      assert.equal((await other.enqueueMany(logging, [entry]))[0]?.isNew, true)
      assert.equal(await acme.cancel(logging, id), 'canceled')
      const [next] = await acme.enqueueMany(logging, [entry])
      assert.deepEqual(
        (
          await acme.list(logging, { after: (await acme.list(logging, { limit: 1 })).next })
        ).items.map((each) => each.id),
        [id],
      )
      assert.deepEqual(
        (await acme.list(logging, { status: 'scheduled' })).items.map((each) => each.id),
        [next?.id],
      )
    })
  })
}
