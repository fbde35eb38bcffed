/** `holdfast console` needed the admin port of a running instance, so it showed no work while all were down. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { consoleRequest } from '../support/console-request.ts'
import { startPostgres } from '../support/postgres-server.ts'
import { startCommand } from './console-process.ts'
import { plantWork } from './console-work.ts'

test('the console shows and repairs work with only DATABASE_URL', async (t) => {
  const server = await startPostgres()
  t.after(() => server.stop())
  const {
    jobs: [id = ''],
    runs,
  } = await plantWork(server.url)
  await using command = await startCommand(
    new URL('.', import.meta.url),
    ['console', '--port', '0', '--by', 'ada'],
    { DATABASE_URL: server.url },
  )
  const failed = { service: 'worker', name: 'letter', id }

  assert.equal((await command.call('GET /api/jobs', failed)).items[0]?.status, 'failed')
  // The other two are a child, and a run that has only received an event.
  assert.equal((await command.call('GET /api/workflows')).items.length, runs.length + 2)
  assert.match(JSON.stringify(await command.call('GET /api/schedules')), /nightly/)
  assert.equal((await command.call('GET /api/dead-letters')).groups[0]?.count, 1)
  assert.equal((await command.call('GET /api/status')).counts.deadLetters, 1)
  assert.equal((await fetch(consoleRequest(command.origin, 'GET /api/status'))).status, 401)

  const { revision } = await command.call('GET /api/job', failed)
  await command.call('POST /api/jobs/retry', { ...failed, revision })
  assert.equal((await command.call('GET /api/audit')).entries[0]?.actor, 'ada')
})
