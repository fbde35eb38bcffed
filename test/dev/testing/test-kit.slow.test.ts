/**
 * Tests `startTestSystem` with `node:test`.
 */
import assert from 'node:assert/strict'
import { after, beforeEach, suite, test } from 'node:test'
import { replace } from 'holdfast'
import { startTestSystem, stub } from 'holdfast-dev/testing'
import { bankStub } from './bank-stub.ts'
import { lodging, greeting, hotel, mail } from './system.ts'

const principal = { id: 'ada', tenant: 'acme' }
const booking = { id: 'b1', cents: 100 }

suite('a whole system', async () => {
  const app = await startTestSystem(hotel)
  const ada = app.client(lodging, { principal })
  const lines = async (service: string): Promise<unknown[]> =>
    (await app.sql(service)`select line from log order by id`).map(({ line }) => line)
  beforeEach(() => app.reset())
  after(() => app.stop())

  test('a client and a public request act as the given user and tenant', async () => {
    const headers = { authorization: `Bearer ${app.token({ sub: 'ben', org: 'beta' })}` }

    assert.equal(await ada.whoami({}), 'hello ada of acme')
    assert.equal(await (await app.fetch('/me', { headers })).json(), 'hello ben of beta')
    assert.equal((await app.fetch('/bookings', { method: 'POST', json: booking })).status, 401)
    assert.ok((await app.fetch('/bookings', { method: 'POST', json: booking, headers })).ok)
    const internal = await app.fetch('/lodging/verify', {
      method: 'POST',
      json: { id: 'b1' },
      headers,
    })
    assert.equal(internal.status, 404)
  })

  test('a mistyped or undefined principal does not give a client that skips authorization', () => {
    assert.throws(() => app.client(lodging, Object.fromEntries([['user', principal]])), /user/)
    assert.throws(
      () => app.client(lodging, Object.fromEntries([['principal', undefined]])),
      /`principal` is undefined/,
    )
  })

  test('settle waits for events, workflows and their retries, but not for timers', async () => {
    app.state(bankStub).outages = 6
    await ada.book(booking)
    await app.settle()

    assert.deepEqual(await lines('mail'), ['booked b1'])
    assert.deepEqual(await lines('lodging'), ['paid b1'])
    assert.deepEqual(app.state(bankStub).charged, [100])
  })

  test('settle names the work that does not finish, and advance passes over it', async () => {
    app.state(bankStub).outages = Infinity
    await ada.book(booking)

    await assert.rejects(app.settle(), /did not settle.*workflow stay @acme\/b1 is retrying/)
    await app.advance('11m')
    assert.deepEqual(await lines('mail'), ['booked b1', 'reminded b1'])
  })

  test('events lists what was committed, with or without a subscriber', async () => {
    await assert.rejects(ada.fail({ how: 'throw' }))
    await Promise.all([ada.book(booking), ada.book(booking)])

    assert.deepEqual(app.events(lodging.noted), [{ id: 'b1' }])
    assert.deepEqual(app.events(lodging.reminded), [{ id: 'b1' }])
    assert.ok(app.events(lodging.booked)[0]?.at.toISOString().startsWith('2026-01-05T00:00'))
  })

  test('advance runs delayed events, schedules and workflow timers, each at its time', async () => {
    await ada.book(booking)
    await app.advance('9m')
    assert.deepEqual(await lines('mail'), ['booked b1'])
    await app.advance('61s')
    assert.deepEqual(await lines('mail'), ['booked b1', 'reminded b1'])
    await app.advance(new Date('2026-01-09T00:00:00Z'))

    const rows = await app.sql('lodging')`
      select concat(to_char(at, 'DD HH24:MI '), line) as line from log order by id`
    assert.deepEqual(
      rows.map(({ line }) => line),
      [
        '05 00:00 paid b1',
        '05 02:00 nightly',
        '06 02:00 nightly',
        '07 02:00 nightly',
        '08 00:00 ended b1',
        '08 02:00 nightly',
      ],
    )
    assert.match(app.now().toISOString(), /^2026-01-09T00:00:00/)
    await assert.rejects(app.advance(new Date(0)), /can only advance/)
  })

  test('reset restores rows, sequences, time, events and stubs', async () => {
    await ada.book(booking)
    await app.advance('1h')
    await app.reset()

    assert.deepEqual([app.events(lodging.booked), app.state(bankStub).charged], [[], []])
    assert.match(app.now().toISOString(), /^2026-01-05T00:00/)
    const inserted = await app.sql('lodging', 'insert into log (line) values ($1) returning id', [
      'x',
    ])
    assert.deepEqual(inserted, [{ id: 1 }])
    await ada.book(booking)
    assert.equal(app.events(lodging.booked).length, 1, 'the idempotency key is forgotten')
  })

  test('a failing handler or subscriber throws its own error, with its stack', async () => {
    await assert.rejects(ada.fail({ how: 'throw' }), { name: 'RangeError', stack: /failOnPurpose/ })
    await assert.rejects(ada.fail({ how: 'sql' }), { message: /42P01/, stack: /failOnPurpose/ })
    await assert.rejects(
      ada.fail({ how: 'later' }).then(() => app.settle()),
      { name: 'SyntaxError', stack: /testing\/system\.ts:\d+/ },
    )
  })

  test('a call that is not awaited is rejected by the reset', async () => {
    const forgotten = assert.rejects(app.advance('1h'), /was reset or stopped/)
    await app.reset()
    await forgotten
  })
})

test('one service runs with stubs for the others, and with replaced dependencies', async () => {
  const mailStub = stub(mail, {
    handlers: { check: ({ input, refuse }) => input.id === 'good' || refuse.blocked({}) },
  })
  await using app = await startTestSystem(hotel, {
    stubs: { mail: mailStub },
    replacements: [replace(greeting, () => 'hi')],
    allow: { errors: [{ operation: 'lodging.fail', error: /out of range/ }] },
  })
  const ada = app.client(lodging, { principal })

  assert.deepEqual(
    [await ada.verify({ id: 'good' }), await ada.verify({ id: 'bad' })],
    [true, false],
  )
  assert.equal(await ada.whoami({}), 'hi ada of acme')
  await assert.rejects(ada.fail({ how: 'throw' }), { code: 'HF_HANDLER_FAILED' })
  await assert.rejects(app.sql('mail')`select 1`, /has no database in this test/)
})

test('a service that does not run discards events, cannot be called, and can be impersonated', async () => {
  await using app = await startTestSystem(hotel, { only: ['lodging'] })
  const ada = app.client(lodging, { principal })
  await ada.book(booking)
  await app.settle()
  await app.deliver(mail.bounced, { address: 'a' }, { id: 'e1', principal })
  await app.deliver(mail.bounced, { address: 'a' }, { id: 'e1', principal })

  const rows = await app.sql('lodging')`select line from log where line like 'bounced%'`
  assert.deepEqual(rows, [{ line: 'bounced a for ada' }])
  await assert.rejects(ada.verify({ id: 'b1' }), /the stub of 'mail' has no handler/)
  await assert.rejects(app.deliver(lodging.reminded, { id: 'b1' }), /no running service subscribes/)
})

test('wrong options and a failed startup are reported with their cause', async () => {
  const broken = replace(greeting, () => Promise.reject(new Error('no greeting today')))

  await assert.rejects(startTestSystem(hotel, { only: ['spa'] }), /got spa/)
  await assert.rejects(startTestSystem(hotel, { stubs: { mail: bankStub } }), /is a stub of 'bank'/)
  await assert.rejects(startTestSystem(hotel, { replacements: [broken] }), /no greeting today/)
})
