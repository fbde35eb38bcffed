/**
 * Tests that idempotency keys, stored responses and caches never cross from one user to another,
 * and where the principal travels.
 */
import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { event, subscribe, subscribeBatch, withPrepare } from 'holdfast'
import {
  command,
  compensation,
  contract,
  edge,
  external,
  query,
  service,
  system,
} from 'holdfast/services'
import { apiKey } from 'holdfast/auth'
import { z } from 'zod'
import { encodePrincipal } from '../../../src/core/runtime/principal.ts'
import { frameworkExecutor } from '../../../src/core/db/framework-schema.ts'
import { eraseTenant } from '../../../src/core/operate/erasure/tenant.ts'
import { migrate } from '../../../src/core/schema/migrate.ts'
import { openDatabase } from '../../../src/core/db/create-database.ts'
import { type DatabaseEngine, engines } from '../../support/databases.ts'
import { noDatabase } from '../../support/manual-services.ts'
import { ManualWorld } from '../../support/manual-world.ts'
import { bearer, type Harness, startHarness } from './harness.ts'

const principal = z.object({ id: z.string(), tenant: z.string().optional() })
const shape = { input: z.object({ id: z.string().default('1') }), output: z.string() }
const derived = { ...shape, idempotencyKey: ({ id }: { id: string }) => id }
const chosen = { ...shape, idempotencyKey: 'from-caller' } as const

// The schema of `back` omits the tenant, which must still separate its users.
const back = contract(
  'back',
  {
    charge: command({ ...derived, idempotencyScope: 'principal' }),
    who: query(shape),
    noted: event({ payload: z.object({}) }),
  },
  { principal: z.object({ id: z.string().max(8) }) },
)
const plain = contract('plain', { who: query(shape) })
const vendor = contract(
  'vendor',
  { who: query({ ...shape, http: { route: 'GET /who' } }) },
  { principal },
)
const front = contract(
  'front',
  {
    chosen: command({ ...chosen, http: { route: 'POST /chosen' } }),
    derived: command({
      ...derived,
      idempotencyScope: 'principal',
      http: { route: 'POST /derived' },
    }),
    tenant: command({ ...derived, idempotencyScope: 'tenant', http: { route: 'POST /tenant' } }),
    shared: command({ ...derived, idempotencyScope: 'service' }),
    unsafe: command({ ...derived, idempotencyScope: 'service' }),
    undo: compensation('derived'),
    unshare: compensation('shared'),
    relay: command({ ...shape, http: { route: 'POST /relay' } }),
    cached: query({ ...shape, http: { route: 'GET /cached' } }),
    others: query({ ...shape, http: { route: 'GET /others' } }),
  },
  { principal },
)
const toBack = edge(back, {
  deadline: '5s',
  only: ['charge', 'who'],
  ops: { who: { cache: { maxAge: '1m' } } },
})
const toPlain = edge(plain, { deadline: '5s' })
const toVendor = edge(vendor, { deadline: '5s' })

/** Accepts keys such as `acme/ada`. */
const authenticate = apiKey({
  toPrincipal: ({ credential }) => ({
    tenant: credential.split('/')[0],
    id: credential.split('/')[1],
  }),
})

async function start(
  t: TestContext,
  engine: DatabaseEngine,
): Promise<
  Harness & {
    readonly world: ManualWorld
    readonly sql: (text: string) => Promise<unknown>
    readonly erase: (tenant: string) => Promise<unknown>
  }
