/** `holdfast/hono` threw on import, because the installed Hono was newer than the versions that it listed. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { contract, mount, query, service, sql, system } from 'holdfast/services'
import { honoMiddleware } from 'holdfast/hono'
import { Hono } from 'hono'
import { z } from 'zod'
import manifest from '../../../../package.json' with { type: 'json' }
import { freshPostgresUrl } from '../../../support/databases.ts'

test('a route answers in Hono 5 or later', async (t) => {
  assert.ok(Number.parseInt(manifest.devDependencies.hono, 10) >= 5)
  const ping = query({ input: z.object({}), output: z.string(), http: { route: 'GET /ping' } })
  const claims = service(contract('claims', { ping }), sql(), {
    authorize: { ping: 'anyone' },
    handlers: { ping: () => 'pong' },
  })
  const environment = {
    DATABASE_URL: await freshPostgresUrl(),
    PORT: '0',
    HOLDFAST_LOG_OUTPUT: 'none',
  }
  const mounted = await mount(system('insurance', { services: [claims] }), { environment })
  t.after(() => mounted.drain())

  const response = await new Hono().use(honoMiddleware(mounted)).request('/ping')

  assert.equal(await response.json(), 'pong')
})
