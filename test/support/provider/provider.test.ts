import assert from 'node:assert/strict'
import { appendFileSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { openChargeLog } from './charge-log-file.ts'
import { ChargeLog } from './charge-log.ts'
import { LOST, type ProviderBehavior, createProvider } from './provider.ts'

const reliable: ProviderBehavior = {
  latencyMsMin: 0,
  latencyMsMax: 0,
  failureRate: 0,
  lossRate: 0,
  centsMax: 1_000,
}

const createMemoryLog = (): ChargeLog => new ChargeLog([], () => undefined)

function charge(key: string | undefined, cents = 500, orderId = 'o1'): Request {
  return new Request('http://provider/charges', {
    method: 'POST',
    body: JSON.stringify({ orderId, cents }),
    headers: key === undefined ? {} : { 'idempotency-key': key },
  })
}

async function json(response: Response | typeof LOST): Promise<unknown> {
  assert.notEqual(response, LOST)
  return response === LOST ? undefined : response.json()
}

test('a repeated key, quoted or not, returns the same charge, and each request is counted', async () => {
  const log = createMemoryLog()
  const handle = createProvider(log, reliable)

  const first = await json(await handle(charge('k1')))
  const again = await json(await handle(charge('"k1"')))

  assert.deepEqual(again, first)
  assert.deepEqual(
    log.list().map(({ key, requests, status }) => ({ key, requests, status })),
    [{ key: 'k1', requests: 2, status: 'authorized' }],
  )
})

test('two concurrent requests with the same key charge once', async () => {
  const log = createMemoryLog()
  const handle = createProvider(log, reliable)

  const [left, right] = await Promise.all([handle(charge('k1')), handle(charge('k1'))])

  assert.deepEqual(await json(left), await json(right))
  assert.equal(log.list().length, 1)
})

test('every request without a key creates a new charge', async () => {
  const log = createMemoryLog()
  const handle = createProvider(log, reliable)

  await handle(charge(undefined))
  await handle(charge(undefined))

  const response = await handle(new Request('http://provider/charges'))
  assert.deepEqual(await json(response), { charges: log.list() })
  assert.deepEqual(
    log.list().map(({ orderId }) => orderId),
    ['o1', 'o1'],
  )
})

test('a retry after a lost response returns the original charge', async () => {
  const log = createMemoryLog()

  const lost = await createProvider(log, { ...reliable, lossRate: 1 })(charge('k1'))
  const retried = await json(await createProvider(log, reliable)(charge('k1')))

  assert.equal(lost, LOST)
  assert.deepEqual(retried, { chargeId: log.list()[0]?.chargeId })
  assert.equal(log.list().length, 1)
})

test('status-500-charged-nothing: a request that fails with 500 charges nothing', async () => {
  const log = createMemoryLog()

  const response = await createProvider(log, { ...reliable, failureRate: 1 })(charge('k1'))

  assert.equal(response === LOST ? 0 : response.status, 500)
  assert.deepEqual(log.list(), [])
})

test('an amount over the limit is declined with card_declined, also on retry', async () => {
  const handle = createProvider(createMemoryLog(), reliable)

  const response = await handle(charge('k1', 1_001))
  const again = await handle(charge('k1', 1_001))

  assert.equal(response === LOST ? 0 : response.status, 402)
  const problem = await json(response)
  assert.deepEqual(problem, {
    status: 402,
    title: 'declined',
    code: 'card_declined',
    reason: '1001 cents are over the limit of 1000',
  })
  assert.deepEqual(await json(again), problem)
})

test('one-charge-per-key: a key reused with a different amount is rejected and charges nothing', async () => {
  const log = createMemoryLog()
  const handle = createProvider(log, reliable)

  await handle(charge('k1', 500))
  const response = await handle(charge('k1', 600))

  assert.equal(response === LOST ? 0 : response.status, 409)
  assert.deepEqual(
    log.list().map(({ cents }) => cents),
    [500],
  )
})

/** Authorizes a charge, and returns a function that captures or voids it and returns the status. */
async function authorize(log: ChargeLog, key: string, cents = 500) {
  const handle = createProvider(log, reliable)
  await handle(charge(key, cents, key))
  return async (action: 'capture' | 'void'): Promise<number> => {
    const url = `http://provider/charges/${log.find(key)?.chargeId}/${action}`
    const response = await handle(new Request(url, { method: 'POST' }))
    return response === LOST ? 0 : response.status
  }
}

test('authorization-settles-once: a charge is captured or voided once, and never both', async () => {
  const log = createMemoryLog()
  const [first, second] = [await authorize(log, 'k1'), await authorize(log, 'k2')]

  const captured = [await first('capture'), await first('capture'), await first('void')]
  const voided = [await second('void'), await second('void'), await second('capture')]

  assert.deepEqual([...captured, ...voided], [200, 200, 402, 200, 200, 402])
  assert.deepEqual(log.captured(), [log.find('k1')])
})

test('an authorization that is repeated after the void puts no new hold on the card', async () => {
  const log = createMemoryLog()
  const finish = await authorize(log, 'k1')
  await finish('void')

  await authorize(log, 'k1')

  assert.deepEqual(
    log.list().map(({ status }) => status),
    ['voided'],
  )
})

test('the statement lists captures in order, starting at the cursor', async () => {
  const log = createMemoryLog()
  const [first, second] = [await authorize(log, 'k1'), await authorize(log, 'k2')]
  await second('capture')
  await first('capture')

  const response = await createProvider(log)(new Request('http://provider/statement?after=1'))

  assert.deepEqual(await json(response), { lines: [log.find('k1')], next: 2 })
})

for (const body of [
  '',
  'no json',
  '[]',
  'null',
  '{"orderId":"o1"}',
  '{"orderId":"o1","cents":-1}',
]) {
  test(`the body '${body}' is rejected with 400 and charges nothing`, async () => {
    const log = createMemoryLog()
    const request = new Request('http://provider/charges', { method: 'POST', body })

    const response = await createProvider(log, reliable)(request)

    assert.equal(response === LOST ? 0 : response.status, 400)
    assert.deepEqual(log.list(), [])
  })
}

test('the charge log survives a restart and drops a truncated entry', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'provider-'))
  try {
    const file = join(folder, 'charge-log', 'charges.jsonl')
    const before = openChargeLog(file)
    await createProvider(before, reliable)(charge('k1'))
    appendFileSync(file, '{"key":"k2","charge":{"chargeId":"ch_tör')

    const after = openChargeLog(file)
    assert.deepEqual(after.list(), before.list())

    await createProvider(after, reliable)(charge('k3'))
    assert.deepEqual(openChargeLog(file).list(), after.list())
    assert.equal(readFileSync(file, 'utf8').split('\n').length, 3)
  } finally {
    rmSync(folder, { recursive: true })
  }
})
