/**
 * Tests how running services react when their certificate files change or a certificate expires.
 * The tests mostly wait for reloads, so they run concurrently.
 */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { describe, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { eventually } from '../support/eventually.ts'
import { createCa, type IssuedCertificate, issueFor } from '../support/test-pki.ts'
import { ask, askOn, TlsRig, type TlsService } from '../support/tls-rig.ts'

const [oldCa, newCa] = [await createCa(), await createCa()]

const issueBoth = async (ca: IssuedCertificate) =>
  Promise.all([issueFor('orders', ca), issueFor('payments', ca)])

const lifetimeOf = (isPeer: boolean) => ({ lifetimeMs: isPeer ? 600_000 : 36_000_000 })

/** Starts two requests that the server never answers, and waits until both arrive. */
async function startSlowRequests(client: TlsService, server: TlsService) {
  const outcomes = Array.from({ length: 2 }, async () =>
    ask(client.network, server.origin, { callee: 'payments', path: '/slow' }).catch(
      (error: { code: string; message: string }) =>
        /timeout/.test(error.message) ? 'timeout' : error.code,
    ),
  )
  await eventually(() => server.callers.length === 2, 'both requests have arrived')
  return { outcomes: Promise.all(outcomes) }
}

/** Keeps eight callers busy. None of them retries. */
function startLoad(client: TlsService, server: TlsService) {
  const failures: string[] = []
  const state = { isRunning: true, responses: 0 }
  const callers = Array.from({ length: 8 }, async () => {
    while (state.isRunning) {
      const response = await ask(client.network, server.origin, {
        callee: 'payments',
      }).catch(String)
      if (response !== 'orders') failures.push(response)
      state.responses += 1
    }
  })
  return {
    state,
    async stop() {
      state.isRunning = false
      await Promise.all(callers)
      return failures
    },
  }
}

describe('certificate rotation', { concurrency: true }, () => {
  test('rotating the leaves and then the CA under load fails no request', async () => {
    await using rig = new TlsRig()
    const [first, second, third, last] = [
      await issueBoth(oldCa),
      await issueBoth(oldCa),
      await issueBoth(oldCa),
      await issueBoth(newCa),
    ]
    const orders = await rig.start('orders', first[0], [oldCa])
    const payments = await rig.start('payments', first[1], [oldCa])
    const load = startLoad(orders, payments)
    rig.resources.defer(async () => void (await load.stop()))
    const install = async (
      service: TlsService,
      pair: IssuedCertificate,
      cas: IssuedCertificate[],
    ) => {
      rig.volumes.write(service === orders ? 'orders' : 'payments', pair, cas)
      await eventually(async () => rig.presents(service, pair, pair), 'it is in use')
      const { responses } = load.state
      await eventually(() => load.state.responses > responses + 100, 'calls went through')
    }

    // One side at a time, so that the server closes connections while the client keeps sending.
    await install(payments, second[1], [oldCa])
    await install(orders, second[0], [oldCa])
    await Promise.all([
      install(orders, third[0], [oldCa, newCa]),
      install(payments, third[1], [oldCa, newCa]),
    ])
    await Promise.all([
      install(orders, last[0], [oldCa, newCa]),
      install(payments, last[1], [oldCa, newCa]),
    ])
    const final = await issueBoth(newCa)
    await Promise.all([install(orders, final[0], [newCa]), install(payments, final[1], [newCa])])

    assert.deepEqual(await load.stop(), [])
    assert.equal(await askOn(await rig.connect(payments.origin, second[0])), '')
  })

  test('requests in flight finish when both sides replace their certificates', async () => {
    await using rig = new TlsRig()
    const orders = await rig.start('orders', await issueFor('orders', oldCa), [oldCa])
    const payments = await rig.start('payments', await issueFor('payments', oldCa), [oldCa])
    const { outcomes } = await startSlowRequests(orders, payments)

    for (const [name, service] of Object.entries({ orders, payments })) {
      const pair = await issueFor(name, oldCa)
      rig.volumes.write(name, pair, [oldCa])
      await eventually(async () => rig.presents(service, pair, pair), 'it is in use')
    }
    rig.slow.resolve()

    assert.deepEqual(await outcomes, ['orders', 'orders'])
  })

  for (const side of ['server', 'client'] as const) {
    test(`the ${side} closes open connections when it stops trusting the peer's CA`, async () => {
      await using rig = new TlsRig()
      const [ordersCa, paymentsCa] = side === 'server' ? [oldCa, newCa] : [newCa, oldCa]
      const pairs = {
        orders: await issueFor('orders', ordersCa),
        payments: await issueFor('payments', paymentsCa),
      }
      const orders = await rig.start('orders', pairs.orders, [oldCa, newCa])
      const payments = await rig.start('payments', pairs.payments, [oldCa, newCa])
      const { outcomes } = await startSlowRequests(orders, payments)

      // A broken key must not delay the change of trust (authorities-reload-independently).
      const name = side === 'server' ? 'payments' : 'orders'
      rig.volumes.write(name, { ...pairs[name], key: '' }, [newCa])

      assert.deepEqual(await outcomes, ['HF_CONNECTION_LOST', 'HF_CONNECTION_LOST'])
      await assert.rejects(ask(orders.network, payments.origin, { callee: 'payments' }))
      assert.equal(payments.callers.length, 2)
    })
  }

  test('a half-written, mismatched or foreign file leaves the previous pair in use', async () => {
    await using rig = new TlsRig()
    const [previous, next] = [await issueFor('payments', oldCa), await issueFor('payments', oldCa)]
    const client = await issueFor('orders', oldCa)
    const payments = await rig.start('payments', previous, [oldCa])
    const { certFile, keyFile, caFile } = payments.files
    const damage = [
      [certFile, next.cert.slice(0, 300), /tls\.crt is invalid: a PEM block is incomplete/],
      [certFile, next.cert, /tls\.key is not the key of/],
      [keyFile, next.key.slice(0, 100), /tls\.key is invalid/],
      [caFile, newCa.cert + oldCa.cert.slice(0, 300), /ca\.crt is invalid/],
    ] as const

    for (const [file, text, alert] of damage) {
      writeFileSync(file, text)
      await eventually(() => payments.alerts.some((each) => alert.test(each)), String(alert))
      assert.ok(await rig.presents(payments, previous, client))
      assert.match(await askOn(await rig.connect(payments.origin, client)), /200 OK/)
    }
    assert.ok(!payments.alerts.join('').includes(next.key.slice(30, 60)))
    writeFileSync(keyFile, next.key)
    await eventually(async () => rig.presents(payments, next, client), 'the new pair is in use')
  })
})

for (const side of ['server', 'client'] as const) {
  test(`the ${side} closes open connections when the peer's certificate expires`, async (t) => {
    await using rig = new TlsRig()
    const ordersPair = await issueFor('orders', oldCa, lifetimeOf(side === 'server'))
    const paymentsPair = await issueFor('payments', oldCa, lifetimeOf(side === 'client'))
    const orders = await rig.start('orders', ordersPair, [oldCa])
    const payments = await rig.start('payments', paymentsPair, [oldCa])
    const { outcomes } = await startSlowRequests(orders, payments)
    assert.equal(await Promise.race([outcomes, sleep(600, 'open')]), 'open')

    t.mock.timers.enable({ apis: ['Date'], now: Date.now() + 601_000 })

    assert.deepEqual(await outcomes, ['HF_CONNECTION_LOST', 'HF_CONNECTION_LOST'])
    const [judge, expired] = side === 'server' ? [payments, orders] : [orders, payments]
    assert.match(judge.alerts.join('\n'), /closed a connection with/)
    await eventually(
      () => /has not been renewed/.test(expired.alerts.join()),
      'the owner is alerted',
    )
    const later = ask(orders.network, payments.origin, { callee: 'payments' })
    // OpenSSL does not see the mocked clock, so the error must come from Holdfast's own checks.
    await assert.rejects(later, { code: 'HF_CALL_NOT_SENT' })
  })
}