> {
  const world = new ManualWorld()
  const pool = await engine.fresh()
  t.after(async () => pool[Symbol.asyncDispose]())
  const database = openDatabase(pool, world)
  await migrate(database, [{ number: 1, name: 'tables', sql: 'create table banned (id text)' }])
  const body = Buffer.from('""')
  await world.network.listen({ host: 'vendor', port: 1 }, async () => ({
    status: 200,
    headers: { 'content-type': 'application/json' },
    body,
  }))
  let runs = 0
  const run = ({ principal: user }: { principal: { id: string } | undefined }): string =>
    `${user?.id} ${(runs += 1)}`
  const frontService = service(front, noDatabase, {
    uses: [toBack, toPlain, toVendor],
    authenticate,
    authorize: {
      chosen: async ({ principal: { id }, db }) =>
        (await db.query('select from banned where id = $1', [id])).rowCount === 0,
      derived: 'anyone',
      tenant: 'authenticated',
      relay: 'authenticated',
      cached: 'anyone',
      others: 'authenticated',
    },
    handlers: {
      chosen: run,
      derived: run,
      tenant: run,
      shared: run,
      undo: (context) => void run(context),
      unshare: (context) => void run(context),
      unsafe: withPrepare(
        async ({ call, input }) => call(toBack.charge, input),
        ({ prepared }) => prepared,
      ),
      relay: withPrepare(
        async ({ call, input }) => call(toBack.charge, input),
        ({ prepared }) => prepared,
      ),
      cached: withPrepare(
        async ({ call, input }) => call(toBack.who, input),
        ({ prepared }) => prepared,
      ),
      others: withPrepare(
        async ({ call }) => {
          await call.outcome(toVendor.who, {}, { principal: { id: 'explicit' } })
          return call(toPlain.who, {})
        },
        ({ prepared }) => prepared,
      ),
    },
  })
  const backService = service(back, noDatabase, { handlers: { charge: run, who: run } })
  const plainService = service(plain, noDatabase, { handlers: { who: run } })
  const options = { database, external: [external(vendor)] }
  const harness = await startHarness(world, [frontService, backService, plainService], options)
  const erase = (tenant: string) =>
    database.transaction({ timeoutMs: 5_000 }, (tx) =>
      eraseTenant(frameworkExecutor(tx), tenant, { actor: 'test' }),
    )
  return { ...harness, world, erase, sql: async (text) => database.query(text) }
}

/** Sends the same request as each user in turn, and returns the responses. */
async function sendAs(
  { send }: Harness,
  route: string,
  users: readonly string[],
): Promise<unknown[]> {
  const responses: unknown[] = []
  for (const user of users) {
    const headers = { 'idempotency-key': 'k', ...(user === '' ? {} : bearer(user)) }
    const { status, text } = await send(route, headers)
    responses.push(status === 200 ? JSON.parse(text) : status)
  }
  return responses
}

