import assert from 'node:assert/strict'
import { AsyncLocalStorage } from 'node:async_hooks'
import { after, beforeEach, describe, test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { HoldfastError } from '../../../src/core/base/errors/error.ts'
import { withPrepare } from '../../../src/core/model/handler.ts'
import { contract } from '../../../src/calls/model/contract.ts'
import { external, system } from '../../../src/services/model/system.ts'
import { service } from '../../../src/services/model/service.ts'
import { sql, type SqlExecutor } from '../../../src/core/model/executor.ts'
import { subscribe } from '../../../src/core/model/subscription.ts'
import { currentContext } from '../../../src/core/telemetry/context.ts'
import type { IncomingRequest, WireResponse } from '../../../src/core/base/world/network.ts'
import {
  BATCH_MEDIA_TYPE,
  EVENT_MEDIA_TYPE,
  writeEnvelope,
  writeEnvelopes,
} from '../../../src/core/events/envelope/envelope.ts'
import type { Message } from '../../../src/core/events/envelope/message.ts'
import type { ServiceContext } from '../../../src/services/context/service-context.ts'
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
  type Step,
} from '../../support/event-world.ts'
import { eventually } from '../../support/eventually.ts'
import { createServiceServer, receive, withWork } from '../../support/service-server.ts'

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
  const database = await eventDatabase(await engine.fresh('core'))
  after(() => database.close())
  const inventory = () => {
    const { system: shop, inventory: one } = eventSystem()
    return createTestContext({ system: shop, service: one }, { world: manualWorld(), database })
  }

  const recorded = async () =>
    (await database.query<Step>('select n from seen order by n')).rows.map(({ n }) => n)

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

    test('event-takes-effect-once: a duplicate is acknowledged as a duplicate and emits nothing', async () => {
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

    test('handler-errors-roll-back: the response reports the database error, even if a library wrapped it', async () => {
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

    test('consumed-events-skip-prepare: the prepare step runs before the transaction, and not for a duplicate', async () => {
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
      test('handler-errors-roll-back: a locked inbox is reported as a lock timeout, even before the prepare step', async () => {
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

    for (const [thrown, status, code, result] of [
      ['HF_CIRCUIT_OPEN', 503, 'HF_DEPENDENCY_UNAVAILABLE', 'later'],
      ['HF_CALL_NOT_SENT', 500, 'HF_HANDLER_FAILED', 'failed'],
    ] as const) {
      test(`handler-errors-roll-back: ${thrown} in a prepare step is reported as ${code}, not as the consumer's own`, async () => {
        const serviceContext = createPreparingConsumer(database, () => {
          throw new HoldfastError(thrown, { detail: 'the dependency is unreachable' })
        })

        const response = await post(serviceContext, { ...placed, edge: 'orders>preparer' })

        assert.deepEqual(
          [response.status, parseProblem(response)['code'], resultsOf(response)],
          [status, code, [result]],
        )
      })
    }

    test('consumer-responds-by-the-deadline: the consumer responds by the deadline if a dependency, the request body or the inbox lookup hangs', async () => {
      const never = new Promise<never>(() => {})
      const serviceContext = createPreparingConsumer(database, () => never)
      const headers = { 'content-type': EVENT_MEDIA_TYPE, 'holdfast-deadline-ms': '900' }
      const shop = incomingRequest(
        writeEnvelope({ ...placed, edge: 'orders>preparer' }, 'orders'),
        headers,
      )
      const codes: unknown[] = []
      const stuck = {
        ...createConsumer({ ...database, queryAll: () => never }, record),
        world: serviceContext.world,
      }

      for (const [consumer, request] of [
        [serviceContext, shop],
        [serviceContext, { ...shop, readBody: () => never }],
        [stuck, batchOf(['a', 'b'], { 'holdfast-deadline-ms': '900' })],
      ] as const)
        void receive(consumer, request).then((response) =>
          codes.push(parseProblem(response)['code']),
        )
      await until(serviceContext.world, () => codes.length === 3)

      assert.deepEqual(new Set(codes), new Set(['HF_DEADLINE_EXPIRED']))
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

    test('handler-failure-affects-one-key: each event has its own result, and a failure stops only its key', async () => {
      const serviceContext = createConsumer(database, async (tx, step) => {
        await record(tx, step)
        if (step.n === 2) throw new TypeError('no such product')
      })

      const response = await receive(serviceContext, batchOf(['a', 'a', 'a', 'b']))

      assert.equal(response.status, 500)
      assert.deepEqual(resultsOf(response), ['done', 'failed', 'later', 'done'])
      assert.deepEqual(await recorded(), [1, 4])
    })

    test("outsiders-learn-only-error-class: only a producer of the system receives an exception's message", async () => {
      const own = createConsumer(database, () => Promise.reject(new TypeError('no such product')))
      const shop = system('shop', { services: [own.service], external: [external(orders)] })
      const request = batchOf(['a'])

      const trusted = JSON.stringify(parseProblem(await receive(own, request)))
      const thirdParty = JSON.stringify(
        parseProblem(await receive(withWork({ ...own, system: shop }), request)),
      )

      assert.match(trusted, /TypeError: no such product/)
      assert.match(thirdParty, /"failed".*TypeError/)
      assert.doesNotMatch(thirdParty, /no such product/)
    })

    test('consumer-responds-by-the-deadline: after an early response, a running handler commits, no other starts, and a drain waits', async () => {
      const started = Promise.withResolvers<void>()
      const mayEnd = Promise.withResolvers<void>()
      const serviceContext = createConsumer(database, async (tx, step) => {
        await record(tx, step)
        if (step.n !== 2) return
        started.resolve()
        await mayEnd.promise
      })
      const server = createServiceServer(serviceContext)
      let isDrained = false

      const responding = server.handle(batchOf(['a', 'a', 'a'], { prefer: 'wait=1' }))
      await started.promise
      serviceContext.world.advance(1_000)
      const response = await responding
      const draining = server.drain().then(() => (isDrained = true))
      serviceContext.world.advance(1_000)
      await setImmediate()
      const hasWaited = !isDrained
      mayEnd.resolve()
      await draining

      assert.deepEqual([response.status, resultsOf(response)], [503, ['done', 'later', 'later']])
      assert.ok(hasWaited)
      assert.deepEqual(await recorded(), [1, 2])
    })

    if (!engine.isConcurrent) return

    test('event-takes-effect-once: exactly one of twenty concurrent deliveries takes effect', async () => {
      const serviceContext = inventory()

      const responses = await Promise.all(
        Array.from({ length: 20 }, () => post(serviceContext, placed)),
      )

      assert.deepEqual(new Set(responses.map((each) => each.status)), new Set([204]))
      const firsts = responses.filter((each) => each.headers['holdfast-duplicate'] === undefined)
      assert.equal(firsts.length, 1)
      assert.equal(await outboxSize(database), 1)
    })

    test('event-takes-effect-once: a duplicate that reaches another instance while the first delivery runs waits for it and has no effect', async () => {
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
      const second = post({ ...serviceContext }, placed)
      await eventually(async () => (await database.query(WAITING_FOR_LOCK)).rowCount > 0)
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

    test('consumed-events-skip-prepare: the handler of a racing duplicate in a batch starts, but none of its SQL runs', async () => {
      const written = Promise.withResolvers<void>()
      const mayEnd = Promise.withResolvers<void>()
      let starts = 0
      const serviceContext = createConsumer(database, async (tx, step) => {
        if (step.n === 1) starts += 1
        await record(tx, step)
        written.resolve()
        await mayEnd.promise
      })

      const first = receive(serviceContext, batchOf(['a']))
      await written.promise
      // Another context stands for another instance.
      const second = receive({ ...serviceContext }, batchOf(['a', 'a']))
      await eventually(async () => (await database.query(WAITING_FOR_LOCK)).rowCount > 0)
      mayEnd.resolve()
      const responses = await Promise.all([first, second])

      assert.deepEqual([starts, ...responses.map(({ status }) => status)], [2, 204, 204])
      // An insert that was rolled back would have left a gap in the sequence.
      const { rows } = await database.query(
        'select n, place - min(place) over () as offset from seen order by place',
      )
      assert.deepEqual(rows, [
        { n: 1, offset: 0 },
        { n: 2, offset: 1 },
      ])
    })
  })
}

const WAITING_FOR_LOCK = `
  select 1 from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'`

async function post(serviceContext: ServiceContext, message: Message): Promise<WireResponse> {
  const headers = { 'content-type': EVENT_MEDIA_TYPE, traceparent: message.traceparent }
  return receive(serviceContext, incomingRequest(writeEnvelope(message, 'orders'), headers))
}

/** Builds a delivery with one event for each key. The events are numbered from 1. */
function batchOf(keys: readonly string[], headers = {}): IncomingRequest {
  const messages = keys.map((key, index) => {
    const n = index + 1
    return { ...placed, id: `event-${n}`, key, payload: { key, n } }
  })
  const body = writeEnvelopes(messages, 'orders')
  return incomingRequest(body, { 'content-type': BATCH_MEDIA_TYPE, ...headers })
}

function resultsOf(response: WireResponse): readonly unknown[] {
  return [parseProblem(response)['results']].flat().map((each) => Object(each).result)
}

async function record(tx: SqlExecutor, { key, n }: Step): Promise<void> {
  await tx.query('insert into seen (key, n) values ($1, $2)', [key, n])
}

function parseProblem({ body }: WireResponse): Readonly<Record<string, unknown>> {
  // Callers pass only responses that contain problem details.
  return JSON.parse(new TextDecoder().decode(body)) as Record<string, unknown>
}

/** Creates a consumer whose handler is `work`. */
function createConsumer(
  database: ServiceContext['database'],
  work: (tx: SqlExecutor, step: Step) => Promise<void>,
) {
  const db = sql({ migrations: new URL('file:///nowhere/') })
  const consumer = service(contract('inventory', {}), db, {
    handlers: {},
    subscriptions: [subscribe(orders.placed, ({ tx, event }) => work(tx, event))],
  })
  const shop = system('shop', { services: [eventSystem().orders, consumer] })
  const world = manualWorld()
  return { ...createTestContext({ system: shop, service: consumer }, { world, database }), world }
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
