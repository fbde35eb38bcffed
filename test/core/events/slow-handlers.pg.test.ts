/**
 * The subscriptions of an edge shared their slots, so one fast event started for each slow one that ended.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EventRig } from '../../conformance/work-queue/event-rig.ts'
import { TRANSPORTS } from '../../conformance/work-queue/event-transports.ts'
import { range, SECOND, tenant } from '../../conformance/work-queue/rig.ts'
import { postgres } from '../../support/databases.ts'
import { enqueueReceived } from '../../../src/core/events/outbox/waiting.ts'
import { byLevel } from '../../support/level.ts'
import { storedEvent } from '../../support/event-relays.ts'

const HTTP = { name: 'HTTP' }
const HANGING = { phase: 'prepare', run: () => new Promise<void>(() => {}) } as const

const labels = (prefix: string, count: number): string =>
  range(count)
    .map((n) => `${prefix}${n}`)
    .join(' ')

/** Ends the events of the fast subscription while the clock stands still, and counts them. */
async function finishFast(rig: EventRig): Promise<number> {
  while (rig.running.size > 0)
    await Promise.all([...rig.running.keys()].map((label) => rig.end(label)))
  return rig.takeStarted().length
}

/** Puts one event for each of `count` users on the queue. */
async function queueForUsers(rig: EventRig, type: string, count: number): Promise<void> {
  const time = new Date(rig.time.wallMs).toISOString()
  const events = range(count).map((n) => {
    const event = storedEvent(`${type}${n}`, '')
    const headers = { ...event.headers, event: `shop.${type}`, account: event.id, time }
    return { ...event, headers, payload: { label: event.id } }
  })
  await enqueueReceived(rig.db, 'shop>mail', events, [])
  await rig.time.advance(SECOND)
}

for (const transport of TRANSPORTS) {
  test(`two subscriptions that hang delay no event of a third through ${transport.name}`, async () => {
    await using rig = await EventRig.open(postgres, transport, { siblings: HANGING })
    await rig.emit(labels('first', 30), tenant('acme'))
    for (const type of ['exported', 'printed'] as const) {
      await rig.emit(labels(`acme-${type}`, 20), tenant('acme'), type)
      await rig.emit(labels(type, 20), undefined, type)
    }
    assert.equal(await finishFast(rig), 30)

    // By now, the slots of the others also hold retries.
    await rig.time.advance(2 * SECOND, 7)
    await rig.emit(labels('later', 20))
    assert.equal(await finishFast(rig), 20)
  })

  test(`slow transactions do not hold up the first attempts of a sibling through ${transport.name}`, async () => {
    const slow = Promise.withResolvers<void>()
    const siblings = { phase: 'transaction', run: () => slow.promise } as const
    await using rig = await EventRig.open(postgres, transport, { run() {}, siblings })
    await rig.emit(labels('slow', 30), undefined, 'exported')
    await rig.time.advance(SECOND, 2)
    await rig.emit(labels('more', 10), undefined, 'exported')
    await rig.emit(labels('fast', 10))
    const started = rig.takeStarted().length
    slow.resolve()
    assert.equal(started, 10)
  })
}

test('a subscription does not pass over the many users who wait for its sibling', async () => {
  await using rig = await EventRig.open(postgres, HTTP, { siblings: HANGING })
  const countRoundTrips = async (): Promise<number> => {
    const before = rig.time.roundTrips
    await rig.emit('fast', tenant('acme'))
    assert.equal(await finishFast(rig), 1)
    await rig.time.advance(SECOND, 3)
    return rig.time.roundTrips - before
  }
  const alone = await countRoundTrips()
  await queueForUsers(rig, 'exported', byLevel({ push: 500, full: 2_000 }))
  const beside = await countRoundTrips()
  assert.ok(beside < 1.5 * alone, `${beside} round trips, against ${alone}`)
})

test('subscriptions that compete for the pool divide 16 slots', async () => {
  const slow = Promise.withResolvers<void>()
  const siblings = { phase: 'transaction', run: () => slow.promise } as const
  await using rig = await EventRig.open(postgres, HTTP, { siblings })
  await queueForUsers(rig, 'exported', 8)
  await queueForUsers(rig, 'printed', 30)
  const { rowCount } = await rig.db.query(`select from hf.waiting_event where status = 'running'`)
  slow.resolve()
  assert.equal(rowCount, 16)
})

test('a type that the sender does not declare is still sent, and no turn is left behind', async () => {
  await using rig = await EventRig.open(postgres, HTTP, {
    siblings: { ...HANGING, run: async () => {} },
  })
  await queueForUsers(rig, 'exported', 20)
  await queueForUsers(rig, 'unknown', 1)
  assert.match((await rig.read('unknown0')).error, /HF_EVENT_NO_SUBSCRIPTION/)
  const turns = await rig.db.query('select id from hf.waiting_event_turn')
  assert.deepEqual(turns.rows, [])
})

test('a handler that gets no connection turns away only its own event', async () => {
  const slow = Promise.withResolvers<void>()
  const siblings = { phase: 'transaction', run: () => slow.promise } as const
  await using rig = await EventRig.open(postgres, HTTP, { run() {}, siblings })
  await rig.emit(labels('slow', 6), undefined, 'exported')
  await rig.time.advance(SECOND)
  await rig.emit('a', undefined, 'printed')
  await rig.time.advance(SECOND)
  await queueForUsers(rig, 'printed', 1)
  await rig.time.advance(SECOND, 5)
  const { error, failures } = await rig.read('printed0')
  slow.resolve()
  // An outage would have paused the edge, and recorded nothing about the event.
  assert.match(error, /HF_DB_UNREACHABLE/)
  assert.equal(failures, 0)
})
