/** The sweep finds the bugs that are planted in workflows: in a compensation, across a deploy, and in a key. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Flow } from 'holdfast-dev/sim'
import { payout } from './double-payout/jobs.ts'
import { publish } from './images/jobs.ts'
import { loan } from './loans/jobs.ts'
import { describeFindings, sweepFolder } from './sweep-some.ts'

const startLoan: Flow = (app) => app.workflows.start(loan, { id: crypto.randomUUID() })

test('a quantity that an aborted run does not restore is reported', async () => {
  const folder = new URL('loans/', import.meta.url)
  const wanted = /cancellation/
  const result = await sweepFolder(folder, startLoan, { wanted, hasBug: true })

  assert.match(describeFindings(result), /shelves.copies is still off by -1/)
  assert.deepEqual((await sweepFolder(folder, startLoan, { wanted, hasBug: false })).findings, [])
})

const publishImage: Flow = (app) => app.workflows.start(publish, { id: crypto.randomUUID() })

test('a row that neither release writes by itself is reported', async () => {
  const folder = new URL('images/', import.meta.url)
  const options = { wanted: /replaces the previous/, previousEntry: new URL('previous.ts', folder) }
  const result = await sweepFolder(folder, publishImage, { ...options, hasBug: true })

  assert.match(describeFindings(result), /^\+ worker.images .*"width":null/m)
  assert.deepEqual(
    (await sweepFolder(folder, publishImage, { ...options, hasBug: false })).findings,
    [],
  )
})

const startPayout: Flow = (app) => app.workflows.start(payout, { id: crypto.randomUUID() })

test('a payout with a new key in each attempt is reported', async () => {
  const folder = new URL('double-payout/', import.meta.url)
  const wanted = /crashes after the call bank.pay/
  const result = await sweepFolder(folder, startPayout, { wanted, hasBug: true })

  assert.match(describeFindings(result), /the effects at bank differ/)
})
