import assert from 'node:assert/strict'
import { AsyncLocalStorage } from 'node:async_hooks'
import { after, beforeEach, describe, test } from 'node:test'
import { HoldfastError } from '../../packages/holdfast/src/errors/index.ts'
import {
  after as afterAsking,
  contract,
  service,
  sql,
  system,
  when,
} from '../../packages/holdfast/src/model/index.ts'
import { currentContext } from '../../packages/holdfast/src/telemetry/index.ts'
import type { WireResponse } from '../../packages/holdfast/src/world/index.ts'
import {
  CLOUD_EVENT,
  writeEnvelope,
} from '../../packages/holdfast/src/messaging/envelope/envelope.ts'
import type { Message } from '../../packages/holdfast/src/messaging/envelope/message.ts'
import { receive } from '../../packages/holdfast/src/messaging/consumer/consumer.ts'
import type { Site } from '../../packages/holdfast/src/context/service-context.ts'
import { engines } from '../support/databases.ts'
import {
  clear,
  eventDatabase,
  eventSystem,
  incoming,
  manualWorld,
  orders,
  siteOf,
  until,
  waiting,
} from '../support/event-world.ts'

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
    const { system: whole, inventory: one } = eventSystem()
    return siteOf({ system: whole, service: one }, { world: manualWorld(), database })
  }

  describe(`receive on ${engine.name}`, () => {
    beforeEach(() => clear(database))

    test('an event is consumed and what its handler emits stands in the outbox', async () => {
      const site = inventory()

      const answer = await post(site, placed)

      assert.equal(answer.status, 204)
      assert.equal(answer.headers['holdfast-duplicate'], undefined)
      const { rows } = await database.query('select edge, head from hf.outbox')
      const [row] = rows
      assert.equal(row?.['edge'], 'inventory>mail')
      assert.match(JSON.stringify(row?.['head']), new RegExp(TRACE))
      const consumed = site.facts.find((each) => each.fact === 'consumed')
      assert.ok(consumed?.fact === 'consumed')
      assert.deepEqual([consumed.duplicate, consumed.traceId], [false, TRACE])
    })

    test('C2: a duplicate is acknowledged as one, and emits nothing again', async () => {
      const site = inventory()
      await post(site, placed)

      const answer = await post(site, placed)

      assert.equal(answer.status, 204)
      assert.equal(answer.headers['holdfast-duplicate'], 'true')
      assert.equal(await waiting(database), 1)
    })

    test('an event that was undone before it came is acknowledged, and has no effect', async () => {
      const site = inventory()
      await database.query(`insert into hf.inbox (scope, id, state) values ($1, $2, 'void')`, [
        `event:${placed.edge}`,
        placed.id,
      ])

      const answer = await post(site, placed)

      assert.equal(answer.status, 204)
      assert.deepEqual((await database.query('select * from seen')).rows, [])
      assert.equal(await waiting(database), 0)
    })

    test('a handler is given the id and the stamp of its event, or that of its arrival', async () => {
      const seen: { readonly id: string; readonly stamp: string }[] = []
      const listener = service(contract('inventory', {}), eventSystem().inventory.db, {
        handle: {},
        when: [when(orders.placed, ({ id, stamp }) => void seen.push({ id, stamp }))],
      })
      const whole = system('shop', { services: [eventSystem().orders, listener] })
      const site = siteOf({ system: whole, service: listener }, { world: manualWorld(), database })
      const stamp = `${(1_700_000_000_500).toString(16).padStart(12, '0')}0007`

      await post(site, { ...placed, stamp })
      await post(site, { ...placed, id: 'from a stranger'.replaceAll(' ', '-') })

      assert.deepEqual(seen[0], { id: placed.id, stamp })
      assert.equal(seen[1]?.id, 'from-a-stranger')
      assert.ok((seen[1]?.stamp ?? '') > stamp, 'what arrives later bears the greater stamp')
    })

    test('C5: what the database said is answered, also where a library has wrapped it', async () => {
      const full = "do $$ begin raise exception 'x' using errcode = '53100'; end $$"
      const wrapping = service(
        contract('inventory', {}),
        sql({ migrations: new URL('file:///nowhere/') }),
        {
          handle: {},
          when: [
            when(orders.placed, async ({ tx }) => {
              await tx.query(full).catch((cause: unknown) => {
                throw new Error('Failed query', { cause })
              })
            }),
          ],
        },
      )
      const whole = system('shop', { services: [eventSystem().orders, wrapping] })
      const site = siteOf({ system: whole, service: wrapping }, { world: manualWorld(), database })

      const answer = await post(site, placed)

      const { code } = JSON.parse(new TextDecoder().decode(answer.body)) as { code: string }
      assert.deepEqual([answer.status, code], [503, 'HF_DB_FULL'])
    })

    test('binary mode is read as well, and is the same message as in structured mode', async () => {
      const site = inventory()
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

      const answer = await receive(site, incoming(JSON.stringify(placed.payload), headers))
      const again = await post(site, placed)

      assert.equal(answer.status, 204)
      assert.equal(again.headers['holdfast-duplicate'], 'true')
    })

    test('one id on two edges is two messages', async () => {
      const { system: whole, inventory: one } = eventSystem()
      const site = siteOf({ system: whole, service: one }, { world: manualWorld(), database })
      const mail = whole.services.find((each) => each.name === 'mail')
      assert.ok(mail)
      const other = siteOf({ system: whole, service: mail }, { world: manualWorld(), database })

      await post(site, placed)
      const answer = await post(other, { ...placed, edge: 'orders>mail' })

      assert.equal(answer.headers['holdfast-duplicate'], undefined)
    })

    test('C3: neighbours are asked before the transaction, and not for a duplicate', async () => {
      let asked = 0
      const site = asking(database, () => {
        asked += 1
        return `${currentContext()?.work} ${currentContext()?.trace.traceId === TRACE}`
      })

      const first = await post(site, { ...placed, edge: 'orders>asker' })
      await post(site, { ...placed, edge: 'orders>asker' })

      assert.equal(first.status, 204)
      assert.equal(asked, 1)
      const { rows } = await database.query('select key from seen')
      assert.deepEqual(rows, [{ key: 'asker<orders.placed true' }])
    })

    // An embedded database has one session, and nobody else to lock anything.
    if (!database.exclusive)
      test('C5: whoever has locked the inbox is known as that, also before a neighbour is asked', async () => {
        const site = asking(database, () => 'nobody')
        const headers = { 'content-type': CLOUD_EVENT, 'holdfast-deadline-ms': '300' }
        const event = writeEnvelope({ ...placed, edge: 'orders>asker' }, 'orders')
        const elsewhere = AsyncLocalStorage.snapshot()

        const answer = await database.transaction({ timeoutMs: 10_000 }, async (tx) => {
          await tx.query('lock table hf.inbox')
          return elsewhere(() => receive(site, incoming(event, headers)))
        })

        assert.equal(problem(answer)['code'], 'HF_DB_LOCK_TIMEOUT')
      })

    test('C5: a neighbour that is away is named, and does not make the delivery unsent', async () => {
      const site = asking(database, () => {
        throw new HoldfastError('HF_CALL_NOT_SENT', { detail: 'the neighbour is away' })
      })

      const answer = await post(site, { ...placed, edge: 'orders>asker' })

      assert.equal(answer.status, 503)
      assert.equal(problem(answer)['code'], 'HF_NEIGHBOUR_DOWN')
    })

    test('C6: who asks a neighbour that says nothing, or never ends his body, is answered in time', async () => {
      const never = new Promise<never>(() => {})
      const site = asking(database, () => never)
      const headers = { 'content-type': CLOUD_EVENT, 'holdfast-deadline-ms': '900' }
      const whole = incoming(writeEnvelope({ ...placed, edge: 'orders>asker' }, 'orders'), headers)
      const codes: unknown[] = []

      for (const request of [whole, { ...whole, readBody: () => never }])
        void receive(site, request).then((answer) => codes.push(problem(answer)['code']))
      await until(site.world, () => codes.length === 2)

      assert.deepEqual(new Set(codes), new Set(['HF_DEADLINE_EXHAUSTED', 'HF_NEIGHBOUR_DOWN']))
    })

    test('a request that is no CloudEvent is refused with every fault', async () => {
      const site = inventory()
      const type = { 'content-type': CLOUD_EVENT }
      const bad = '{"specversion":"0.3","id":"","type":"orders.placed","holdfastedge":"x"}'

      const faults = problem(await receive(site, incoming(bad, type)))
      const answers = await Promise.all(
        ['', '[]', 'null', '{', '{"__proto__":1}', '['.repeat(10_000)].map((body) =>
          receive(site, incoming(body, type)),
        ),
      )
      const plain = await receive(site, incoming('{}', { 'content-type': 'application/json' }))

      assert.match(String(faults['detail']), /'id' must.*'holdfastedge' must.*'specversion' must/)
      assert.deepEqual(
        answers.map((each) => each.status),
        answers.map(() => 400),
      )
      assert.equal(plain.status, 400)
      assert.deepEqual(site.facts, [])
    })

    test('an edge that leads elsewhere is unknown here', async () => {
      const answers = await Promise.all(
        ['orders>mail', 'mail>inventory', 'nobody>inventory'].map((edge) =>
          post(inventory(), { ...placed, edge }),
        ),
      )

      assert.deepEqual(
        answers.map((each) => [each.status, problem(each)['code']]),
        answers.map(() => [404, 'HF_EVENT_UNKNOWN']),
      )
    })

    test('a database that cannot be reached is answered as such', async () => {
      const unreachable = new HoldfastError('HF_DB_UNREACHABLE', { detail: 'db:5432 is down' })
      const site = {
        ...inventory(),
        database: { ...database, transaction: () => Promise.reject(unreachable) },
      }

      const answer = await post(site, placed)

      assert.equal(answer.status, 503)
      assert.equal(problem(answer)['code'], 'HF_DB_UNREACHABLE')
    })

    if (!engine.isConcurrent) return

    test('C2: of twenty deliveries at once one has the effect', async () => {
      const site = inventory()

      const answers = await Promise.all(Array.from({ length: 20 }, () => post(site, placed)))

      assert.deepEqual(new Set(answers.map((each) => each.status)), new Set([204]))
      const firsts = answers.filter((each) => each.headers['holdfast-duplicate'] === undefined)
      assert.equal(firsts.length, 1)
      assert.equal(await waiting(database), 1)
    })

    if (!engine.isConcurrent) return

    test('C2: a delivery that comes while the first works waits for it, and has no effect', async () => {
      const working = Promise.withResolvers<void>()
      const mayEnd = Promise.withResolvers<void>()
      let runs = 0
      const site = consuming(database, async () => {
        runs += 1
        working.resolve()
        await mayEnd.promise
      })

      const first = post(site, placed)
      await working.promise
      const second = post(site, placed)
      // oxlint-disable-next-line no-await-in-loop -- until the second stands at the row of the first.
      while ((await database.query(WAITING_FOR_LOCK)).rowCount === 0) continue
      mayEnd.resolve()
      const answers = await Promise.all([first, second])

      assert.deepEqual(
        answers.map(({ status, headers }) => [status, headers['holdfast-duplicate']]),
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

async function post(site: Site, message: Message): Promise<WireResponse> {
  const headers = { 'content-type': CLOUD_EVENT, traceparent: message.traceparent }
  return receive(site, incoming(writeEnvelope(message, 'orders'), headers))
}

function problem({ body }: WireResponse): Readonly<Record<string, unknown>> {
  // Every answer that is looked at is a problem document.
  return JSON.parse(new TextDecoder().decode(body)) as Record<string, unknown>
}

/** A consumer that works for as long as `work` does. */
function consuming(database: Site['database'], work: () => Promise<void>) {
  const { orders: source, inventory } = eventSystem()
  const consumer = service(contract('inventory', {}), inventory.db, {
    handle: {},
    when: [when(orders.placed, work)],
  })
  const whole = system('shop', { services: [source, consumer] })
  return siteOf({ system: whole, service: consumer }, { world: manualWorld(), database })
}

/** A consumer that asks `ask` first and writes down what it said. */
function asking(database: Site['database'], ask: () => string | Promise<string>) {
  const { orders: source } = eventSystem()
  const asker = service(contract('asker', {}), sql({ migrations: new URL('file:///nowhere/') }), {
    handle: {},
    when: [
      when(
        orders.placed,
        afterAsking(
          async () => ask(),
          async ({ tx, asked }) => {
            await tx.query('insert into seen (key, n) values ($1, 0)', [asked])
          },
        ),
      ),
    ],
  })
  const whole = system('shop', { services: [source, asker] })
  const world = manualWorld()
  return { ...siteOf({ system: whole, service: asker }, { world, database }), world }
}
