import assert from 'node:assert/strict'
import { AsyncLocalStorage } from 'node:async_hooks'
import { after, beforeEach, describe, test } from 'node:test'
import { HoldfastError } from '../../../packages/holdfast/src/base/errors/index.ts'
import {
  withPrepare,
  contract,
  service,
  sql,
  system,
  subscribe,
} from '../../../packages/holdfast/src/model/index.ts'
import { currentContext } from '../../../packages/holdfast/src/telemetry/index.ts'
import type { WireResponse } from '../../../packages/holdfast/src/base/world/index.ts'
import {
  EVENT_MEDIA_TYPE,
  writeEnvelope,
} from '../../../packages/holdfast/src/events/envelope/envelope.ts'
import type { Message } from '../../../packages/holdfast/src/events/envelope/message.ts'
import { receive } from '../../../packages/holdfast/src/events/consumer/consumer.ts'
import type { ServiceContext } from '../../../packages/holdfast/src/execution/context/service-context.ts'
import { engines } from '../../support/databases.ts'
import {
  clear,
  eventDatabase,
  eventSystem,
  incomingRequest,
  manualWorld,
  orders,
  createTestContext,
  until,
  outboxSize,
} from '../../support/event-world.ts'

const TRACE = '0af7651916cd43dd8448eb211c80319c'

const placed: Message = {
  id: '019a0000-0000-7000-8000-000000000001',
  edge: 'orders>inventory',
  event: 'orders.placed',
  key: 'k',
  payload: { key: 'k', n: 1 },
  time: '2026-01-01T00:00:00.000Z',
  traceparent: `00-${TRACE}-b7ad6b7169203331-01`,
  attempt: 1,
}

