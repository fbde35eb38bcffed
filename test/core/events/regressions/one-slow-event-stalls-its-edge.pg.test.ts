/**
 * Behind one handler that took 6 seconds, no event with another key started, although seven slots were free.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EventRig } from '../../../conformance/work-queue/event-rig.ts'
import { TRANSPORTS } from '../../../conformance/work-queue/event-transports.ts'
import { range } from '../../../conformance/work-queue/rig.ts'
import { postgres } from '../../../support/databases.ts'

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
