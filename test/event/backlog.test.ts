/**
 * The bound of an edge's backlog: what is declared, what is measured, and what an emitter does at it.
 */
import assert from 'node:assert/strict'
import { after, beforeEach, describe, test } from 'node:test'
import { isHoldfastError } from '../../packages/holdfast/src/errors/index.ts'
import type { BacklogBound } from '../../packages/holdfast/src/model/contract.ts'
import {
  contract,
  event,
  service,
  sql,
  system,
  when,
} from '../../packages/holdfast/src/model/index.ts'
import type { SubscriptionOptions } from '../../packages/holdfast/src/model/service.ts'
import { redrive } from '../../packages/holdfast/src/messaging/dead-letters/dead-letters.ts'
import { countOn, Gauge } from '../../packages/holdfast/src/outbox/backlog.ts'
import { postpone } from '../../packages/holdfast/src/outbox/reader.ts'
import { flush } from '../../packages/holdfast/src/outbox/writer.ts'
import { engines } from '../support/databases.ts'
import {
  clear,
  eventDatabase,
  manualWorld,
  orders,
  siteOf,
  waiting,
} from '../support/event-world.ts'

const db = sql({ migrations: new URL('file:///nowhere/') })

const isFull = (error: unknown): boolean => isHoldfastError(error, 'HF_OUTBOX_FULL')

