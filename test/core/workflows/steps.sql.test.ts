/**
 * Tests each kind of workflow step, and the order in which steps are compensated.
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { HoldfastError } from '../../../src/core/base/errors/error.ts'
import { workflow } from '../../../src/core/model/workflows/workflow.ts'
import { engines } from '../../support/databases.ts'
import { database, decisions, defaults, log, rooms, trips, undoable, WorkflowRig } from './rig.ts'

const booking = workflow(trips, database, {
  ...defaults,
  async run(w, { id }) {
    await w.transaction('open', ({ tx }) => log(tx, 'open'), {
      compensate: ({ tx }) => log(tx, 'close'),
    })
    const nights: string[] = []
    for (const item of ['mon', 'tue'])
      nights.push(
        (await w.call(`reserve:${item}`, rooms.reserve, { item, at: new Date(0) }, undoable)).room,
      )
    await w.call(
      'charge',
      rooms.charge,
      { item: 'card' },
      {
        compensate: { call: rooms.refund, input: ({ output }) => ({ item: output.receipt }) },
      },
    )
    await w.call('confirm', rooms.confirm, { item: id }, { pivot: true })
    const stamp = await w.step('stamp', () => ({ at: new Date(5), cents: 7n, text: '\0' }))
    await w.sleep('rest', '10ms')
    await w.transaction('finish', ({ tx }) => log(tx, 'finish'))
    return { nights, stamp }
  },
  onCompensated: ({ tx, failure }) => log(tx, `${failure.reason} ${failure.step} ${failure.code}`),
})

const BOOKED = {
  nights: ['room of mon', 'room of tue'],
  stamp: { at: new Date(5), cents: 7n, text: '\0' },
}

const review = workflow(trips, database, {
  ...defaults,
  events: decisions,
  async run(w, { id }) {
    const decide = async (): Promise<string> => {
      const event = await w.wait('decision', ['approved', 'rejected'], { timeout: '1h' })
      return event?.type === 'approved' ? event.payload.by : w.abort('rejected')
    }
    return (
      await Promise.all([decide(), w.call('reserve', rooms.reserve, { item: id }, undoable)])
    )[0]
  },
})

/** Resolves when a step is told to stop. */
function untilAborted({ signal }: { readonly signal: AbortSignal }): Promise<string> {
  return new Promise((resolve) => signal.addEventListener('abort', () => resolve('partial')))
}

const FORWARD = ['reserve mon', 'reserve tue', 'charge card']

