/**
 * Tests each kind of workflow step, and the order in which steps are compensated.
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { HoldfastError } from '../../../packages/holdfast/src/base/errors/index.ts'
import { workflow } from '../../../packages/holdfast/src/model/index.ts'
import { engines } from '../../support/databases.ts'
import { database, defaults, hotel, log, rooms, WorkflowRig, trips } from './rig.ts'

const booking = workflow(trips, database, {
  ...defaults,
  steps: (steps) =>
    steps
      .local('open', ({ tx }) => log(tx, 'open'), { compensate: ({ tx }) => log(tx, 'close') })
      .each('nights', { items: () => ['mon', 'tue'], max: 5 }, (night) =>
        night.call('reserve', rooms.reserve, {
          input: ({ item }) => ({ item, at: new Date(0) }),
          save: ({ state }) => ({ n: state.n + 1 }),
          compensate: rooms.release,
        }),
      )
      .call('charge', rooms.charge, {
        input: () => ({ item: 'card' }),
        compensate: { call: rooms.refund, input: ({ output }) => ({ item: output.receipt }) },
      })
      .local('never', ({ tx }) => log(tx, 'never'), { if: ({ state }) => state.n !== 2 })
      .pivot('confirm', rooms.confirm, { input: ({ id }) => ({ item: id }) })
      .sleep('rest', '10ms')
      .local('finish', async ({ tx }) => {
        await log(tx, 'finish')
        return { note: 'booked' }
      }),
  onCompensated: ({ tx, failure }) => log(tx, `${failure.reason} ${failure.step} ${failure.code}`),
})

const review = workflow(trips, database, {
  ...defaults,
  steps: (steps) =>
    steps
      .parallel('both', [
        (branch) =>
          branch.waitForAny(
            'decision',
            (on) => [
              on(hotel.approved, {
                id: (e) => e.tripId,
                save: ({ event }) => ({ note: event.by }),
              }),
              on(hotel.rejected, { id: (e) => e.tripId, save: ({ abort }) => abort('rejected') }),
            ],
            { timeout: '1h' },
          ),
        (branch) =>
          branch.call('reserve', rooms.reserve, {
            input: ({ id }) => ({ item: id }),
            compensate: rooms.release,
          }),
      ])
      .repeat('count', { until: ({ state }) => state.n === 3, max: 5 }, (loop) =>
        loop.local('increment', ({ state }) => ({ n: state.n + 1 })),
      ),
})

const FORWARD = ['reserve mon', 'reserve tue', 'charge card']

for (const engine of engines) {
  describe(engine.name, () => {
    test('a workflow runs its steps in order, and its final state is its result', async () => {
      await using rig = await WorkflowRig.open(engine, booking)
      await rig.start(booking, { id: 't1' })

      const { status, state } = await rig.until(booking, 't1')

      assert.deepEqual([status, state], ['completed', { id: 't1', n: 2, note: 'booked' }])
      assert.deepEqual(await rig.lines('hotel'), [...FORWARD, 'confirm t1'])
      assert.deepEqual(await rig.lines('trips'), ['open', 'finish'])
    })

    test('a refused pivot compensates the earlier steps in reverse order', async () => {
      await using rig = await WorkflowRig.open(engine, booking)
      await rig.start(booking, { id: 'full' })

      const { status, failure } = await rig.until(booking, 'full')

      assert.deepEqual([status, failure?.data], ['compensated', { item: 'full' }])
      const undone = ['refund receipt of card', 'release tue', 'release mon']
      assert.deepEqual(await rig.lines('hotel'), [...FORWARD, ...undone])
      assert.deepEqual(await rig.lines('trips'), ['open', 'close', 'refused confirm full'])
    })

    test('every call takes effect once when the first response to each is lost', async () => {
      await using rig = await WorkflowRig.open(engine, booking)
      let requests = 0
      rig.intercept = async (_operation, send) => {
        const response = await send()
        if ((requests += 1) % 2 === 0) return response
        throw new HoldfastError('HF_CONNECTION_LOST', { detail: 'the response was lost' })
      }
      await rig.start(booking, { id: 't1' })

      assert.equal((await rig.until(booking, 't1')).state.n, 2)
      assert.deepEqual(await rig.lines('hotel'), [...FORWARD, 'confirm t1'])
      assert.equal(requests, 8)
    })

    test('an event that arrives before the workflow starts is kept for its wait', async () => {
      await using rig = await WorkflowRig.open(engine, review)
      assert.equal(await rig.deliver('approved', 't1'), 204)
      await rig.start(review, { id: 't1' })

      assert.deepEqual((await rig.until(review, 't1')).state, { id: 't1', n: 3, note: 'approved' })
    })

    test('an abort in one branch compensates the other branch', async () => {
      await using rig = await WorkflowRig.open(engine, review)
      await rig.start(review, { id: 't1' })
      rig.intercept = async (operation, send) => {
        if (operation === 'reserve') await rig.deliver('rejected', 't1')
        return send()
      }

      const { failure } = await rig.until(review, 't1')

      assert.deepEqual([failure?.reason, failure?.code], ['aborted', 'rejected'])
      assert.deepEqual(await rig.lines('hotel'), ['reserve t1', 'release t1'])
    })
  })
}
