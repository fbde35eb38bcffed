/**
 * A client that sends no receipts cannot be given its writes, and its responses say so.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { freshPostgresUrl } from '../../support/databases.ts'
import { startBlog } from '../../support/read-model/running.ts'

test('a read without receipts is marked, and one with them has the write', async () => {
  await using blog = await startBlog(() => freshPostgresUrl(), 'read-your-writes')
  const posted = await fetch(`${blog.origin}/articles`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ names: ['first'] }),
  })
  const receipts = posted.headers.get('holdfast-receipts') ?? assert.fail()
  const plain = await fetch(`${blog.origin}/feed`)
  const read = await fetch(`${blog.origin}/feed`, { headers: { 'holdfast-receipts': receipts } })

  assert.deepEqual(posted.headers.getSetCookie(), [])
  assert.match(plain.headers.get('holdfast-degraded') ?? '', /^stale/)
  assert.deepEqual(await read.json(), ['first'])
  assert.equal(read.headers.get('holdfast-degraded'), null)
  assert.equal(read.headers.get('holdfast-receipts'), `-${receipts}`)
  assert.equal(read.headers.get('cache-control'), 'no-store')
})
