import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { diagnose } from './findings.ts'
import { createPlan, type Plan } from './plan.ts'
import { type Goal, type Layout, planOwners, sum, sumOn } from './planner.ts'

const BUCKETS = 1_024
const REBALANCE: Goal = { kind: 'rebalance', drain: [] }

/** Each letter is a shard. The buckets are spread evenly over those in `used`. */
function layoutOf(shards: string, used: string, loadOf = (_bucket: number): number => 0): Layout {
  const owners = Array.from({ length: BUCKETS }, (_, bucket) =>
    used.charAt(Math.floor((bucket * used.length) / BUCKETS)),
  )
  const loads = owners.map((_, bucket) => loadOf(bucket))
  return { shards: shards.split(''), owners, loads, isolated: [] }
}

const plan = (layout: Layout, goal: Goal = REBALANCE): Plan => createPlan(layout, new Map(), goal)
const counts = ({ shards }: Plan): number[] => shards.map(({ after }) => after.buckets)
const percents = ({ shards }: Plan): number[] =>
  shards.map(({ after }) => Math.round(100 * after.share))
const halfOnSeven = (bucket: number): number => (bucket === 7 ? 10_230 : 10)
const twoHeavy = (bucket: number): number => (bucket < 2 ? 3_840 : bucket < 512 ? 0 : 10)
const few = (bucket: number): number => Number(bucket < 30 || bucket >= BUCKETS - 20)

test('without load, new shards receive an equal number of buckets, in ranges', () => {
  const result = plan(layoutOf('abcd', 'a'))
  assert.equal(result.basis, 'buckets')
  assert.deepEqual(counts(result), [256, 256, 256, 256])
  for (const { buckets } of result.moves)
    assert.equal(Math.max(...buckets) - Math.min(...buckets), 255)
})

test('a few requests do not keep buckets from spreading to a new shard', () => {
  const result = plan(layoutOf('ab', 'a', (bucket) => (bucket === 1_000 ? 3 : 0)))
  assert.ok(counts(result).every((count) => count > 400))
})

test('a bucket with half the load gets the empty shard, in a single move', () => {
  const result = plan(layoutOf('abc', 'ab', halfOnSeven))
  assert.partialDeepStrictEqual(result.moves, [{ from: 'a', to: 'c', buckets: [7] }])
  assert.equal(result.moves.length, 1)
  assert.deepEqual(percents(result), [25, 25, 50])
})

test('without an empty shard, the other buckets leave the shard of the hot one', () => {
  const result = plan(layoutOf('ab', 'ab', halfOnSeven))
  assert.deepEqual(counts(result), [1, BUCKETS - 1])
  assert.deepEqual(percents(result), [50, 50])
})

test('two heavy buckets on one shard are separated, and light ones make room', () => {
  assert.deepEqual(percents(plan(layoutOf('ab', 'ab', twoHeavy))), [50, 50])
})

test('small-improvements-are-not-planned: a difference within the tolerance or the sampling error moves nothing', () => {
  assert.deepEqual(plan(layoutOf('ab', 'ab', (bucket) => (bucket < 512 ? 105 : 100))).moves, [])
  assert.deepEqual(plan(layoutOf('ab', 'ab', few)).moves, [])
  assert.notDeepEqual(plan(layoutOf('ab', 'ab', (bucket) => 10 * few(bucket))).moves, [])
})

test('the prediction holds for later traffic, although the sample was noisy', async () => {
  // All buckets are equally popular. The sample has between 0 and 4 operations for each.
  const noise = await fc.sample(fc.noBias(fc.nat(4)), { numRuns: BUCKETS, seed: 1 })
  const { shards } = plan(layoutOf('ab', 'a', (bucket) => noise[bucket] ?? 0))
  for (const { after } of shards) assert.ok(Math.abs(after.buckets / BUCKETS - after.share) < 0.03)
})

test('a rebalance without traffic does not undo an isolation', () => {
  const layout = layoutOf('abc', 'ab')
  const owners = planOwners(layout, { kind: 'isolate', bucket: 7, to: undefined })
  assert.deepEqual(plan({ ...layout, owners, isolated: [7] }).moves, [])
  assert.ok(counts(plan({ ...layout, owners })).every((count) => count > 300))
})

test('isolating a bucket on a shard that is in use clears that shard first', () => {
  const { moves } = plan(layoutOf('ab', 'ab', halfOnSeven), { kind: 'isolate', bucket: 7, to: 'b' })
  assert.deepEqual(
    moves.map(({ to, buckets }) => `${buckets.length} to ${to}`),
    ['512 to a', '1 to b'],
  )
})

