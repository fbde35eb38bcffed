/**
 * Tests how `holdfast dev` serves stubs: on real ports, with state that survives a restart.
 */
import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { mkdtempDisposable } from 'node:fs/promises'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { external, system } from 'holdfast/services'
import { readConfig } from 'holdfast/internal'
import { stub } from 'holdfast-dev/testing'
import { Stripe } from 'stripe'
import { openStubFile } from '../../packages/dev/src/cli/dev/stub-file.ts'
import { startStubs } from '../../packages/dev/src/cli/dev/stubs.ts'
import { stripe } from '../dev/testing/stripe/contract.ts'
import { shop } from '../dev/testing/stripe/system.ts'

const createFolder = async () => mkdtempDisposable(join(tmpdir(), 'holdfast-stubs-'))

test('the Stripe SDK reaches the stub, whose state and keys survive a restart', async () => {
  await using folder = await createFolder()
  const config = readConfig({ PORT: '0', HOLDFAST_DIR: folder.path }, shop)
  const startAndPay = async (orderId: string): Promise<string> => {
    const stubs = await startStubs(shop, config, () => {})
    try {
      const { hostname: host, port } = new URL(stubs.variables['HOLDFAST_URL_STRIPE'] ?? '')
      const sdk = new Stripe('sk_test_stub', { host, port, protocol: 'http' })
      const intent = { amount: 500, currency: 'usd', metadata: { orderId } }
      return (await sdk.paymentIntents.create(intent, { idempotencyKey: orderId })).id
    } finally {
      await stubs.stop()
    }
  }

  const ids = [await startAndPay('o1'), await startAndPay('o1'), await startAndPay('o2')]
  assert.deepEqual(ids, ['pi_1', 'pi_1', 'pi_2'])
})

/** A lookup that never answers keeps the traffic on this machine. */
const dial = (host: string) => connect({ host, port: 443, lookup() {} }).destroy()

test('while a stub runs, nothing connects to the domain of its provider', async () => {
  await using folder = await createFolder()
  const config = readConfig({ PORT: '0', HOLDFAST_DIR: folder.path }, shop)

  const stubs = await startStubs(shop, config, () => {})
  try {
    assert.throws(() => dial('api.stripe.invalid'), /stub of 'stripe' is running/)
    dial('stripe.example.invalid')
  } finally {
    await stubs.stop()
  }
  dial('api.stripe.invalid')
})

test('a configured URL takes precedence, and a module without a stub is rejected', async () => {
  const url = new URL('../dev/testing/stripe/contract.ts', import.meta.url)
  const wrong = system('shop', {
    services: shop.services,
    external: [external(stripe, { stub: url })],
  })
  const start = async (variables: object) =>
    startStubs(wrong, readConfig({ PORT: '0', ...variables }, wrong), () => {})

  assert.deepEqual((await start({ HOLDFAST_URL_STRIPE: 'https://stripe.example' })).variables, {})
  await assert.rejects(start({}), /exports 0 stubs of 'stripe'/)
})

test('state that does not match the stub is set aside, and state that cannot be saved is reported', async () => {
  await using folder = await createFolder()
  const file = join(folder.path, 'stripe')
  const reports: string[] = []
  const open = (state: () => unknown) =>
    openStubFile(stub(stripe, { state, handlers: {} }), file, (line) => reports.push(line))
  class Counter {
    count = 0
  }

  open(() => ({ old: true })).save()
  const changed = open(() => new Counter())
  changed.save()

  assert.ok(changed.memory.state instanceof Counter)
  assert.deepEqual([existsSync(file), existsSync(`${file}.old`)], [false, true])
  assert.match(reports.join('\n'), /does not match the stub.*\n.*not plain data/)
})
