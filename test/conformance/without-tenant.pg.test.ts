/**
 * Tests that no entry point of a service with `tenancy` runs without a tenant unless it says so.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { inspect } from 'node:util'
import { event, schedule, subscribe } from 'holdfast'
import { command, connectSystem, contract, serve, service, sql, system } from 'holdfast/services'
import type { Tenancy } from 'holdfast/auth'
import { leader } from 'holdfast/leaders'
import { signWebhook, SIMULATED_WEBHOOK_SECRET } from 'holdfast-dev/sim'
import { z } from 'zod'
import { connectPostgres } from '../../src/core/db/postgres/pool.ts'
import { openDatabase } from '../../src/core/db/create-database.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../src/core/base/world/node.ts'
import { freshPostgresUrl } from '../support/databases.ts'
import { eventually } from '../support/eventually.ts'

const role = 'notes_tenant'
const principal = z.object({ id: z.string(), tenant: z.string().optional() })
const database = sql({ migrations: new URL('../services/auth/invoices/', import.meta.url) })
const billing = contract(
  'billing',
  {
    paid: command({
      input: z.object({ customer: z.string() }),
      idempotencyKey: 'from-caller',
      http: { route: 'POST /paid', webhook: { scheme: 'standard' } },
    }),
    settled: event({ payload: z.object({}) }),
  },
  { principal },
)

type BillingTenancy = Omit<Tenancy<typeof billing>, 'role'>

/** The webhook adds 1 to the payments of every visible invoice, and its event adds 10. */
function declareBilling(tenancy: BillingTenancy) {
  return service(billing, database, {
    authorize: { paid: 'anyone' },
    tenancy: { role, ...tenancy },
    handlers: {
      paid: async ({ tx, emit }) => {
        await tx.query('update invoice set payments = payments + 1')
        emit.settled({})
      },
    },
    subscriptions: [
      // A statement that is not awaited must not be lost silently either.
      subscribe(
        billing.settled,
        ({ tx }) => void tx.query('update invoice set payments = payments + 10'),
      ),
    ],
  })
}

const webhooks: NonNullable<BillingTenancy['webhooks']> = {
  paid: async ({ input: { customer }, db }) => {
    if (customer === 'throws') throw new Error('secret')
    if (customer === 'tenantless') return { id: 'provider' }
    if (customer === 'empty') return { id: 'provider', tenant: '' }
    const find = 'select tenant from invoice where customer = $1'
    const [row] = (await db.query<{ tenant: string }>(find, [customer])).rows
    return row && { id: 'provider', tenant: row.tenant }
  },
}

async function start(tenancy: BillingTenancy, settings = {}) {
  const url = await freshPostgresUrl()
  const errors: string[] = []
  const running = await serve(system('shop', { services: [declareBilling(tenancy)] }), {
    environment: {
      PORT: '0',
      DATABASE_URL_BILLING: url,
      HOLDFAST_PUBLIC_TIMEOUT_MS: '60000',
      HOLDFAST_WEBHOOK_SECRET_BILLING_PAID: SIMULATED_WEBHOOK_SECRET,
      ...settings,
    },
    onTelemetry: (each) => void (each.type === 'error' && errors.push(inspect(each.error))),
  })
  const world = { clock: nodeClock, timers: nodeTimers, random: nodeRandom }
  const db = openDatabase(connectPostgres({ url, poolSize: 1 }), world)
  return {
    db,
    origin: running.origin,
    hasLogged: (text: string) => errors.some((each) => each.includes(text)),
    payments: async () => {
      const { rows } = await db.query<{ payments: number }>(
        'select payments from invoice order by tenant',
      )
      return rows.map(({ payments }) => payments).join()
    },
    // A loaded machine can make the service shed load.
    async deliver(id: string, customer: string, secret = SIMULATED_WEBHOOK_SECRET) {
      const texts: string[] = []
      const status = await eventually(async () => {
        const body = JSON.stringify({ customer })
        const headers = signWebhook('standard', { id, body, secret })
        const response = await fetch(`${running.origin}/paid`, { method: 'POST', headers, body })
        texts.push(await response.text())
        return response.status <= 500 && response.status
      })
      assert.doesNotMatch(texts.join(), /Error: secret/)
      return status
    },
    async [Symbol.asyncDispose]() {
      await Promise.all([running.drain(), db.close()])
    },
  }
}

