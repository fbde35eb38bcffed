import assert from 'node:assert/strict'
import { once } from 'node:events'
import { after, beforeEach, test } from 'node:test'
import { startTestSystem } from 'holdfast-dev/testing'
import { app } from './app.ts'
import { work } from './jobs.ts'
import { installFakeVendor } from './vendor-fake.ts'

process.env['API_TOKEN'] = 'test'
let effects: string[] = []
installFakeVendor((effect) => effects.push(effect))

// The test kit runs the work on an embedded database, to which it also leads the application's pool.
const kit = await startTestSystem({ ...work, migrations: new URL('schema.sql', import.meta.url) })
const server = app.listen(0, '127.0.0.1')
await once(server, 'listening')
const origin = `http://127.0.0.1:${Object(server.address()).port}`

beforeEach(async () => {
  effects = []
  await kit.reset()
})
after(async () => {
  server.close()
  await kit.stop()
})

const headers = { authorization: 'Bearer test', 'content-type': 'application/json' }

async function placeOrder(product: string): Promise<string> {
  const response = await fetch(`${origin}/orders`, {
    method: 'POST',
    headers: { ...headers, 'idempotency-key': 'key-1' },
    body: JSON.stringify({ product }),
  })
  assert.equal(response.status, 202)
  return Object(await response.json()).id
}

async function readOrder(id: string) {
  return (await fetch(`${origin}/orders/${id}`, { headers })).json()
}

test('a repeated request is charged once, and gets one receipt', async () => {
  const id = await placeOrder('mug')
  assert.equal(await placeOrder('mug'), id)
  await kit.settle()

  assert.deepEqual(await readOrder(id), { product: 'mug', status: 'paid' })
  assert.deepEqual(effects, [
    '/charges {"customer":"ada@example.com","cents":1200}',
    '/mails {"to":"ada@example.com","text":"You have paid $12.00."}',
  ])
})

test('an order fails if the card is declined', async () => {
  const id = await placeOrder('sofa')
  await kit.settle()

  assert.deepEqual(await readOrder(id), { product: 'sofa', status: 'failed' })
  assert.deepEqual(effects, [])
})

test('the routes and the console need a login', async () => {
  assert.equal((await fetch(`${origin}/orders`, { method: 'POST' })).status, 401)
  assert.equal((await fetch(`${origin}/console`)).status, 401)
})
