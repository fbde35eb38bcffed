/**
 * Jobs together with deploys and stricter isolation.
 */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { job } from 'holdfast'
import { poll } from '../../../src/core/queue/poll.ts'
import { JOB_TABLE } from '../../../src/core/jobs/worker.ts'
import { engines } from '../../support/databases.ts'
import { database, defaults, JobRig, log, media } from './rig.ts'

for (const engine of engines) {
  suite(`jobs with other features on ${engine.name}`, () => {
    test('under serializable, the lease covers `complete`, and conflicts repeat nothing else', async () => {
      const db = { ...database, isolation: 'serializable' } as const
      let [runs, conflicts] = [0, 0]
      const encode = job(media, db, {
        ...defaults,
        run({ complete }) {
          runs += 1
          return complete(
            async ({ tx }) => {
              if ((conflicts += 1) < 12)
                await tx.query(`do $$ begin raise serialization_failure; end $$`)
              const { rows } = await tx.query(
                `select 1 from hf.job where wake_at > now() + interval '40 seconds'`,
              )
              await log(tx, `${rows.length} extended`)
            },
            { timeout: '60s' },
          )
        },
      })
      await using rig = await JobRig.open(engine, { jobs: [encode], db })
      await rig.enqueue(encode, 'a')
      await rig.time.advanceUntil(() => rig.count('completed') > 0)
      assert.deepEqual([runs, await rig.lines()], [1, ['1 extended']])
    })

    if (engine.isConcurrent)
      test('a serializable transaction outlasts a heartbeat', async () => {
        let runs = 0
        const encode = job(media, database, {
          ...defaults,
          run: ({ complete, progress }) =>
            complete(
              async ({ tx }): Promise<void> => {
                runs += 1
                await log(tx, 'done')
                progress({ done: runs })
                await rig.time.sleep(1_300)
              },
              { timeout: '30s' },
            ),
        })
        const db = { ...database, isolation: 'serializable' } as const
        await using rig: JobRig = await JobRig.open(engine, { jobs: [encode], db })
        await rig.until(encode, await rig.enqueue(encode, ''))
        assert.equal(runs, 1)
      })

    test('an old release that passes over a job uses up neither its rate nor its key', async () => {
      const options = {
        ...defaults,
        rate: { maxPerKey: 1, per: '1h' },
        onDuplicate: 'replace',
        run() {},
      } as const
      const newer = job(media, database, { ...options, version: 2, upcast: { 1: (old) => old } })
      await using rig = await JobRig.open(engine, { jobs: [job(media, database, options)] })
      await rig.outside().enqueue(newer, 'old', { uniqueKey: 'k' })
      await rig.time.advance(1_000, 2)
      await rig.stop()
      assert.equal((await rig.outside().enqueue(newer, 'new', { uniqueKey: 'k' })).isNew, false)
      await rig.addInstance({ jobs: [newer] })
      await rig.time.advanceUntil(() => rig.count('completed') > 0)
    })

    test("a change from 'ignore' to 'replace' loses no input", async () => {
      const older = job(media, database, { ...defaults, run: ({ retryAfter }) => retryAfter('1h') })
      const newer = job(media, database, { ...defaults, onDuplicate: 'replace', run() {} })
      await using rig = await JobRig.open(engine, { jobs: [older] })
      await rig.outside().enqueue(older, 'old', { uniqueKey: 'k' })
      await rig.time.advanceUntil(() => rig.count('postponed') > 0)
      assert.equal((await rig.outside().enqueue(newer, 'new', { uniqueKey: 'k' })).isNew, true)
    })

    test('ignore-until-finished: a job that a restore has made unfinished again holds its key', async () => {
      let runs = 0
      const sweep = job(media, database, {
        ...defaults,
        onDuplicate: 'ignore-until-finished',
        run: ({ complete }) =>
          complete(async ({ tx }) => {
            if ((runs += 1) === 1) await tx.query('create table backup as select * from hf.job')
          }),
      })
      await using rig = await JobRig.open(engine, { jobs: [sweep] })
      const enqueue = () => rig.outside().enqueue(sweep, 'a', { uniqueKey: 'k' })
      const { id } = await enqueue()
      await rig.until(sweep, id)
      await rig.stop()
      await rig.db.query('delete from hf.job')
      await rig.db.query('insert into hf.job select * from backup')

      assert.deepEqual(await enqueue(), { id, isNew: false })
      await rig.loseLeases()
      await rig.addInstance({ jobs: [sweep] })
      await rig.until(sweep, id)
      assert.deepEqual([runs, (await enqueue()).isNew], [2, true])
    })

    test('a suspect that cannot start holds up its tenant for only a minute', async () => {
      const encode = job(media, database, { ...defaults, run() {} })
      await using rig = await JobRig.open(engine, { jobs: [encode] })
      await rig.stop()
      await rig.outside('acme').enqueue(encode, 'a')
      const countHeldAfter = async (wait: string) => {
        await rig.db.query('update hf.job set crashes = 3, wake_at = now() - $1::text::interval', [
          wait,
        ])
        return (
          await poll(rig.db, JOB_TABLE, {
            queues: [encode],
            fromMs: -Infinity,
            worker: 'a',
            running: [],
            mayTakeOver: true,
          })
        ).heldAccounts.length
      }
      assert.deepEqual([await countHeldAfter('0s'), await countHeldAfter('61s')], [1, 0])
    })

    test('the first error after a long wait is retried', async () => {
      let runs = 0
      const encode = job(media, database, {
        ...defaults,
        retry: { maxDuration: '100ms', maxDelay: '10ms' },
        run: ({ retryAfter }) =>
          (runs += 1) === 1 ? retryAfter('200ms') : assert.notEqual(runs, 2),
      })
      await using rig = await JobRig.open(engine, { jobs: [encode] })
      await rig.enqueue(encode, 'a')
      await rig.time.advanceUntil(() => rig.count('completed') > 0)
    })
  })
}
