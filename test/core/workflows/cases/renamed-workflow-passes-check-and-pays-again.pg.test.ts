/**
 * `workflows check` took the old release for another program, and so passed a release that had renamed its only
 * workflow. A repeated `start` then paid again under the new name.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { workflow } from 'holdfast'
import { runCli } from '../../../support/command-line.ts'
import { quick, startRepairs } from '../repair-rig.ts'

const RELEASE = 'test/core/jobs/receipts'

test('the check fails for every name with open runs that the release lacks, unless `--other` has it', async () => {
  const payout = workflow({ ...quick, name: 'payout', run: (w) => w.sleep('month', '30d') })
  const parked = workflow({
    ...quick,
    name: 'parked',
    run: () => Promise.reject(new TypeError('a bug')),
  })
  const ended = workflow({ ...quick, name: 'ended', async run() {} })
  await using app = await startRepairs([payout, parked, ended])
  for (const each of [payout, parked, ended]) await app.worker.workflows.start(each, 'p1')
  await app.until(parked, 'p1', 'parked')
  await app.until(ended, 'p1', 'completed')
  const check = async (...others: string[]): Promise<string> => {
    const options = others.map((name) => `--other=${name}`)
    const { code, out } = await runCli(['workflows', 'check', RELEASE, ...options], {
      DATABASE_URL: app.url,
    })
    return `${code} ${out}`
  }

  assert.match(await check('parked'), /^1 payout {2}p1\n.*storedName: 'payout'.*--other payout/)
  assert.match(await check('payout'), /^1 parked {2}p1\n/)
  assert.match(await check('payout', 'parked'), /^0 /)
})
