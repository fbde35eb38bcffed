import assert from 'node:assert/strict'
import { once } from 'node:events'
import { after, beforeEach, describe, mock, test } from 'node:test'
import { startTestSystem } from 'holdfast-dev/testing'
import { z } from 'zod'
import { app } from './app.ts'
import { work } from './jobs.ts'
import { createVendor } from './vendor.ts'

const BALANCE = 1_000_000
const SMALL = { iban: 'DE89', cents: 2_500 }
const LARGE = { iban: 'DE89', cents: 250_000 }

let vendor = createVendor()
const realFetch = fetch
const realVendorUrl = process.env['VENDOR_URL']
process.env['VENDOR_URL'] = 'https://vendor.example'
const fakeFetch = mock.method(globalThis, 'fetch', (url: URL, init: RequestInit) =>
  vendor.request(url, init),
)

const kit = await startTestSystem(
  { ...work, migrations: new URL('schema.sql', import.meta.url) },
  {
    allow: {
      errors: ['worker:payout/pay', 'worker#sendMail'].map((operation) => ({
        operation,
        error: /with 503/,
      })),
    },
  },
)
const server = app.listen(0, '127.0.0.1')
await once(server, 'listening')
const origin = `http://127.0.0.1:${Object(server.address()).port}`

after(async () => {
  server.close()
  // The kit wraps `fetch` while it runs, so it must stop first.
  await kit.stop()
  fakeFetch.mock.restore()
  if (realVendorUrl === undefined) delete process.env['VENDOR_URL']
  else process.env['VENDOR_URL'] = realVendorUrl
})

async function post(path: string, user: string, body = {}, key = 'key-1') {
  const headers = { 'content-type': 'application/json', 'x-user': user, 'idempotency-key': key }
  return realFetch(origin + path, { method: 'POST', headers, body: JSON.stringify(body) })
}

async function requestPayout(body: object, key?: string) {
  const response = await post('/payouts', 'ada', body, key)
  assert.equal(response.status, 202)
  return z.object({ id: z.string() }).parse(await response.json()).id
}

async function readLedger() {
  const Ledger = z.object({ transfers: z.array(z.unknown()), mails: z.array(z.unknown()) })
  return Ledger.parse(await (await vendor.request('/ledger')).json())
}

/** Returns what the application has debited and recorded, beside what the vendor has paid. */
async function readMoney() {
  const [account] = await kit.sql('worker')`select balance from accounts where id = 'ada'`
  const rows = await kit.sql(
    'worker',
  )`select coalesce(reason, status) as it from payouts order by 1`
  return {
    debited: BALANCE - Number(account?.['balance']),
    outcomes: rows.map((row) => row['it']),
    transfers: (await readLedger()).transfers,
  }
}

describe('payouts', () => {
  beforeEach(async () => {
    vendor = createVendor()
    await kit.reset()
  })

  test('a repeated request is paid once, and its owner gets one mail', async () => {
    const id = await requestPayout(SMALL)
    assert.equal(await requestPayout(SMALL), id)
    await kit.settle()

    assert.deepEqual(await readMoney(), { debited: 2_500, outcomes: ['paid'], transfers: [SMALL] })
    assert.deepEqual((await readLedger()).mails, [{ to: 'ada', text: `Payout ${id}: paid` }])
  })

  test('a large payout waits until another user approves it', async () => {
    const id = await requestPayout(LARGE)
    assert.equal((await post(`/payouts/${id}/approval`, 'ada')).status, 409)
    await kit.advance('1d')
    assert.deepEqual(await readMoney(), { debited: 250_000, outcomes: ['pending'], transfers: [] })
    assert.deepEqual((await readLedger()).mails, [{ to: 'approvers', text: 'Pending: 1' }])

    assert.equal((await post(`/payouts/${id}/approval`, 'grace')).status, 200)
    await kit.settle()
    assert.deepEqual(await readMoney(), {
      debited: 250_000,
      outcomes: ['paid'],
      transfers: [LARGE],
    })
  })

  test('a payout that is not approved in three days is refunded', async () => {
    const id = await requestPayout(LARGE)
    await kit.advance('73h')

    assert.equal((await post(`/payouts/${id}/approval`, 'grace')).status, 409)
    assert.deepEqual(await readMoney(), { debited: 0, outcomes: ['not_approved'], transfers: [] })
  })

  test('a payout that is declined, or exceeds the balance, costs nothing', async () => {
    await requestPayout({ ...SMALL, iban: 'CLOSED' })
    await requestPayout({ ...SMALL, cents: BALANCE + 1 }, 'key-2')
    await kit.settle()

    const outcomes = ['declined', 'insufficient_funds']
    assert.deepEqual(await readMoney(), { debited: 0, outcomes, transfers: [] })
  })

  test('a payout is paid once after an outage and a lost response', async () => {
    await vendor.request('/mode/down', { method: 'PUT' })
    await requestPayout(SMALL)
    await kit.advance('10m')
    assert.deepEqual(await readMoney(), { debited: 2_500, outcomes: ['processing'], transfers: [] })

    await vendor.request('/mode/flaky', { method: 'PUT' })
    await kit.advance('2h')
    assert.deepEqual(await readMoney(), { debited: 2_500, outcomes: ['paid'], transfers: [SMALL] })
    assert.equal((await readLedger()).mails.length, 1)
  })
})
