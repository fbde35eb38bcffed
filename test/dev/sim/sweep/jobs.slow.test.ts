/** The sweep finds the bugs that are planted in jobs, and passes the same jobs without them. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Flow } from 'holdfast-dev/sim'
import { record } from './meters/jobs.ts'
import { ship } from './parcels/jobs.ts'
import { describeFindings, sweepFolder } from './sweep-some.ts'

const shipParcel: Flow = (app) => app.jobs.enqueue(ship, { address: 'Main Street' })

test('a call of a dependency that a crash repeats is reported', async () => {
  const folder = new URL('parcels/', import.meta.url)
  const wanted = /the call courier.ship/
  const result = await sweepFolder(folder, shipParcel, { wanted, hasBug: true })

  assert.match(describeFindings(result), /the effects at courier differ/)
  assert.deepEqual((await sweepFolder(folder, shipParcel, { wanted, hasBug: false })).findings, [])
})

const discardAndRestore: Flow = async (app) => {
  const post = (path: string, json: unknown) =>
    app.fetch(path, { method: 'POST', headers: { 'idempotency-key': crypto.randomUUID() }, json })
  await post('/bin/restore', await (await post('/bin/discard', { content: 'letter' })).json())
}

test('a file that is restored and purged all the same is reported', async () => {
  const folder = new URL('recycle-bin/', import.meta.url)
  const wanted = /while the timer/
  const result = await sweepFolder(folder, discardAndRestore, { wanted, hasBug: true })

  assert.match(describeFindings(result), /^\+ bin.files .*"purged"/m)
  assert.deepEqual(
    (await sweepFolder(folder, discardAndRestore, { wanted, hasBug: false })).findings,
    [],
  )
})

const recordUnits: Flow = (app) => app.jobs.enqueue(record, { units: 2 })

test('a job may read through its pool, and a write through it is reported as repeated', async () => {
  const folder = new URL('meters/', import.meta.url)
  const wanted = /crashes/
  const result = await sweepFolder(folder, recordUnits, { wanted, hasBug: true })

  assert.match(describeFindings(result), /^\+ worker.meters .*"total":12/m)
  assert.deepEqual((await sweepFolder(folder, recordUnits, { wanted, hasBug: false })).findings, [])
})
