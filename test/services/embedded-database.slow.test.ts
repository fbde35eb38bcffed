/** Only the development tools create an embedded database. */
import assert from 'node:assert/strict'
import { mkdirSync, mkdtempDisposableSync, readdirSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { contract, serve, service, sql, system } from 'holdfast/services'
import { runCli } from '../support/command-line.ts'

const orders = service(contract('orders', {}), sql(), { handlers: {} })

const temporaryFolder = () => mkdtempDisposableSync(join(tmpdir(), 'holdfast-embedded-'))

for (const NODE_ENV of ['production', 'development']) {
  test(`a service without a URL refuses to start in ${NODE_ENV}`, async (t) => {
    using folder = temporaryFolder()
    t.mock.property(process, 'env', { ...process.env, HOLDFAST_DEV_EMBEDDED: undefined })
    const environment = {
      NODE_ENV,
      PORT: '0',
      HOST: '127.0.0.1',
      HOLDFAST_DIR: folder.path,
      HOLDFAST_LOG_OUTPUT: 'none',
    }

    await assert.rejects(serve(system('shop', { services: [orders] }), { environment }), {
      code: 'HF_CONFIG_INVALID',
      fix: /DATABASE_URL or DATABASE_URL_ORDERS.*holdfast dev/,
    })
    assert.deepEqual(readdirSync(folder.path), [])
  })
}

test('a command creates no embedded database, and opens none in production', async () => {
  using folder = temporaryFolder()
  const migrate = (NODE_ENV: string) =>
    runCli(['migrate', 'test/support/copied'], {
      NODE_ENV,
      HOLDFAST_DIR: folder.path,
      HOLDFAST_DEV_EMBEDDED: '',
      DATABASE_URL: '',
    })

  assert.match((await migrate('development')).errors, /has no database[^]*Set DATABASE_URL/)
  mkdirSync(join(folder.path, 'db/worker'), { recursive: true })
  assert.match((await migrate('production')).errors, /has no database/)
})