test('a goal that cannot be reached is rejected with its reason', () => {
  const layout = layoutOf('ab', 'ab')
  const owners = planOwners(layout, { kind: 'isolate', bucket: 7, to: 'b' })
  const reserved = { ...layout, owners, isolated: [7] }
  const cases: [Layout, Goal, RegExp][] = [
    [layout, { kind: 'rebalance', drain: ['x'] }, /unknown shard 'x'. Shards: a, b/],
    [layout, { kind: 'rebalance', drain: ['a', 'b'] }, /one shard must remain/],
    [layout, { kind: 'move', buckets: [1_024], to: 'b' }, /no bucket 1024. Buckets: 0 to 1023/],
    [layoutOf('a', 'a'), { kind: 'isolate', bucket: 7, to: undefined }, /no shard would be left/],
    [reserved, { kind: 'isolate', bucket: 8, to: undefined }, /no shard would be left/],
    [reserved, { kind: 'rebalance', drain: ['a'] }, /no shard would be left/],
    [reserved, { kind: 'move', buckets: [8], to: 'b' }, /reserved for the isolated bucket 7/],
  ]
  for (const [from, goal, message] of cases)
    assert.throws(() => planOwners(from, goal), { code: 'HF_USAGE', message })
})

test('a single key is named as the problem, and once it is alone, moving cannot help', () => {
  const layout = layoutOf('abc', 'ab', halfOnSeven)
  const keys = new Map([[7, 0.99]])
  assert.partialDeepStrictEqual(diagnose(layout, keys), [
    { kind: 'unbalanced', shard: 'a' },
    { kind: 'hot-key', shard: 'a', bucket: 7, canMovingHelp: true },
  ])
  const after = { ...layout, owners: planOwners(layout, REBALANCE) }
  const [finding, ...others] = diagnose(after, keys)
  assert.deepEqual(others, [])
  assert.match(finding?.message ?? '', /single key in bucket 7 causes 50%.*Moving cannot help/)
  assert.equal(diagnose(after, new Map([[7, 0.3]]))[0]?.kind, 'hot-bucket')
  assert.deepEqual(diagnose(layoutOf('ab', 'ab'), new Map()), [])
})

test('a plan describes a hot key as it will be after the moves', () => {
  const goal: Goal = { kind: 'isolate', bucket: 7, to: 'c' }
  const { findings } = createPlan(layoutOf('abc', 'ab', halfOnSeven), new Map([[7, 1]]), goal)
  assert.match(findings[0]?.message ?? '', /After these moves, 'c' will have almost no other load/)
  assert.doesNotMatch(findings[0]?.message ?? '', /cannot help/)
})

test('with little load, the advice to rebalance counts buckets', () => {
  const even = layoutOf('ab', 'a', (bucket) => Number(bucket === 0))
  const [finding] = diagnose({ ...even, owners: even.owners.with(0, 'b') }, new Map())
  assert.match(finding?.message ?? '', /'a' has 100% of the buckets, and would have 5\d%/)
})

const anyLayout = fc
  .record({
    count: fc.integer({ min: 2, max: 5 }),
    buckets: fc.array(fc.tuple(fc.nat(4), fc.oneof(fc.nat(30), fc.nat(30), fc.nat(5_000))), {
      minLength: 2,
      maxLength: 64,
      size: 'max',
    }),
  })
  .map(({ count, buckets }): Layout => {
    const shards = 'abcde'.slice(0, count).split('')
    const owners = buckets.map(([shard]) => 'abcde'.charAt(shard % count))
    return { shards, owners, loads: buckets.map(([, load]) => load), isolated: [] }
  })

test('plans-drain-and-isolate: any drained shard ends empty, and any isolated bucket ends alone', async () => {
  await fc.assert(
    fc.property(anyLayout, (layout) => {
      assert.ok(!planOwners(layout, { kind: 'rebalance', drain: ['a'] }).includes('a'))
      const owners = planOwners(layout, { kind: 'isolate', bucket: 0, to: undefined })
      assert.equal(owners.lastIndexOf(owners[0] ?? ''), 0)
      const later = planOwners({ ...layout, owners, isolated: [0] }, REBALANCE)
      assert.equal(later.lastIndexOf(owners[0] ?? ''), 0)
    }),
  )
})

test('small-improvements-are-not-planned: repeated plans for the same load come to an end, within one bucket of the mean', async () => {
  await fc.assert(
    fc.property(anyLayout, (layout) => {
      const { shards, loads } = layout
      let { owners } = layout
      for (let round = 0; round < 10; round += 1)
        owners = planOwners({ ...layout, owners }, REBALANCE)
      assert.deepEqual(plan({ ...layout, owners }).moves, [])
      const busiest = Math.max(...shards.map((shard) => sumOn(shard, owners, loads)))
      const mean = sum(loads) / shards.length
      assert.ok(busiest <= 1.2 * mean + 4 * Math.sqrt(mean) + 20 + Math.max(...loads))
    }),
    { seed: 1, numRuns: 500 },
  )
})