for (const engine of engines) {
  const database = await eventDatabase(await engine.fresh())
  after(() => database.close())

  /** Orders under a bound, with mail as the subscriber; `emit` is one transaction. */
  const bounded = (backlog: BacklogBound, subscription: SubscriptionOptions = {}) => {
    const placed = event({ payload: orders.placed.payload, key: (step) => step.key, backlog })
    const promised = contract('orders', { placed })
    const source = service(promised, db, { handle: {} })
    const mail = service(contract('mail', {}), db, {
      handle: {},
      when: [when(promised.placed, () => {}, subscription)],
    })
    const whole = system('shop', { services: [source, mail] })
    const world = manualWorld()
    const site = siteOf({ system: whole, service: source }, { world, database })
    const emit = async (events = 1): Promise<void> => {
      const emission = { event: 'placed', key: 'k', payload: { key: 'k', n: 1 } }
      const flushed = await database.transaction({ timeoutMs: 5_000 }, (tx) =>
        flush(
          site,
          tx,
          Array.from({ length: events }, () => emission),
        ),
      )
      flushed.committed()
    }
    const gauge = new Gauge({ database, clock: world.clock }, whole.eventEdges, promised)
    return { site, world, gauge, emit }
  }

  describe(`backlog on ${engine.name}`, () => {
    beforeEach(async () => {
      await clear(database)
      await bounded({}).gauge.read(database)
    })

    test('L1: an edge that is full refuses, with the number, the limit and the edge', async () => {
      const { gauge, emit, world } = bounded({ events: 2 })
      await emit()
      await gauge.read(database)
      await emit()
      world.advance(60_000)
      await gauge.read(database)

      await assert.rejects(
        emit(),
        (error) =>
          isFull(error) &&
          /^orders>mail: .*: 2 events wait.*limit.*2 events$/.test(
            String(Reflect.get(Object(error), 'message')),
          ),
      )
      assert.equal(await waiting(database), 2)
    })

    test('L1: an edge whose oldest event is too old refuses, though it is short', async () => {
      const { gauge, emit, world } = bounded({ age: '1h' })
      await emit()
      await gauge.read(database)
      await emit()
      await database.query(`update hf.outbox set at = at - interval '61 minutes'`)
      world.advance(60_000)
      await gauge.read(database)

      await assert.rejects(emit(), isFull)
    })

    test('dead letters and events for later do not make an edge old', async () => {
      const { gauge, emit } = bounded({ age: '1h' })
      await emit()
      await emit()
      await database.query(
        `update hf.outbox set at = at - interval '2 hours', due_at = 'infinity', error = 'dead'`,
      )
      await emit()
      await gauge.read(database)

      await emit()

      assert.equal(await waiting(database), 4)
    })

    for (const dead of ['halt', 'skip'] as const) {
      const isOld = dead === 'skip' ? 'is old' : 'makes no edge old'
      test(`what is emitted behind a dead letter ${isOld} where its subscriber said ${dead}`, async () => {
        const { gauge, emit } = bounded({ age: '1h' }, { dead })
        await emit(2)
        await database.query(`update hf.outbox set at = at - interval '2 hours'`)
        await database.query(
          `update hf.outbox set due_at = 'infinity', error = 'dead'
           where seq = (select min(seq) from hf.outbox)`,
        )
        await gauge.read(database)

        await (dead === 'skip' ? assert.rejects(emit(), isFull) : emit())
      })
    }

    test('a dead letter that was redriven counts from then on, though it fails again', async () => {
      const { gauge, emit, world } = bounded({ age: '1h' })
      const measure = async (): Promise<void> => {
        world.advance(60_000)
        await gauge.read(database)
      }
      await emit(2)
      await database.query(
        `update hf.outbox set at = at - interval '2 days', due_at = 'infinity', error = 'dead'
         where seq = (select min(seq) from hf.outbox)`,
      )
      await database.query(`update hf.outbox set at = at - interval '2 days' where error is null`)

      await redrive(database)
      await measure()
      await emit()
      await database.query(
        `update hf.outbox set due_at = clock_timestamp(), error = 'again' where due_at = '-infinity'`,
      )
      await measure()
      await emit()
      await database.query(`update hf.outbox set at = at - interval '2 hours'`)
      await measure()

      await assert.rejects(emit(), isFull)
    })

    test('an event for later that fails counts from when it was to be delivered', async () => {
      const { gauge, emit } = bounded({ age: '1h' })
      await emit()
      const { rows } = await database.query<{ part: number; seq: string; id: string }>(
        `update hf.outbox set at = at - interval '2 days', due_at = at returning part, seq::text, id`,
      )
      const failure = { error: 'no', attempts: 1, delayMs: 60_000 }
      await postpone(
        database,
        'orders>mail',
        rows.map((row) => ({ ...row, ...failure })),
      )
      await gauge.read(database)

      await emit()
    })

    test('where the contract says shed, the transaction commits and the loss is stated', async () => {
      const { gauge, emit, site } = bounded({ events: 1, full: 'shed' })
      await emit()
      await gauge.read(database)

      await emit()

      assert.equal(await waiting(database), 1)
      assert.ok(
        site.facts.some((each) => each.fact === 'failed' && each.work === 'shed orders>mail'),
      )
    })

    test('a backlog that was worked off takes events again', async () => {
      const { gauge, emit, world } = bounded({ events: 1 })
      await emit()
      await gauge.read(database)
      await assert.rejects(emit(), isFull)

      await database.query('delete from hf.outbox')
      world.advance(60_000)
      await gauge.read(database)

      await emit()
    })

    test('L1: between two measurements, what this process commits is counted on', async () => {
      const { gauge, emit } = bounded({ events: 3 })
      await gauge.read(database)

      for (let n = 0; n < 3; n += 1) await emit()

      await assert.rejects(emit(), isFull)
      assert.equal(await waiting(database), 3)
    })

    test('L1: what one transaction emits is counted, too, and nothing of it is kept', async () => {
      const { gauge, emit } = bounded({ events: 3 })
      await gauge.read(database)
      await emit()

      await assert.rejects(emit(3), isFull)
      await emit(2)

      assert.equal(await waiting(database), 3)
    })

    test('what was delivered makes room at once', async () => {
      const { gauge, emit } = bounded({ events: 1 })
      await gauge.read(database)
      await emit()
      await assert.rejects(emit(), isFull)

      countOn(database, 'orders>mail', -1)

      await emit()
    })

    test('what stands above the mark is counted, and what has a date wherever it stands', async () => {
      const { gauge, emit, world } = bounded({ events: 2 })
      await emit(2)
      const { rows } = await database.query<{ above: string }>(
        'select (max(seq) + 1)::text as above from hf.outbox',
      )
      const aboveAll = (): string => rows[0]?.above ?? ''

      world.advance(60_000)
      await gauge.read(database, aboveAll)
      await emit()
      await database.query("update hf.outbox set due_at = 'infinity'")
      world.advance(60_000)
      await gauge.read(database, aboveAll)

      await assert.rejects(emit(), isFull)
    })

    test('L2: it is not measured again at once', async () => {
      const { gauge, emit, world } = bounded({ events: 1 })
      await gauge.read(database)
      await database.query(
        `insert into hf.outbox (edge, part, id, body) values ('orders>mail', 0, 'by another', '1')`,
      )
      world.advance(900)
      await gauge.read(database)

      await emit()

      assert.equal(await waiting(database), 2)
    })
  })
}