for (const engine of engines) {
  const database = await eventDatabase(await engine.fresh())
  after(() => database.close())
  const inventory = () => {
    const { system: shop, inventory: one } = eventSystem()
    return createTestContext({ system: shop, service: one }, { world: manualWorld(), database })
  }

  describe(`receive on ${engine.name}`, () => {
    beforeEach(() => clear(database))

    test('an event is consumed, and the events that its handler emits are written to the outbox', async () => {
      const serviceContext = inventory()

      const response = await post(serviceContext, placed)

      assert.equal(response.status, 204)
      assert.equal(response.headers['holdfast-duplicate'], undefined)
      const { rows } = await database.query('select edge, headers as head from hf.outbox')
      const [row] = rows
      assert.equal(row?.['edge'], 'inventory>mail')
      assert.match(JSON.stringify(row?.['head']), new RegExp(TRACE))
      const consumed = serviceContext.telemetry.find((each) => each.type === 'event.consumed')
      assert.ok(consumed?.type === 'event.consumed')
      assert.deepEqual([consumed.duplicate, consumed.traceId], [false, TRACE])
    })

    test('C2: a duplicate is acknowledged as a duplicate and emits nothing', async () => {
      const serviceContext = inventory()
      await post(serviceContext, placed)

      const response = await post(serviceContext, placed)

      assert.equal(response.status, 204)
      assert.equal(response.headers['holdfast-duplicate'], 'true')
      assert.equal(await outboxSize(database), 1)
    })

    test('an event that was canceled before it arrived is acknowledged and has no effect', async () => {
      const serviceContext = inventory()
      await database.query(
        `insert into hf.inbox (id, kind, state) values (hf.inbox_id($1, $2), 0, 'cancelled')`,
        [`event:${placed.edge}`, placed.id],
      )

      const response = await post(serviceContext, placed)

      assert.equal(response.status, 204)
      assert.deepEqual((await database.query('select * from seen')).rows, [])
      assert.equal(await outboxSize(database), 0)
    })

    test('a handler receives the ID and HLC timestamp of its event, or the arrival time if it has none', async () => {
      const seen: { readonly id: string; readonly hlc: string }[] = []
      const listener = service(contract('inventory', {}), eventSystem().inventory.db, {
        handlers: {},
        subscriptions: [subscribe(orders.placed, ({ id, hlc }) => void seen.push({ id, hlc }))],
      })
      const shop = system('shop', { services: [eventSystem().orders, listener] })
      const serviceContext = createTestContext(
        { system: shop, service: listener },
        { world: manualWorld(), database },
      )
      const hlc = `${(1_700_000_000_500).toString(16).padStart(12, '0')}0007`

      await post(serviceContext, { ...placed, hlc })
      await post(serviceContext, { ...placed, id: 'from-external-client' })

      assert.deepEqual(seen[0], { id: placed.id, hlc })
      assert.equal(seen[1]?.id, 'from-external-client')
      assert.ok((seen[1]?.hlc ?? '') > hlc, 'a later arrival has a greater HLC timestamp')
    })

    test('C5: the response reports the database error, even if a library wrapped it', async () => {
      const full = "do $$ begin raise exception 'x' using errcode = '53100'; end $$"
      const wrapping = service(
        contract('inventory', {}),
        sql({ migrations: new URL('file:///nowhere/') }),
        {
          handlers: {},
          subscriptions: [
            subscribe(orders.placed, async ({ tx }) => {
              await tx.query(full).catch((cause: unknown) => {
                throw new Error('Failed query', { cause })
              })
            }),
          ],
        },
      )
      const shop = system('shop', { services: [eventSystem().orders, wrapping] })
      const serviceContext = createTestContext(
        { system: shop, service: wrapping },
        { world: manualWorld(), database },
      )

      const response = await post(serviceContext, placed)

      const { code } = JSON.parse(new TextDecoder().decode(response.body)) as { code: string }
      assert.deepEqual([response.status, code], [503, 'HF_DB_FULL'])
    })

    test('an event in binary mode is the same message as in structured mode', async () => {
      const serviceContext = inventory()
      const headers = {
        'content-type': 'application/json',
        'ce-specversion': '1.0',
        'ce-id': placed.id,
        'ce-source': '/orders',
        'ce-type': placed.event,
        'ce-time': placed.time,
        'ce-subject': encodeURIComponent(placed.key),
        'ce-holdfastedge': placed.edge,
        traceparent: placed.traceparent,
      }

      const response = await receive(
        serviceContext,
        incomingRequest(JSON.stringify(placed.payload), headers),
      )
      const again = await post(serviceContext, placed)

      assert.equal(response.status, 204)
      assert.equal(again.headers['holdfast-duplicate'], 'true')
    })

    test('the same ID on two edges identifies two messages', async () => {
      const { system: shop, inventory: one } = eventSystem()
      const serviceContext = createTestContext(
        { system: shop, service: one },
        { world: manualWorld(), database },
      )
      const mail = shop.services.find((each) => each.name === 'mail')
      assert.ok(mail)
      const other = createTestContext(
        { system: shop, service: mail },
        { world: manualWorld(), database },
      )

      await post(serviceContext, placed)
      const response = await post(other, { ...placed, edge: 'orders>mail' })

      assert.equal(response.headers['holdfast-duplicate'], undefined)
    })

    test('C3: the prepare step runs before the transaction, and not for a duplicate', async () => {
      let prepareCalls = 0
      const serviceContext = createPreparingConsumer(database, () => {
        prepareCalls += 1
        return `${currentContext()?.operation} ${currentContext()?.trace.traceId === TRACE}`
      })

      const first = await post(serviceContext, { ...placed, edge: 'orders>preparer' })
      await post(serviceContext, { ...placed, edge: 'orders>preparer' })

      assert.equal(first.status, 204)
      assert.equal(prepareCalls, 1)
      const { rows } = await database.query('select key from seen')
      assert.deepEqual(rows, [{ key: 'preparer<orders.placed true' }])
    })

    // An embedded database has one connection, so no other transaction can hold a lock.
    if (!database.exclusive)
      test('C5: a locked inbox is reported as a lock timeout, even before the prepare step', async () => {
        const serviceContext = createPreparingConsumer(database, () => 'unused')
        // The lock wait ends at 80% of the deadline. The rest must be enough for a loaded machine.
        const headers = { 'content-type': EVENT_MEDIA_TYPE, 'holdfast-deadline-ms': '5000' }
        const event = writeEnvelope({ ...placed, edge: 'orders>preparer' }, 'orders')
        const outsideTransaction = AsyncLocalStorage.snapshot()

        const response = await database.transaction({ timeoutMs: 30_000 }, async (tx) => {
          await tx.query('lock table hf.inbox')
          return outsideTransaction(() => receive(serviceContext, incomingRequest(event, headers)))
        })

        assert.equal(parseProblem(response)['code'], 'HF_DB_LOCK_TIMEOUT')
      })

    test('C5: an unreachable dependency is reported as such, not as a delivery that was never sent', async () => {
      const serviceContext = createPreparingConsumer(database, () => {
        throw new HoldfastError('HF_CALL_NOT_SENT', { detail: 'the dependency is unreachable' })
      })

      const response = await post(serviceContext, { ...placed, edge: 'orders>preparer' })

      assert.equal(response.status, 503)
      assert.equal(parseProblem(response)['code'], 'HF_DEPENDENCY_UNAVAILABLE')
    })

    test('C6: the consumer responds by the deadline if a dependency hangs or the request body never ends', async () => {
      const never = new Promise<never>(() => {})
      const serviceContext = createPreparingConsumer(database, () => never)
      const headers = { 'content-type': EVENT_MEDIA_TYPE, 'holdfast-deadline-ms': '900' }
      const shop = incomingRequest(
        writeEnvelope({ ...placed, edge: 'orders>preparer' }, 'orders'),
        headers,
      )
      const codes: unknown[] = []

      for (const request of [shop, { ...shop, readBody: () => never }])
        void receive(serviceContext, request).then((response) =>
          codes.push(parseProblem(response)['code']),
        )
      await until(serviceContext.world, () => codes.length === 2)

      assert.deepEqual(
        new Set(codes),
        new Set(['HF_DEADLINE_EXPIRED', 'HF_DEPENDENCY_UNAVAILABLE']),
      )
    })

    test('a request that is not a CloudEvent is rejected with all of its issues', async () => {
      const serviceContext = inventory()
      const type = { 'content-type': EVENT_MEDIA_TYPE }
      const bad = '{"specversion":"0.3","id":"","type":"orders.placed","holdfastedge":"x"}'

      const details = parseProblem(await receive(serviceContext, incomingRequest(bad, type)))
      const responses = await Promise.all(
        ['', '[]', 'null', '{', '{"__proto__":1}', '['.repeat(10_000)].map((body) =>
          receive(serviceContext, incomingRequest(body, type)),
        ),
      )
      const plain = await receive(
        serviceContext,
        incomingRequest('{}', { 'content-type': 'application/json' }),
      )

      assert.match(String(details['detail']), /'id' must.*'holdfastedge' must.*'specversion' must/)
      assert.deepEqual(
        responses.map((each) => each.status),
        responses.map(() => 400),
      )
      assert.equal(plain.status, 400)
      assert.deepEqual(serviceContext.telemetry, [])
    })

    test('an edge to another service or from another producer is rejected', async () => {
      const responses = await Promise.all(
        ['orders>mail', 'mail>inventory', 'unknown>inventory'].map((edge) =>
          post(inventory(), { ...placed, edge }),
        ),
      )

      assert.deepEqual(
        responses.map((each) => [each.status, parseProblem(each)['code']]),
        [
          [404, 'HF_EVENT_NO_SUBSCRIPTION'],
          [403, 'HF_CALLER_DENIED'],
          [403, 'HF_CALLER_DENIED'],
        ],
      )
    })

    test('an unreachable database is reported as HF_DB_UNREACHABLE', async () => {
      const unreachable = new HoldfastError('HF_DB_UNREACHABLE', { detail: 'db:5432 is down' })
      const serviceContext = {
        ...inventory(),
        database: { ...database, transaction: () => Promise.reject(unreachable) },
      }

      const response = await post(serviceContext, placed)

      assert.equal(response.status, 503)
      assert.equal(parseProblem(response)['code'], 'HF_DB_UNREACHABLE')
    })

    if (!engine.isConcurrent) return

    test('C2: exactly one of twenty concurrent deliveries takes effect', async () => {
      const serviceContext = inventory()

      const responses = await Promise.all(
        Array.from({ length: 20 }, () => post(serviceContext, placed)),
      )

      assert.deepEqual(new Set(responses.map((each) => each.status)), new Set([204]))
      const firsts = responses.filter((each) => each.headers['holdfast-duplicate'] === undefined)
      assert.equal(firsts.length, 1)
      assert.equal(await outboxSize(database), 1)
    })

    if (!engine.isConcurrent) return

    test('C2: a duplicate that arrives while the first delivery runs waits for it and has no effect', async () => {
      const started = Promise.withResolvers<void>()
      const mayEnd = Promise.withResolvers<void>()
      let runs = 0
      const serviceContext = createConsumer(database, async () => {
        runs += 1
        started.resolve()
        await mayEnd.promise
      })

      const first = post(serviceContext, placed)
      await started.promise
      const second = post(serviceContext, placed)
      while ((await database.query(WAITING_FOR_LOCK)).rowCount === 0) continue
      mayEnd.resolve()
      const responses = await Promise.all([first, second])

      assert.deepEqual(
        responses.map(({ status, headers }) => [status, headers['holdfast-duplicate']]),
        [
          [204, undefined],
          [204, 'true'],
        ],
      )
      assert.equal(runs, 1)
    })
  })
}

