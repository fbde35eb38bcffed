/**
 * Tests the backlog limit of an event edge: how the backlog is measured, and what `emit` does at
 * the limit.
 */
import assert from 'node:assert/strict'
import { after, beforeEach, describe, test } from 'node:test'
import { isHoldfastError } from '../../../src/core/base/errors/error.ts'
import { type BacklogOptions, event } from '../../../src/core/model/event.ts'
import { contract } from '../../../src/calls/model/contract.ts'
import { service } from '../../../src/services/model/service.ts'
import { sql } from '../../../src/core/model/executor.ts'
import { system } from '../../../src/services/model/system.ts'
import { subscribe } from '../../../src/core/model/subscription.ts'
import { redrive } from '../../../src/core/events/dead-letters.ts'
import { adjustBacklog, BacklogGauge } from '../../../src/core/events/outbox/backlog.ts'
import { writeEvents } from '../../../src/core/events/outbox/writer.ts'
import { NO_WATERMARK, type Watermark } from '../../../src/core/events/outbox/scan-bounds.ts'
import { engines } from '../../support/databases.ts'
import { DEAD, queueOutbox } from '../../support/event-relays.ts'
import {
  clear,
  eventDatabase,
  manualWorld,
  orders,
  createTestContext,
  outboxSize,
} from '../../support/event-world.ts'

const db = sql({ migrations: new URL('file:///nowhere/') })

const MAIL = 'orders>mail'

const isFull = (error: unknown): boolean => isHoldfastError(error, 'HF_OUTBOX_FULL')

