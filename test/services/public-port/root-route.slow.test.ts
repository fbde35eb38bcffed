/** Tests that the public port's own routes do not take the requests of a declared one. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { command, contract, query, service, sql, system } from 'holdfast/services'
import { startTestSystem } from 'holdfast-dev/testing'
import { z } from 'zod'

const [input, output] = [z.object({}), z.string()]
const links = contract('links', {
  home: query({ input, output, http: { route: 'GET /' } }),
  create: command({ input, output, http: { route: 'POST /' } }),
  claim: command({ input: z.object({ name: z.string() }), output, http: { route: 'POST /:name' } }),
})
const linksService = service(links, sql(), {
  authorize: { home: 'anyone', create: 'anyone', claim: 'anyone' },
  handlers: { home: () => 'home', create: () => 'created', claim: ({ input: { name } }) => name },
})

test('the root can be declared, and a write to the path of a health check reaches its handler', async () => {
  await using app = await startTestSystem(system('shop', { services: [linksService] }))
  const send = async (method: string, path: string) => (await app.fetch(path, { method })).json()

  assert.equal(await send('GET', '/'), 'home')
  assert.equal(await send('POST', '/'), 'created')
  assert.equal(await send('POST', '/livez'), 'livez')
  assert.deepEqual(await send('GET', '/livez'), { alive: true })
})
