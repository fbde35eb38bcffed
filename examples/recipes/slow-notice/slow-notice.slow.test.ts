import assert from 'node:assert/strict'
import { test } from 'node:test'
import { startTestSystem } from 'holdfast-dev/testing'
import { latency } from '../latency.ts'
import { applyForLoan, bureau, check, mailer, notice } from './jobs.ts'

const migrations = new URL('./migrations/', import.meta.url)

test('only a slow call gets a notice, and it still runs once', async (t) => {
  let calls = 0
  t.mock.method(bureau, 'score', (id: string) =>
    latency(id === 'slow' ? 300_000 : 1_000).then(() => (calls += 1)),
  )
  const notices = t.mock.method(mailer, 'sendDelayNotice')
  await using app = await startTestSystem({ jobs: [check, notice], migrations })
  for (const id of ['fast', 'slow']) await applyForLoan(app, id)
  await app.advance('10m')

  assert.deepEqual(
    notices.mock.calls.map((call) => call.arguments[0]),
    ['slow'],
  )
  assert.deepEqual([calls, (await app.sql('worker')`select from checks`).length], [2, 2])
})
