/** A failed job kept only its last message, which was often a consequence of the first error. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { hostname } from 'node:os'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { startWorker } from 'holdfast'
import { freshPostgresUrl } from '../../../support/databases.ts'
import { letter, mailing } from '../letters/jobs.ts'
import { eventually } from '../../../support/eventually.ts'

test('jobs show and workflows show print each attempt after its worker has gone', async (t) => {
  const environment = { DATABASE_URL: await freshPostgresUrl(), HOLDFAST_RELEASE: 'v 7' }
  const worker = await startWorker({
    jobs: [letter],
    workflows: [mailing],
    environment,
    onLog() {},
  })
  t.after(() => worker.drain())
  const { id } = await worker.jobs.enqueue(letter, 'c1')
  await worker.workflows.start(mailing, 'c1')
  await eventually(async () => (await worker.jobs.get(letter, id))?.status === 'failed')
  await eventually(async () => (await worker.workflows.get(mailing, 'c1'))?.status === 'failed')
  await worker.drain()

  const folder = fileURLToPath(new URL('../letters/', import.meta.url))
  const cli = ['--conditions=holdfast-src', 'src/cli/main.ts']
  for (const command of [
    ['jobs', 'show', 'letter', id],
    ['workflows', 'show', 'mailing', 'c1'],
  ]) {
    const { stdout } = await promisify(execFile)(process.execPath, [...cli, ...command, folder], {
      env: { ...process.env, ...environment },
    })
    assert.match(
      stdout,
      /#1 .* ms .*trace \w{32}\n.*was rejected\n.*renderAddress[^]*Caused by RangeError[^]*#2 .*\n.*locked/,
    )
    assert.ok(stdout.includes(`on ${hostname()}:${process.pid}  release v 7`), stdout)
  }
})
