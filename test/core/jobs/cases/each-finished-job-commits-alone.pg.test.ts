/**
 * Each job that returned without a transaction had its own statement and commit.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job } from 'holdfast'
import { z } from 'zod'
import { startCountedWorker } from '../counted-worker.ts'
import { entries } from '../rig.ts'

test('at most 100 transactions complete a backlog of 500 jobs, each with its own result', async () => {
  const echo = job({
    name: 'echo',
    input: z.string(),
    result: z.string(),
    run: ({ input }) => input,
  })
  await using rig = await startCountedWorker([echo])

  await rig.jobs.enqueueMany(echo, entries(500))
  await rig.time.notify()

  const completed = `from hf.job where status = 'completed' and result::text = input::text`
  assert.equal(await rig.selectNumber(`select count(*) ${completed}`), 500)
  const commits = await rig.selectNumber(`select count(distinct xmin::text) ${completed}`)
  assert.ok(commits <= 100, `${commits} transactions`)
})

test('each job of a group has its own fence', async () => {
  const gate = Promise.withResolvers<void>()
  const wait = job({ name: 'wait', run: () => gate.promise })
  await using rig = await startCountedWorker([wait])
  await rig.jobs.enqueueMany(wait, entries(5))
  await rig.time.notify()

  for (const [index, change] of [`owner = 'other'`, 'is_canceled = true', 'commits = -1'].entries())
    await rig.db.query(`update hf.job set ${change} where input::text = '"${index}"'`)
  gate.resolve()
  await rig.time.settle()

  const { rows } = await rig.db
    .query(`select string_agg(input #>> '{}', ' ' order by input::text) as jobs
    from hf.job where status = 'completed' and attempt_history is null group by xmin::text`)
  assert.deepEqual(rows, [{ jobs: '3 4' }])
})