const WAITING_FOR_LOCK = `
  select 1 from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'`

async function post(serviceContext: ServiceContext, message: Message): Promise<WireResponse> {
  const headers = { 'content-type': EVENT_MEDIA_TYPE, traceparent: message.traceparent }
  return receive(serviceContext, incomingRequest(writeEnvelope(message, 'orders'), headers))
}

function parseProblem({ body }: WireResponse): Readonly<Record<string, unknown>> {
  // Callers pass only responses that contain problem details.
  return JSON.parse(new TextDecoder().decode(body)) as Record<string, unknown>
}

/** Creates a consumer whose handler is `work`. */
function createConsumer(database: ServiceContext['database'], work: () => Promise<void>) {
  const { orders: source, inventory } = eventSystem()
  const consumer = service(contract('inventory', {}), inventory.db, {
    handlers: {},
    subscriptions: [subscribe(orders.placed, work)],
  })
  const shop = system('shop', { services: [source, consumer] })
  return createTestContext({ system: shop, service: consumer }, { world: manualWorld(), database })
}

/** Creates a consumer that runs `prepare` before the transaction and stores its result. */
function createPreparingConsumer(
  database: ServiceContext['database'],
  prepare: () => string | Promise<string>,
) {
  const { orders: source } = eventSystem()
  const preparer = service(
    contract('preparer', {}),
    sql({ migrations: new URL('file:///nowhere/') }),
    {
      handlers: {},
      subscriptions: [
        subscribe(
          orders.placed,
          withPrepare(
            async () => prepare(),
            async ({ tx, prepared }) => {
              await tx.query('insert into seen (key, n) values ($1, 0)', [prepared])
            },
          ),
        ),
      ],
    },
  )
  const shop = system('shop', { services: [source, preparer] })
  const world = manualWorld()
  return { ...createTestContext({ system: shop, service: preparer }, { world, database }), world }
}