for (const engine of engines) {
  for (const route of ['POST /chosen', 'POST /derived', 'POST /relay', 'GET /cached'])
    test(`${engine.name}: ${route} gives each user only their own stored response`, async (t) => {
      const running = await start(t, engine)

      const responses = await sendAs(running, route, ['a/ada', 'a/ben', 'b/ada', 'a/ada', 'a/ben'])

      assert.deepEqual(responses, ['ada 1', 'ben 2', 'ada 3', 'ada 1', 'ben 2'])
    })

  test(`${engine.name}: erased-keys-never-run-again: erasing a tenant removes only its own stored responses`, async (t) => {
    const running = await start(t, engine)
    await sendAs(running, 'POST /chosen', ['a/ada', 'b/ada'])

    await running.erase('a')

    assert.deepEqual(await sendAs(running, 'POST /chosen', ['a/ada', 'b/ada', 'b/ben']), [
      410,
      'ada 2',
      'ben 3',
    ])
  })

  test(`${engine.name}: concurrent users share neither a key nor a coalesced call`, async (t) => {
    const { send } = await start(t, engine)
    const users = Array.from({ length: 16 }, (_, index) => `u${index % 8}`)

    for (const route of ['POST /chosen', 'GET /cached']) {
      const responses = await Promise.all(
        users.map(async (id) => send(route, { 'idempotency-key': 'k', ...bearer(`a/${id}`) })),
      )
      assert.deepEqual(
        responses.map(({ text }) => text.slice(1, 3)),
        users,
      )
      assert.equal(new Set(responses.map(({ text }) => text)).size, 8)
    }
  })

  test(`${engine.name}: a public client cannot mark its key as generated`, async (t) => {
    const { send } = await start(t, engine)
    const headers = { 'idempotency-key': 'k', 'holdfast-key-generated': 'true' }

    await send('POST /chosen', { ...headers, ...bearer('a/ada') })
    const { text } = await send('POST /chosen', { ...headers, ...bearer('a/ben') })

    assert.equal(text, '"ben 2"')
  })

  test(`${engine.name}: unauthorized-requests-have-no-effect: a denied request takes no key and gets no stored response`, async (t) => {
    const running = await start(t, engine)
    assert.deepEqual(await sendAs(running, 'POST /chosen', ['a/ada']), ['ada 1'])

    await running.sql(`insert into banned values ('ada'), ('ben')`)
    assert.deepEqual(await sendAs(running, 'POST /chosen', ['a/ada', 'a/ben', '']), [403, 403, 401])

    await running.sql('delete from banned')
    assert.deepEqual(await sendAs(running, 'POST /chosen', ['a/ada', 'a/ben']), ['ada 1', 'ben 2'])
  })

  test(`${engine.name}: a wider scope shares a derived key within a tenant or the service`, async (t) => {
    const running = await start(t, engine)
    const asAda = { 'holdfast-principal': encodePrincipal({ id: 'ada', tenant: 'a' }) }

    const perTenant = await sendAs(running, 'POST /tenant', ['a/ada', 'a/ben', 'b/ben'])
    assert.deepEqual(perTenant, ['ada 1', 'ada 1', 'ben 2'])
    assert.equal((await running.sendInternal('POST /front/shared', asAda)).text, '"ada 3"')
    assert.equal((await running.sendInternal('POST /front/shared')).text, '"ada 3"')
    // A subscription or workflow that acts for the user shares the user's key, and no one else does.
    assert.deepEqual(await sendAs(running, 'POST /derived', ['', 'a/ada']), [
      'undefined 4',
      'ada 5',
    ])
    assert.equal((await running.sendInternal('POST /front/derived', asAda)).text, '"ada 5"')
    assert.equal((await running.sendInternal('POST /front/unsafe', asAda)).status, 500)
    assert.match(running.transcript(), /a retry by another user would repeat it/)
  })

  test(`${engine.name}: users without a tenant do not share the keys of a per-tenant command`, async (t) => {
    const { sendInternal } = await start(t, engine)
    const send = async (id: string): Promise<string> =>
      (await sendInternal('POST /front/tenant', { 'holdfast-principal': encodePrincipal({ id }) }))
        .text

    assert.deepEqual(
      [await send('ada'), await send('ben'), await send('ada')],
      ['"ada 1"', '"ben 2"', '"ada 1"'],
    )
  })

  test(`${engine.name}: a compensation finds the original call in the same scope`, async (t) => {
    const running = await start(t, engine)
    const send = async (name: string, id: string): Promise<string> => {
      const headers = { 'holdfast-principal': encodePrincipal({ id }) }
      const { status, text } = await running.sendInternal(`POST /front/${name}`, headers)
      return status === 200 ? text : (/HF_\w+/.exec(text)?.[0] ?? text)
    }

    await send('derived', 'ada')
    await send('undo', 'ben')
    assert.equal(await send('derived', 'ada'), '"ada 1"')
    await send('undo', 'ada')
    assert.equal(await send('shared', 'ada'), '"ada 3"')
    await send('unshare', 'ben')
    assert.equal(await send('derived', 'cleo'), '"cleo 5"')
    const unmatched = running.telemetry.flatMap((each) =>
      each.type === 'compensation.unmatched' ? [[each.operation, each.reason]] : [],
    )
    assert.deepEqual(unmatched, [['front.undo', 'no-call']])
  })

  test(`${engine.name}: only services that declare a principal receive it, and they validate it`, async (t) => {
    const running = await start(t, engine)

    assert.deepEqual(await sendAs(running, 'GET /others', ['a/ada']), ['undefined 1'])
    const { sent } = running.world.network
    assert.equal(new Set(sent.map(({ origin }) => origin)).size, 2)
    assert.doesNotMatch(JSON.stringify(sent), /holdfast-principal|authorization/)
    assert.deepEqual(await sendAs(running, 'POST /relay', ['a/much-too-long']), [500])
    assert.match(
      running.transcript(),
      /the principal is invalid: the contract's schema rejects 'id'/,
    )
  })

  test(`${engine.name}: the events of one delivery keep their own principals`, async () => {
    const world = new ManualWorld()
    await using pool = await engine.fresh()
    const database = openDatabase(pool, world)
    await migrate(database, [])
    const seen: unknown[] = []
    const source = contract('source', {
      one: event({ payload: z.null() }),
      many: event({ payload: z.null() }),
    })
    const sink = service(contract('sink', {}, { principal }), noDatabase, {
      handlers: {},
      subscriptions: [
        subscribe(
          source.one,
          withPrepare(
            async ({ principal: user }) => user?.id,
            ({ prepared, principal: user }) => {
              seen.push([prepared, user?.id])
            },
          ),
        ),
        subscribeBatch(source.many, (context) => {
          seen.push([
            Reflect.get(context, 'principal'),
            ...context.events.map((each) => each.principal?.id),
          ])
        }),
      ],
    })
    const producer = service(source, noDatabase, { handlers: {} })
    const { sendInternal } = await startHarness(world, [sink, producer], { database })
    const deliver = async (
      type: string,
      users: readonly (string | undefined)[],
    ): Promise<number> => {
      const body = users.map((id, index) => ({
        specversion: '1.0',
        id: `${type}${index}`,
        type,
        subject: 'k',
        holdfastedge: 'source>sink',
        ...(id === undefined ? {} : { holdfastprincipal: encodePrincipal({ id }) }),
      }))
      const headers = { 'content-type': 'application/cloudevents-batch+json' }
      return (await sendInternal('POST /holdfast/events', headers, { body })).status
    }

    assert.notEqual(await deliver('source.one', ['']), 204)
    await deliver('source.one', ['ada', undefined])
    await deliver('source.many', ['ada', undefined, 'ben'])

    assert.deepEqual(seen, [
      ['ada', 'ada'],
      [undefined, undefined],
      [undefined, 'ada', undefined, 'ben'],
    ])
  })
}

