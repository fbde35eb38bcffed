import assert from 'node:assert/strict'
import { test } from 'node:test'
import { serve } from 'holdfast/services'
import { createTestIssuer } from 'holdfast-dev/tokens'
import { Client } from 'pg'
import { freshPostgresUrl } from '../../support/databases.ts'
import { eventually } from '../../support/eventually.ts'
import { startSeaweedFs } from '../../support/seaweedfs-server.ts'
import { recipe } from '../../../examples/recipes/s3/system.ts'

test('a confirmed file stays, and an abandoned or removed one is deleted', async () => {
  await using stack = new AsyncDisposableStack()
  const [bucket, databaseUrl] = await Promise.all([startSeaweedFs(stack), freshPostgresUrl()])
  const issuer = createTestIssuer()
  const environment = {
    ...issuer.environment,
    PORT: '0',
    DATABASE_URL_DOCUMENTS: databaseUrl,
    HOLDFAST_LOG_OUTPUT: 'none',
    S3_BUCKET_URL: bucket.url,
    S3_REGION: 'us-east-1',
    S3_ACCESS_KEY: bucket.client.accessKeyId,
    S3_SECRET_KEY: bucket.client.secretAccessKey,
  }
  const { origin } = stack.adopt(await serve(recipe, { environment }), (running) => running.drain())
  const send = (method: string, path: string, sub = 'ada') =>
    fetch(`${origin}/documents${path}`, {
      method,
      headers: { authorization: `Bearer ${issuer.token({ sub })}` },
    })
  const upload = async (): Promise<string> => {
    const { id, url, headers } = JSON.parse(await (await send('POST', '?size=4')).text())
    const put = async (body: string) => (await fetch(url, { method: 'PUT', headers, body })).status
    assert.equal((await send('POST', `/${id}/confirmation`)).status, 422)
    assert.deepEqual([await put('too long'), await put('%PDF'), await put('evil')], [403, 200, 412])
    return id
  }
  const [kept, removed, abandoned] = [await upload(), await upload(), await upload()]
  for (const id of [kept, removed]) await send('POST', `/${id}/confirmation`)
  const db = stack.adopt(new Client(databaseUrl), (client) => client.end())
  await db.connect()
  await db.query('update hf.job set wake_at = now()')
  await send('DELETE', `/${removed}`)
  await eventually(
    async () => (await db.query(`select from hf.job where status = 'completed'`)).rowCount === 4,
    'the jobs have run',
  )

  assert.equal(await (await send('GET', `/${kept}`)).text(), '%PDF')
  assert.equal((await send('GET', `/${kept}`, 'ben')).status, 403)
  for (const id of [removed, abandoned])
    assert.equal((await bucket.client.fetch(`${bucket.url}/${id}`)).status, 404)
})
