/**
 * The test kit and the simulator with the declarations of a worker.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job, schedule } from 'holdfast'
import { startTestSystem } from 'holdfast-dev/testing'
import { z } from 'zod'
import { migration } from './support.ts'

test('the test kit runs jobs and schedules on the tables of the application', async () => {
  const welcome = job({
    name: 'welcome',
    input: z.string(),
    run: ({ input, complete }) =>
      complete(({ tx }) => tx.defer('insert into mail values ($1)', [input])),
  })
  const purge = schedule({
    name: 'purge',
    cron: '0 3 * * *',
    run: ({ tx }) => tx.defer('delete from mail'),
  })
  const migrations = migration('create table mail (text text)')
  await using app = await startTestSystem({ jobs: [welcome], schedules: [purge], migrations })

  await app.jobs.enqueue(welcome, 'ada', { delay: '1h' })
  await app.advance('2h')
  assert.deepEqual(await app.sql('worker')`table mail`, [{ text: 'ada' }])
  await app.advance('2h')
  assert.deepEqual(await app.sql('worker')`table mail`, [])
})
