/**
 * Generated clients read their writes on the public port.
 */
import assert from 'node:assert/strict'
import { stripTypeScriptTypes } from 'node:module'
import { test } from 'node:test'
import type { Contract } from 'holdfast/services'
import { generateClient } from '../../../packages/dev/src/codegen/index.ts'
import { freshPostgresUrl } from '../../support/databases.ts'
import { startBlog } from '../../support/read-model/running.ts'
import { articles, buildBlog } from '../../support/read-model/system.ts'

async function connect(origin: string, contract: Contract) {
  const source = stripTypeScriptTypes(generateClient(contract))
  const module = await import(`data:text/javascript,${encodeURIComponent(source)}`)
  return module[`${contract['~contract'].name}Client`]({ origin, deadlineMs: 60_000 })
}

test('generated clients share their receipts, and report those that they could not keep', async () => {
  await using blog = await startBlog(() => freshPostgresUrl(), 'read-your-writes')
  const [writer, reader] = [
    await connect(blog.origin, articles),
    await connect(blog.origin, buildBlog().feed),
  ]
  const postTwelve = (prefix: string) =>
    writer.post({ names: Array.from({ length: 12 }, (_, index) => prefix + index) })

  await Promise.all(['a', 'b'].map(postTwelve))
  const { value, degraded } = await reader.list({})
  assert.equal(String(value).match(/[ab]\d/g)?.length, 24)
  assert.equal(degraded, undefined)

  await Promise.all(['c', 'd', 'e'].map(postTwelve))
  assert.match((await reader.list({})).degraded, /^stale;age=/)
})
