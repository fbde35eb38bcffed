/**
 * `examples/webhooks` with the real better-auth and standardwebhooks, on PostgreSQL.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { globSync, readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import { Webhook } from 'standardwebhooks'
import { hooks } from '../../../examples/webhooks/system.ts'
import { freshPostgresUrl } from '../../support/databases.ts'
import { freePorts } from '../../support/free-ports.ts'
import { start } from './support.ts'

test('a user signs up, and its endpoint verifies the webhook', async () => {
  const port = await freePorts(2)
  const origin = `http://localhost:${port}`
  await using receiver = createServer().listen(port + 1, '127.0.0.1')
  await using _ = await start(hooks, {
    PORT: String(port),
    DATABASE_URL: await freshPostgresUrl(),
    BETTER_AUTH_SECRET: crypto.randomUUID(),
    BETTER_AUTH_URL: origin,
    HOLDFAST_FETCH_ALLOW: '127.0.0.1',
  })
  let cookie = ''
  const post = (path: string, body: object, more = {}): Promise<Response> => {
    const headers = { 'content-type': 'application/json', origin, cookie, ...more }
    return fetch(origin + path, { method: 'POST', headers, body: JSON.stringify(body) })
  }
  const user = { name: 'Ada', email: 'ada@example.com', password: 'analytical' }
  const message = { type: 'invoice.paid', data: { cents: 500 } }

  assert.equal((await post('/messages', message)).status, 401)
  assert.equal((await post('/api/auth/sign-up/email', user)).status, 200)
  assert.equal((await post('/api/auth/sign-in/email', { ...user, password: 'wrong' })).status, 401)
  const signedIn = await post('/api/auth/sign-in/email', user)
  cookie = signedIn.headers.getSetCookie()[0]?.split(';')[0] ?? ''
  const added = await post('/endpoints', { url: `http://127.0.0.1:${port + 1}/hook` })
  const { secret } = JSON.parse(await added.text())
  const arrival = once(receiver, 'request')
  const send = async () => (await post('/messages', message, { 'idempotency-key': 'k' })).text()
  const sent = await send()
  const [request, response] = await arrival
  const verified = new Webhook(secret).verify(await text(request), request.headers)
  response.setHeader('connection', 'close').end()

  assert.partialDeepStrictEqual(verified, message)
  assert.equal(await send(), sent)
  assert.equal((await post('/api/auth/sign-out', {})).status, 200)
  assert.equal((await post('/messages', message)).status, 401)
})

test('the example has at most 350 lines', () => {
  const files = globSync('examples/webhooks/**/*.{ts,sql}').filter(
    (each) => !each.includes('.test.'),
  )
  const lines = files.flatMap((each) => readFileSync(each, 'utf8').trimEnd().split('\n'))
  assert.ok(files.length > 5 && lines.length <= 350, `${lines.length} lines`)
})
