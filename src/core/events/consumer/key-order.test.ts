import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { runInKeyOrder, type Schedulable } from './key-order.ts'

const single = {}
const batchOfThree = { maxBatchSize: 3 }
const batchOfHundred = { maxBatchSize: 100 }

function eventsOf(pairs: readonly (readonly [string, Schedulable['subscription']])[]) {
  return pairs.map(([key, subscription], position) => ({
    envelope: { key },
    subscription,
    position,
  }))
}

test('event-waits-for-its-predecessors, delivery-concurrency-is-bounded: every event runs once, in order per key, with at most four handlers at a time', async () => {
  const pair = fc.tuple(
    fc.constantFrom('', 'a', 'b', 'c', 'd', 'e', '0'),
    fc.constantFrom<Schedulable['subscription']>(single, batchOfThree, batchOfHundred),
  )
  await fc.assert(
    fc.property(fc.array(pair, { maxLength: 40 }), fc.scheduler(), async (pairs, order) => {
      const events = eventsOf(pairs)
      const committed = new Set<number>()
      let running = 0

      const done = runInKeyOrder(events, 4, async (group) => {
        running += 1
        assert.ok(running <= 4)
        assert.equal(new Set(group.map(({ subscription }) => subscription)).size, 1)
        assert.ok(group.length <= (group[0]?.subscription.maxBatchSize ?? 1))
        const before = new Set(committed)
        for (const { envelope, position } of group) {
          const earlier = events
            .slice(0, position)
            .filter((each) => each.envelope.key === envelope.key)
          assert.ok(envelope.key === '' || earlier.every((each) => before.has(each.position)))
          assert.ok(!before.has(position))
          before.add(position)
        }
        await order.schedule(Promise.resolve())
        for (const { position } of group) committed.add(position)
        running -= 1
      })
      await order.waitFor(done)

      assert.equal(committed.size, events.length)
    }),
  )
})

test('different keys run in parallel', async () => {
  const started: number[] = []
  const blocked = Promise.withResolvers<void>()

  const done = runInKeyOrder(
    eventsOf([
      ['a', single],
      ['a', single],
      ['b', single],
      ['', single],
      ['', single],
    ]),
    4,
    async (group) => {
      started.push(...group.map(({ position }) => position))
      await blocked.promise
    },
  )

  assert.deepEqual(started, [0, 2, 3, 4])
  blocked.resolve()
  await done
})

test('alternating event types still form full batches where key order allows it', async () => {
  const groups: number[][] = []
  const pairs = ['a', 'b', 'c'].flatMap(
    (key) =>
      [
        [key, batchOfHundred],
        [key, batchOfThree],
      ] as const,
  )

  await runInKeyOrder(eventsOf(pairs), 4, async (group) => {
    groups.push(group.map(({ position }) => position))
  })

  assert.deepEqual(groups, [
    [0, 2, 4],
    [1, 3, 5],
  ])
})
