import assert from 'node:assert/strict'
import { test } from 'node:test'
import { WRAP_NETWORK } from 'holdfast/internal'
import { ManualNetwork } from '../../../../../test/support/manual-world.ts'
import { withHostCheck } from './host-check.ts'

async function statusOf(host: string | undefined): Promise<number> {
  const config = { host: '0.0.0.0', internalHost: 'laptop' }
  const options = withHostCheck({}, config, { HOLDFAST_DEV_ALLOWED_HOSTS: 'a.test, Tunnel.test' })
  const network = options[WRAP_NETWORK](new ManualNetwork())
  const body = new Uint8Array()
  const address = { host: 'localhost', port: 1, isPublic: true }
  const { origin } = await network.listen(address, async () => ({ status: 200, headers: {}, body }))
  const response = await network.send(origin, {
    method: 'GET',
    path: '/',
    headers: host === undefined ? {} : { host },
    body,
    signal: new AbortController().signal,
    responseBytesMax: 1_000,
  })
  return response.status
}

for (const host of [
  'localhost:1',
  'app.localhost',
  '10.0.0.2',
  '[::1]:1',
  'laptop',
  'tunnel.test',
  undefined,
])
  test(`the host ${host} is accepted`, async () => assert.equal(await statusOf(host), 200))

for (const host of ['evil.test:1', 'localhost.evil.test', '127.0.0.1.evil.test', 'notlocalhost'])
  test(`the host ${host} is rejected`, async () => assert.equal(await statusOf(host), 403))
