/**
 * The subscriptions of a worker in the test kit and in the simulator.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { subscribe } from 'holdfast'
import { simulate } from 'holdfast-dev/sim'
import { startTestSystem } from 'holdfast-dev/testing'
import { workerSystem } from '../../../../src/services/model/worker-system.ts'
import { migration } from '../../../conformance/adoption/support.ts'
import { orders, recording, SEEN_TABLE } from './orders.ts'

const migrations = pathToFileURL(`${migration(SEEN_TABLE)}/`)

const ship = subscribe(orders.placed, ({ event, emit }) => emit(orders.shipped, event), {
  subscriber: 'shipping',
})

const subscriptions = [ship, recording('mail', 'shipped')]

test('the test kit delivers the events of a worker', async () => {
  await using app = await startTestSystem({ subscriptions, migrations })

  await app.emit(orders.placed, { id: 'a', n: 1 })
  await app.settle()

  assert.deepEqual(await app.sql('worker')`select what from seen`, [{ what: 'shipped 1' }])
  assert.deepEqual(app.events(orders.shipped), [{ id: 'a', n: 1 }])
})

test('a workload emits the events of a worker', async () => {
  const result = await simulate(workerSystem({ subscriptions }, migrations), {
    seeds: [1],
    faults: ['crash'],
    workload: (world) => world.concurrently(5, (n) => world.emit(orders.placed, { id: 'a', n })),
    finally: {
      'each event has taken effect once': async ({ sql }) => {
        const rows = await sql('worker')`select count(*)::int as times from seen group by what`
        assert.deepEqual(new Set(rows.map((row) => row['times'])), new Set([1]))
      },
    },
  })

  assert.deepEqual(result.violations, [])
})