for (const engine of engines) {
  const database = await eventDatabase(await engine.fresh('core'))
  after(() => database.close())

  /**
   * Builds `orders` with a backlog limit and `mail` as its subscriber. Each call to `emit` is one
   * transaction.
   */
  const setUp = (backlog: BacklogOptions) => {
    const placed = event({
      payload: orders.placed.payload,
      orderingKey: (step) => step.key,
      backlog,
    })
    const limitedContract = contract('orders', { placed })
    const source = service(limitedContract, db, { handlers: {} })
    const mail = service(contract('mail', {}), db, {
      handlers: {},
      subscriptions: [subscribe(limitedContract.placed, () => {})],
    })
    const shop = system('shop', { services: [source, mail] })
    const world = manualWorld()
    const serviceContext = createTestContext({ system: shop, service: source }, { world, database })
    const emit = async (events = 1, account?: string): Promise<void> => {
      const pendingEvent = { event: 'placed', key: 'k', payload: { key: 'k', n: 1 }, account }
      const flushed = await database.transaction({ timeoutMs: 120_000 }, (tx) =>
        writeEvents(
          serviceContext,
          tx,
          Array.from({ length: events }, () => pendingEvent),
        ),
      )
      flushed.afterCommit()
    }
    const gauge = new BacklogGauge(
      { database, clock: world.clock },
      shop.eventEdges,
      limitedContract,
    )
    return { serviceContext, world, gauge, emit }
  }

  describe(`backlog on ${engine.name}`, () => {
    beforeEach(async () => {
      await clear(database)
      await setUp({}).gauge.measure(database)
    })

    test('only-full-backlogs-reject: a full edge rejects an emit, and the error names the edge, the count and the limit', async () => {
      const { gauge, emit, world } = setUp({ maxEvents: 2 })
      await emit()
      await gauge.measure(database)
      await emit()
      world.advance(60_000)
      await gauge.measure(database)

      await assert.rejects(
        emit(),
        (error) =>
          isFull(error) &&
          /^orders>mail: .*: 2 events are pending.*limit.*2 events$/.test(
            String(Reflect.get(Object(error), 'message')),
          ),
      )
      assert.equal(await outboxSize(database), 2)
    })

    test("largest-backlog-spares-other-accounts: one tenant's backlog rejects only that tenant, up to twice the limit", async () => {
      const { gauge, emit, world } = setUp({ maxEvents: 4 })
      await emit(4, 'evil')
      world.advance(60_000)
      await gauge.measure(database)

      await assert.rejects(emit(1, 'evil'), isFull)
      await emit(4, 'acme')
      await assert.rejects(emit(1, 'other'), isFull)
    })

    test("largest-backlog-spares-other-accounts: the age of one tenant's backlog rejects only that tenant", async () => {
      const { gauge, emit, world } = setUp({ maxAge: '1h' })
      await emit(2, 'evil')
      await database.query(`update hf.outbox set created_at = now() - interval '2 hours'`)
      world.advance(60_000)
      await gauge.measure(database)

      await assert.rejects(emit(1, 'evil'), isFull)
      await emit(1, 'acme')
    })

    test('backlog-age-needs-three-accounts: old events reject only their own tenants, until three tenants have some', async () => {
      const { gauge, emit, world } = setUp({ maxAge: '1h' })
      const emitOld = async (tenant: string): Promise<void> => {
        await emit(1, tenant)
        const text = `update hf.outbox set created_at = now() - interval '2 hours' where headers ->> 'account' = $1`
        await database.query(text, [tenant])
        world.advance(60_000)
        await gauge.measure(database)
      }

      await emitOld('first')
      await emit(5, 'large')
      await emitOld('second')
      await emit(1, 'acme')
      await assert.rejects(emit(1, 'second'), isFull)

      await emitOld('third')
      await assert.rejects(emit(1, 'acme'), isFull)
    })

    test('only-full-backlogs-reject: an edge whose oldest event exceeds maxAge rejects an emit even if the backlog is small', async () => {
      const { gauge, emit, world } = setUp({ maxAge: '1h' })
      await emit()
      await gauge.measure(database)
      await emit()
      await database.query(`update hf.outbox set created_at = created_at - interval '61 minutes'`)
      world.advance(60_000)
      await gauge.measure(database)

      await assert.rejects(emit(), isFull)
    })

    test('only-full-backlogs-reject: events on the work queue count toward maxEvents, also for their tenant', async () => {
      const { gauge, emit } = setUp({ maxEvents: 3 })
      await emit(2, 'evil')
      await queueOutbox(database, DEAD, MAIL)
      await emit(1, 'evil')
      await gauge.measure(database)

      await assert.rejects(emit(1, 'evil'), isFull)
      await emit(1, 'acme')
    })

    test('dead letters and delayed events do not count toward maxAge', async () => {
      const { gauge, emit } = setUp({ maxAge: '1h' })
      await emit()
      await database.query(`update hf.outbox set created_at = created_at - interval '2 hours'`)
      await queueOutbox(database, DEAD, MAIL)
      await emit()
      await database.query(
        `update hf.outbox set created_at = created_at - interval '2 hours', due_at = now() + interval '1 hour'`,
      )
      await gauge.measure(database)

      await emit()

      assert.equal(await outboxSize(database), 3)
    })

    for (const onDeadLetter of ['block', 'skip'] as const) {
      const verb = onDeadLetter === 'skip' ? 'counts' : 'does not count'
      test(`an event behind a dead letter ${verb} toward maxAge when onDeadLetter is ${onDeadLetter}`, async () => {
        const { gauge, emit } = setUp({ maxAge: '1h' })
        await emit(2)
        await database.query(`update hf.outbox set created_at = created_at - interval '2 hours'`)
        await queueOutbox(
          database,
          onDeadLetter === 'skip' ? { ...DEAD, status: 'failed' } : DEAD,
          MAIL,
        )
        await gauge.measure(database)

        await (onDeadLetter === 'skip' ? assert.rejects(emit(), isFull) : emit())
      })
    }

    test('the age of a redriven dead letter counts from the redrive, even if it fails again', async () => {
      const { gauge, emit, world } = setUp({ maxAge: '1h' })
      const measure = async (): Promise<void> => {
        world.advance(60_000)
        await gauge.measure(database)
      }
      await emit(2)
      await database.query(`update hf.outbox set created_at = created_at - interval '2 days'`)
      await queueOutbox(database, DEAD, MAIL)

      await redrive(database)
      await measure()
      await emit()
      await database.query(
        `update hf.waiting_event set status = 'scheduled', error = 'again' where status = 'ready'`,
      )
      await measure()
      await emit()
      await database.query(
        `update hf.waiting_event set enqueued_at = enqueued_at - interval '2 hours'`,
      )
      await measure()

      await assert.rejects(emit(), isFull)
    })

    test('the age of a failed delayed event counts from its due time', async () => {
      const { gauge, emit } = setUp({ maxAge: '1h' })
      await emit()
      await database.query(
        `update hf.outbox set created_at = created_at - interval '2 days', due_at = now()`,
      )
      await queueOutbox(database, { status: 'scheduled', due: { inMs: 60_000 }, error: 'no' }, MAIL)
      await gauge.measure(database)

      await emit()
    })

    test('with overflow: drop, the transaction commits and the dropped event is reported', async () => {
      const { gauge, emit, serviceContext } = setUp({ maxEvents: 1, overflow: 'drop' })
      await emit()
      await gauge.measure(database)

      await emit()

      assert.equal(await outboxSize(database), 1)
      assert.ok(
        serviceContext.telemetry.some(
          (each) => each.type === 'error' && each.operation === 'drop orders>mail',
        ),
      )
    })

    test('an edge accepts events again after its backlog has drained', async () => {
      const { gauge, emit, world } = setUp({ maxEvents: 1 })
      await emit()
      await gauge.measure(database)
      await assert.rejects(emit(), isFull)

      await database.query('delete from hf.outbox')
      world.advance(60_000)
      await gauge.measure(database)

      await emit()
    })

    test('only-full-backlogs-reject: events that this process commits between two measurements are counted', async () => {
      const { gauge, emit } = setUp({ maxEvents: 3 })
      await gauge.measure(database)

      for (let n = 0; n < 3; n += 1) await emit()

      await assert.rejects(emit(), isFull)
      assert.equal(await outboxSize(database), 3)
    })

    test('only-full-backlogs-reject: events of the current transaction are counted, and a rejected transaction stores none', async () => {
      const { gauge, emit } = setUp({ maxEvents: 3 })
      await gauge.measure(database)
      await emit()

      await assert.rejects(emit(3), isFull)
      await emit(2)

      assert.equal(await outboxSize(database), 3)
    })

    test('a delivery frees capacity immediately', async () => {
      const { gauge, emit } = setUp({ maxEvents: 1 })
      await gauge.measure(database)
      await emit()
      await assert.rejects(emit(), isFull)

      adjustBacklog(database, 'orders>mail', -1)

      await emit()
    })

    test('the count includes rows above the watermark and every row that has a due time', async () => {
      const { gauge, emit, world } = setUp({ maxEvents: 2 })
      await emit(2)
      const { rows } = await database.query<{ above: string }>(
        'select (max(seq) + 1)::text as above from hf.outbox',
      )
      const aboveAll = (): Watermark => ({ ...NO_WATERMARK, ready: rows[0]?.above ?? '' })

      world.advance(60_000)
      await gauge.measure(database, aboveAll)
      await emit()
      await database.query(`update hf.outbox set due_at = now() + interval '1 hour'`)
      world.advance(60_000)
      await gauge.measure(database, aboveAll)

      await assert.rejects(emit(), isFull)
    })

    test('backlog-measuring-is-cheap: the backlog is not measured again immediately', async () => {
      const { gauge, emit, world } = setUp({ maxEvents: 1 })
      await gauge.measure(database)
      await database.query(
        `insert into hf.outbox (edge, partition, id, payload) values ('orders>mail', 0, 'by another', '1')`,
      )
      world.advance(900)
      await gauge.measure(database)

      await emit()

      assert.equal(await outboxSize(database), 2)
    })
  })
}