test('shared-keys-need-request-rules: a public command with a shared key needs a rule that examines the request', () => {
  const http = { route: 'POST /pay' } as const
  const pay = command({ ...derived, idempotencyScope: 'service', http })
  const options = {
    authenticate,
    authorize: { pay: 'authenticated' },
    handlers: { pay: () => '' },
  } as const

  assert.throws(
    () => service(contract('a', { pay }, { principal }), noDatabase, options),
    /must be a function/,
  )
  assert.throws(() => command({ ...chosen, idempotencyScope: 'tenant' }), /never shared/)
  const open = command({ ...chosen, idempotencyScope: 'service' })
  assert.throws(() => contract('a', { open }, { principal }), /never shared/)
})

test('a derived key must say whether two users share it', () => {
  const handlers = { pay: () => '' }
  const declare = (pay: ReturnType<typeof withScope>): unknown =>
    service(contract('a', { pay }, { principal }), noDatabase, { handlers })

  assert.throws(() => declare(command(derived)), { fix: /idempotencyScope: 'principal'.*'tenant'/ })
  declare(withScope('tenant'))
  declare(command(chosen))
})

test('a command must say that anonymous clients share its stored responses', () => {
  const http = { route: 'POST /pay' } as const
  const options = { authorize: { pay: 'anyone' }, handlers: { pay: () => '' } } as const

  for (const key of [derived, chosen]) {
    const declare = (scope: { idempotencyScope?: 'principal' | 'service' }): unknown =>
      service(contract('a', { pay: command({ ...key, ...scope, http }) }), noDatabase, options)
    assert.throws(() => declare({}), { fix: /idempotencyScope: 'service'/ })
    assert.throws(() => declare({ idempotencyScope: 'principal' }), /anonymous clients/)
    declare({ idempotencyScope: 'service' })
  }
  const pay = command({ ...chosen, http })
  assert.throws(
    () => service(contract('a', { pay }, { principal }), noDatabase, options),
    /anonymous clients/,
  )
  const withoutOutput = command({ input: shape.input, idempotencyKey: 'from-caller', http })
  service(contract('a', { pay: withoutOutput }), noDatabase, {
    ...options,
    handlers: { pay: () => {} },
  })
})

test("a service without a principal must say that its caller's users share its stored responses", () => {
  const declare = (pay: ReturnType<typeof withScope>): unknown => {
    const callee = contract('callee', { pay })
    const uses = [edge(callee, { deadline: '5s' })]
    const services = [
      service(callee, noDatabase, { handlers: { pay: () => '' } }),
      service(contract('caller', {}, { principal }), noDatabase, { uses, handlers: {} }),
    ]
    return system('shop', { services })
  }

  assert.throws(() => declare(command(derived)), /the users of 'caller'/)
  declare(withScope('service'))
  declare(command(chosen))
})

function withScope(idempotencyScope: 'tenant' | 'service') {
  return command({ ...derived, idempotencyScope })
}
