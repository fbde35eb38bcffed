/**
 * A slow handler delays only the events of its own key. It takes no slots from other keys, or from the other
 * subscriptions of its edge.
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

for (const transport of TRANSPORTS)
  test(`events with other keys pass a slow one through ${transport.name}, and its own key waits`, async () => {
    const slow = Promise.withResolvers<void>()
    await using rig = await EventRig.open(postgres, transport, {
      concurrency: 8,
      run: (label) => (label === 'slow.1' ? slow.promise : undefined),
    })
    const others = range(20).map(String)
    await rig.emit('slow.1')
    rig.assertStarted('slow.1')
    await rig.emit(['slow.2', ...others].join(' '))
    await rig.time.advance(100, 12)
    assert.deepEqual(rig.takeStarted().toSorted(), others.toSorted())
    slow.resolve()
    await rig.time.settle()
    await rig.time.advance(500, 4)
    rig.assertStarted('slow.2')
  })

for (const transport of TRANSPORTS)
  test(`the retries of slow events through ${transport.name} take no slots from other events`, async () => {
    const slow = Promise.withResolvers<void>()
    await using rig = await EventRig.open(postgres, transport, {
      concurrency: 4,
      run: (label) => (label.startsWith('slow') ? slow.promise : undefined),
    })
    await rig.emit('slow1 slow2 slow3')
    await rig.time.advance(250, 12)
    assert.deepEqual(rig.takeStarted().toSorted(), ['slow1', 'slow2', 'slow3'])
    await rig.emit('quick')
    await rig.time.advance(100, 5)
    rig.assertStarted('quick')
    slow.resolve()
  })

for (const transport of TRANSPORTS)
  test(`through ${transport.name}, only the first timeout of a handler uses no attempt`, async () => {
    await using rig = await EventRig.open(postgres, transport, {
      retry: ['1s'],
      run: () => new Promise(() => {}),
    })
    await rig.emit('a')
    await rig.time.advance(1_000, 70)
    await rig.assertEvent('a', 'parked', { failures: 2 })
    rig.assertStarted('a a a')
  })

for (const transport of TRANSPORTS)
  test(`through ${transport.name}, the wait for a slot takes nothing from a handler's 10 seconds`, async () => {
    const durationsMs = [3_000, 9_000, 4_000, 9_000, 9_000, 9_000]
    await using rig: EventRig = await EventRig.open(postgres, transport, {
      concurrency: 1,
      run: (label) => rig.time.sleep(durationsMs[Number(label)] ?? 0),
    })
    await rig.emit('0 1 2 3 4 5')
    await rig.time.advance(500, 120)
    assert.equal(rig.takeStarted().toSorted().join(' '), '0 1 2 3 4 5')
    assert.deepEqual((await rig.db.query('select error from hf.waiting_event')).rows, [])
  })
