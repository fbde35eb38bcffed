/**
 * No request ever met a delayed job between its check and its write.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Flow } from 'holdfast-dev/sim'
import { sweepCase } from '../sweep/sweep-some.ts'

const folder = new URL('../sweep/recycle-bin/', import.meta.url)
const flow: Flow = async (app) => {
  const post = (path: string, json: unknown) =>
    app.fetch(path, { method: 'POST', headers: { 'idempotency-key': crypto.randomUUID() }, json })
  await post('/bin/restore', await (await post('/bin/discard', { content: 'letter' })).json())
}

test('a file that is restored and purged all the same is reported', async () => {
  const wanted = /while the timer/
  const { findings } = await sweepCase(folder, flow, { wanted, hasBug: true })

  assert.match(
    findings.flatMap(({ detail, evidence }) => [detail, ...evidence]).join('\n'),
    /^\+ bin.files .*"purged"/m,
  )
  assert.deepEqual((await sweepCase(folder, flow, { wanted, hasBug: false })).findings, [])
})
