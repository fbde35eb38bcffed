/** A job with a unique key starts after each transaction that has asked for it. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Job, job, type JobWriter, type SqlExecutor } from 'holdfast'
import {
  database,
  defaults,
  log,
  mail,
  type SimulatedJobs,
  simulateJobs,
  sleep,
} from './simulated-rig.ts'
import { byLevel } from '../../support/level.ts'

const KEY = { uniqueKey: 'document' }

for (const onDuplicate of ['ignore', 'replace'] as const) {
  for (const [earlier, delay, seen] of [
    ['becomes due', '2s', [1]],
    ['ends', '0s', [0, 1]],
  ] as const)
    test(`${onDuplicate}: a job sees a change during whose transaction the earlier job ${earlier}`, async () => {
      const counts: number[] = []
      const reindex = job(mail, database, {
        ...defaults,
        onDuplicate,
        async run({ read }) {
          counts.push((await read((tx) => tx.query('select line from log'))).rowCount)
          await sleep(2_000)
        },
      })
      await simulateJobs(reindex, async (rig) => {
        await rig.handle(({ jobs }) => jobs.enqueue(reindex, 0, { ...KEY, delay }))
        await sleep(1_000)
        await rig.handle(async ({ tx, jobs }) => {
          await log(tx, 'changed')
          await jobs.enqueue(reindex, 0, KEY)
          await sleep(3_000)
        })
        await sleep(5_000)
        assert.deepEqual(counts, seen)
      })
    })

  // `unique-keys.pg.test.ts` checks `complete` on a push.
  for (const place of byLevel({ push: ['transaction'], full: ['complete', 'transaction'] }))
    test(`${onDuplicate}: a job enqueues its own successor in ${place}`, async () => {
      const sync: Job<number> = job(mail, database, {
        ...defaults,
        onDuplicate,
        run: ({ input: page, complete, transaction }) => {
          const work = async ({
            tx,
            jobs,
          }: {
            tx: SqlExecutor
            jobs: JobWriter
          }): Promise<void> => {
            await log(tx, page)
            if (page < 5) await jobs.enqueue(sync, page + 1, KEY)
          }
          return place === 'complete' ? complete(work) : transaction(work)
        },
      })
      await simulateJobs(sync, async (rig) => {
        await rig.handle(({ jobs }) => jobs.enqueue(sync, 1, KEY))
        await sleep(10_000)
        assert.deepEqual(await rig.lines(), ['1', '2', '3', '4', '5'])
      })
    })
}

test('ignore-until-finished: no job follows one that is running or waits for a retry', async () => {
  const started: number[] = []
  const sweep = job(mail, database, {
    ...defaults,
    onDuplicate: 'ignore-until-finished',
    retry: ['10s'],
    async run({ input }) {
      started.push(input)
      await sleep(2_000)
      if (started.length === 1) throw new Error('the vendor is down')
    },
  })
  const script = async (rig: SimulatedJobs): Promise<void> => {
    const areNew: boolean[] = []
    for (const [input, thenMs] of [1_000, 3_000, 30_000, 0].entries()) {
      await rig.handle(async ({ jobs }) => {
        areNew.push((await jobs.enqueue(sweep, input, KEY)).isNew)
      })
      await sleep(thenMs)
    }
    assert.deepEqual(areNew, [true, false, false, true])
    await sleep(5_000)
    assert.deepEqual(started, [0, 0, 3])
  }
  await simulateJobs(sweep, script, { allowed: /the vendor is down/ })
})