for (const engine of engines) {
  describe(engine.name, () => {
    test('a run takes its steps in order, and returns its result', async () => {
      await using rig = await WorkflowRig.open(engine, booking)
      await rig.start(booking, { id: 't1' })

      const { status, result } = await rig.until(booking, 't1')

      assert.deepEqual([status, result], ['completed', BOOKED])
      assert.deepEqual(await rig.lines('hotel'), [...FORWARD, 'confirm t1'])
      assert.deepEqual(await rig.lines('trips'), ['open', 'finish'])
    })

    test('a run keeps its slot during a brief sleep, and gives it up for a longer one', async () => {
      const text = `select owner, extract(epoch from clock_timestamp())::float8 * 1000 as ms from hf.job`
      const seen: { owner: string; ms: number }[] = []
      const pausing = workflow(trips, database, {
        ...defaults,
        async run(w) {
          for (const [n, ms] of [10, 1_000, 0].entries()) {
            await w.step(`look:${n}`, async () => void seen.push(...(await look())))
            await w.sleep(`rest:${n}`, `${ms}ms`)
          }
        },
      })
      await using rig = await WorkflowRig.open(engine, pausing)
      const look = async () => (await rig.trips.query<(typeof seen)[number]>(text)).rows
      await rig.start(pausing, { id: 't1' })

      await rig.until(pausing, 't1')

      const [first, second, third] = seen
      assert.ok(first && second && third)
      assert.deepEqual([second.owner === first.owner, third.owner === second.owner], [true, false])
      assert.ok(second.ms - first.ms >= 10)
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

      assert.deepEqual((await rig.until(booking, 't1')).result, BOOKED)
      assert.deepEqual(await rig.lines('hotel'), [...FORWARD, 'confirm t1'])
      assert.equal(requests, 8)
    })

    test('an event that arrives before the run starts is kept for its wait', async () => {
      await using rig = await WorkflowRig.open(engine, review)
      assert.equal(await rig.deliver('approved', 't1'), 204)
      await rig.start(review, { id: 't1' })

      assert.equal((await rig.until(review, 't1')).result, 'approved')
    })

    test('an abort in one branch compensates the other branch', async () => {
      await using rig = await WorkflowRig.open(engine, review)
      rig.intercept = async (operation, send) => {
        if (operation === 'reserve') await rig.deliver('rejected', 't1')
        return send()
      }
      await rig.start(review, { id: 't1' })

      const { failure } = await rig.until(review, 't1')

      assert.deepEqual([failure?.reason, failure?.code], ['aborted', 'rejected'])
      assert.deepEqual(await rig.lines('hotel'), ['reserve t1', 'release t1'])
    })

    test('a step that returns after its timeout is retried with its key, and then compensated', async () => {
      const keys: string[] = []
      const trip = workflow(trips, database, {
        ...defaults,
        run: (w) =>
          w.step(
            'slow',
            (context) => {
              keys.push(context.idempotencyKey)
              return untilAborted(context)
            },
            {
              timeout: '20ms',
              retry: ['1ms'],
              compensate: ({ stepKey, output }) => keys.push(output ?? stepKey),
            },
          ),
      })
      await using rig = await WorkflowRig.open(engine, trip)
      await rig.start(trip, { id: 't1' })

      const { failure } = await rig.until(trip, 't1')

      assert.match(failure?.message ?? '', /gave up after attempt 2: HF_ATTEMPT_TIMEOUT/)
      assert.deepEqual([keys.length, new Set(keys).size], [3, 1])
    })

    test('a cancellation stops a step, but not one that is the pivot', async () => {
      const seen: string[] = []
      const finished = Promise.withResolvers<string>()
      const trip = workflow(trips, database, {
        ...defaults,
        run: (w, { id }) =>
          w.step(
            'work',
            (context) => {
              seen.push(id)
              return Promise.race([untilAborted(context), finished.promise])
            },
            id === 'pivot'
              ? { pivot: true }
              : { compensate: ({ output }) => seen.push(`undo ${output}`) },
          ),
      })
      await using rig = await WorkflowRig.open(engine, trip)
      for (const [id, expected] of [
        ['pivot', 'pending'],
        ['plain', 'canceled'],
      ] as const) {
        await rig.start(trip, { id })
        await rig.time.advanceUntil(() => seen.includes(id))
        assert.equal(await rig.cancel(trip, id), expected)
      }

      assert.equal((await rig.until(trip, 'plain')).status, 'compensated')
      finished.resolve('whole')

      assert.equal((await rig.until(trip, 'pivot')).result, 'whole')
      assert.deepEqual(seen, ['pivot', 'plain', 'undo partial'])
    })

    test('`again` keeps only its own cycle and the events that are left, has new keys, and never undoes an earlier one', async () => {
      const keys = new Set<string>()
      const trip = workflow(trips, database, {
        ...defaults,
        events: decisions,
        async run(w, { id, n }) {
          await w.step('key', ({ idempotencyKey }) => void keys.add(idempotencyKey))
          await w.step(`large:${n}`, () => 'x'.repeat(9_000))
          await w.transaction('hold', () => {}, { compensate: ({ tx }) => log(tx, `undo ${n}`) })
          await w.wait(`next:${n}`, 'approved', { timeout: '1h', match: () => true })
          return w.again({ id, n: n + 1 })
        },
      })
      await using rig = await WorkflowRig.open(engine, trip)
      await rig.start(trip, { id: 't1' })
      await rig.deliver('rejected', 't1')
      await rig.trips.query(`update hf.workflow_event set received_at = now() - interval '1 year'`)
      await rig.deliver('approved', 't1')
      await rig.untilWaiting('t1', 'next:1')

      const { cycle, entries, events } = await rig.show('t1')
      assert.deepEqual(
        [cycle, entries.map(({ name }) => name), events],
        [1, ['key', 'large:1', 'hold', 'next:1'], 1],
      )
      await rig.cancel(trip, 't1')
      await rig.until(trip, 't1')
      assert.deepEqual([keys.size, await rig.lines('trips')], [2, ['undo 1']])
    })
  })
}