test('anonymous-entry-points-are-listed: a webhook must derive its tenant or state that it has none', () => {
  assert.throws(() => declareBilling({}), /the webhook 'paid' has no tenant.*tenancy\.webhooks/)
  assert.throws(
    () => declareBilling({ withoutTenant: ['payed'] }),
    /'payed', which is none of: paid, billing\.settled/,
  )
  assert.throws(
    () => declareBilling({ webhooks: { ...webhooks, settled: () => undefined } }),
    /tenancy\.webhooks\.settled must/,
  )
  assert.doesNotThrow(() => declareBilling({ withoutTenant: ['paid'] }))
})

test('anonymous-entry-points-are-listed: anonymous routes, schedules and leaders must state that they have no tenant', () => {
  const signUp = command({ input: z.object({}), http: { route: 'POST /users' } })
  const names = ['signUp', 'schedule:sweep', 'leader:watch']
  const declare = (withoutTenant: readonly string[]) =>
    service(contract('users', { signUp }, { principal }), database, {
      authorize: { signUp: 'anyone' },
      tenancy: { role, withoutTenant },
      handlers: { signUp: () => {} },
      schedules: [schedule({ name: 'sweep', cron: '@daily', run: () => {} })],
      leaders: [leader('watch', { every: '1s' }, () => {})],
    })

  for (const name of names) {
    const others = names.filter((each) => each !== name)
    assert.throws(() => declare(others), new RegExp(`'${name}' to tenancy.withoutTenant`))
  }
  assert.doesNotThrow(() => declare(names))
})

test("a webhook and its event change only the derived tenant's rows, once per event ID", async () => {
  await using shop = await start({ webhooks })

  assert.equal(await shop.deliver('e1', 'cus_b', 'whsec_WrongWrongWrongWrongWrongWrong12'), 401)
  assert.equal(await shop.deliver('e1', 'cus_a'), 200)
  assert.equal(await shop.deliver('e1', 'cus_a'), 200)
  assert.equal(await shop.deliver('e1', 'cus_b'), 200)

  await eventually(async () => (await shop.payments()) === '11,0')
})

test('a webhook whose tenant is not found fails, and takes effect when it is redelivered', async () => {
  await using shop = await start({ webhooks })

  for (const customer of ['cus_new', 'throws', 'tenantless', 'empty'])
    assert.equal(await shop.deliver('e1', customer), 500, customer)
  assert.ok(shop.hasLogged('tenancy.webhooks.paid returned no principal'))
  await shop.db.query(`update invoice set customer = 'cus_new' where tenant = 'b'`)

  assert.equal(await shop.deliver('e1', 'cus_new'), 200)
  await eventually(async () => (await shop.payments()) === '0,11')
})

test('tenantless-entry-points-are-declared: an event without a tenant fails its subscription and is kept', async () => {
  await using shop = await start({ webhooks, withoutTenant: ['paid'] })

  assert.equal(await shop.deliver('e1', 'nobody'), 200)

  const failed = 'select from hf.waiting_event where failures > 0'
  await eventually(async () => (await shop.db.query(failed)).rowCount === 1)
  assert.ok(shop.hasLogged("'billing.settled' ran a statement without a tenant"))
})

test("tenantless-entry-points-are-declared: an event from the application's own transaction fails too, and changes no rows", async () => {
  await using shop = await start({ webhooks })
  const events = connectSystem(system('shop', { services: [declareBilling({ webhooks })] }))

  await shop.db.transaction({ timeoutMs: 30_000 }, (tx) => events.in(tx).emit(billing.settled, {}))

  await eventually(() => shop.hasLogged("'billing.settled' ran a statement without a tenant"))
  assert.equal(await shop.payments(), '0,0')
})

test("listed entry points run without a tenant, and change no tenant's rows", async () => {
  await using shop = await start({ withoutTenant: ['paid', 'billing.settled'] })

  assert.equal(await shop.deliver('e1', 'cus_a'), 200)

  await eventually(async () => (await shop.db.query('select from hf.inbox')).rowCount === 2)
  assert.equal(await shop.payments(), '0,0')
})

for (const nodeEnv of ['development', 'production', '']) {
  test(`with NODE_ENV='${nodeEnv}', a 404 names the webhook's route only in development`, async () => {
    await using shop = await start(
      { webhooks },
      { NODE_ENV: nodeEnv, HOLDFAST_ALLOW_PLAINTEXT: 'true', HOLDFAST_SHUTDOWN_DELAY_MS: '0' },
    )

    const text = await (await fetch(`${shop.origin}/nothing`)).text()

    assert.equal(text.includes('POST /paid'), nodeEnv === 'development')
  })
}
