/** `channel_binding=require`, against a real server and against one that would intercept the password. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:net'
import { test } from 'node:test'
import { connectPostgres } from '../../../src/core/db/postgres/pool.ts'
import { startManagedPostgres } from '../../support/managed-postgres.ts'

async function connectOnce(url: string): Promise<void> {
  const pool = connectPostgres({ url })
  try {
    const connection = await pool.acquire(30_000)
    connection.release({ broken: false })
  } finally {
    await pool.close()
  }
}

const REFUSAL = { code: 'HF_DB_UNREACHABLE', message: /channel binding is required/ }

test('a server with TLS and SCRAM is accepted, and the same one without TLS is not', async () => {
  await using server = await startManagedPostgres()

  await connectOnce(`${server.url}?channel_binding=require`)
  await connectOnce(`${server.url}?sslmode=no-verify&channel_binding=require`)
  await connectOnce(`${server.adminUrl}?channel_binding=prefer`)

  await assert.rejects(
    connectOnce(`${server.adminUrl}?sslmode=disable&channel_binding=require`),
    REFUSAL,
  )
})

for (const [method, request] of Object.entries({
  'asks for the password': 'R\0\0\0\u0008\0\0\0\u0003',
  'asks for its MD5 hash': 'R\0\0\0\u000C\0\0\0\u0005salt',
  'asks for no password': 'R\0\0\0\u0008\0\0\0\0Z\0\0\0\u0005I',
})) {
  test(`unbound-server-gets-no-password: a server that ${method} gets nothing more`, async (t) => {
    const closed = Promise.withResolvers<number>()
    const server = createServer((client) => {
      let packets = 0
      client.on('data', () => void ((packets += 1) === 1 && client.write(request)))
      client.on('error', () => undefined).on('close', () => closed.resolve(packets))
    })
    await once(server.listen(0, '127.0.0.1'), 'listening')
    t.after(() => void server.close())
    t.mock.property(process, 'env', { ...process.env, PGCHANNELBINDING: 'require' })
    const { port } = Object(server.address())

    await assert.rejects(connectOnce(`postgres://a:b@127.0.0.1:${port}/c?ssl=false`), REFUSAL)

    assert.equal(await closed.promise, 1)
  })
}
