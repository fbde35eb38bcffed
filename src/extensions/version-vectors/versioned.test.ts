import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { z } from 'zod'
import type { Versioned } from './siblings.ts'
import { versioned } from './versioned.ts'

const REPLICAS = ['a', 'b', 'constructor', '7'] as const
const text = versioned({ schema: z.string(), retired: ['old'] })
const INVALID = { code: 'HF_VERSION_INVALID' }

/** A copy, with the same knowledge as explicit sets of values. Every written value is unique. */
interface Modeled {
  readonly copy: Versioned<string>
  readonly written: ReadonlySet<string>
  readonly removed: ReadonlySet<string>
}

const union = (left: Iterable<string>, right: Iterable<string>) => new Set([...left, ...right])

const steps = fc.array(
  fc.record({
    kind: fc.constantFrom('write', 'delete', 'merge', 'prune'),
    replica: fc.constantFrom(...REPLICAS),
    // Any earlier copy of any replica, so contexts are stale and messages are late or repeated.
    source: fc.nat(),
  }),
  { maxLength: 40, size: 'max' },
)

/** Returns every copy that occurs in a history in which the replica `old` has already retired. */
function runHistory(history: typeof steps extends fc.Arbitrary<infer T> ? T : never): Modeled[] {
  const first = text.parse({
    vector: { old: 1 },
    pruned: 0,
    siblings: [{ replica: 'old', counter: 1, value: 'first' }],
  })
  const empty: Modeled = { copy: text.empty, written: new Set(), removed: new Set() }
  const all: Modeled[] = [empty, { ...empty, copy: first, written: new Set(['first']) }]
  const current = new Map<string, Modeled>()
  for (const [index, { kind, replica, source }] of history.entries()) {
    const own = current.get(replica) ?? empty
    const other = all[source % all.length] ?? empty
    const author = { replica, context: text.read(other.copy).context }
    const written = union(own.written, other.written)
    const removed = union(own.removed, other.written)
    const value = `v${index}`
    const next: Record<typeof kind, () => Modeled> = {
      write: () => ({
        copy: text.write(own.copy, value, author),
        written: union(written, [value]),
        removed,
      }),
      delete: () => ({ copy: text.delete(own.copy, author), written, removed }),
      merge: () => ({
        copy: text.merge(own.copy, text.parse(JSON.parse(JSON.stringify(other.copy)))),
        written,
        removed: union(own.removed, other.removed),
      }),
      prune: () => (own.written.has('first') ? { ...own, copy: text.prune(own.copy) } : own),
    }
    const result = next[kind]()
    current.set(replica, result)
    all.push(result)
  }
  return all
}

test('a value is kept until an author who read it replaces or deletes it, and never returns (replaced-writes-never-return, unread-writes-are-kept)', async () => {
  const property = fc.property(steps, (history) => {
    for (const { copy, written, removed } of runHistory(history))
      assert.deepEqual(
        text.read(copy).values.toSorted(),
        [...written].filter((each) => !removed.has(each)).toSorted(),
      )
  })
  await fc.assert(property, { numRuns: 500 })
})

test('merging is commutative, associative and idempotent (merge-order-is-irrelevant)', async () => {
  const property = fc.property(steps, fc.nat(), fc.nat(), fc.nat(), (history, i, j, k) => {
    const all = runHistory(history)
    const pick = (index: number) => all[index % all.length]?.copy ?? text.empty
    const [x, y, w] = [pick(i), pick(j), pick(k)]
    const { merge } = text
    assert.equal(JSON.stringify(merge(x, y)), JSON.stringify(merge(y, x)))
    assert.deepEqual(merge(merge(x, y), w), merge(x, merge(y, w)))
    assert.deepEqual(merge(x, x), x)
    assert.match(text.compare(x, merge(x, y)), /^(before|equal)$/)
  })
  await fc.assert(property, { numRuns: 500 })
})

test('two clients that alternate at one replica never leave more than two siblings', () => {
  // Riak before dotted version vectors gained a sibling with each write (basho/riak_kv#746).
  const contexts = ['', '']
  let copy = text.empty
  for (let n = 0; n < 200; n += 1) {
    copy = text.write(copy, `v${n}`, { replica: 'a', context: contexts[n % 2] ?? '' })
    contexts[n % 2] = text.read(copy).context
  }

  assert.deepEqual(text.read(copy), { values: ['v198', 'v199'], context: 'a:200' })
})

test('pruning does not make a replaced value concurrent with its successor', () => {
  // The case of basho/riak_core#613.
  const before = versioned({ schema: z.string() })
  const stale = before.write(before.empty, 'one', { replica: 'old', context: '' })
  const pruned = text.prune(text.write(stale, 'two', { replica: 'a', context: 'old:1' }))

  assert.deepEqual(pruned.vector, { a: 1 })
  assert.equal(text.compare(stale, pruned), 'before')
  assert.deepEqual(text.merge(stale, pruned), pruned)
  assert.throws(() => before.parse(pruned), /1 replicas were pruned, but only 0/)
  assert.throws(() => text.write(pruned, 'x', { replica: 'old', context: '' }), /is retired/)
})

test('a declared merge gives every replica the same value, even if it is not commutative', () => {
  const joined = versioned({ schema: z.string(), merge: (values) => values.join('+') })
  const a = joined.write(joined.empty, 'A', { replica: 'a', context: '' })
  const b = joined.write(joined.empty, 'B', { replica: 'b', context: '' })

  assert.equal(joined.compare(a, b), 'concurrent')
  assert.equal(joined.read(joined.empty).value, undefined)
  assert.equal(joined.read(a).value, 'A')
  assert.deepEqual(joined.read(joined.merge(b, joined.merge(a, b))), {
    value: 'A+B',
    context: 'a:1,b:1',
  })
})

test('a write is refused at the limits, but a merge and a resolving write are not', () => {
  const small = versioned({ schema: z.string(), maxSiblings: 1 })
  const a = small.write(small.empty, 'A', { replica: 'a', context: '' })
  const both = small.merge(a, small.write(small.empty, 'B', { replica: 'b', context: '' }))
  const many = Array.from({ length: 1_000 }, (_, n) => `r${1_000 + n}:1`).join(',')
  const LIMIT = { code: 'HF_VERSION_LIMIT' }

  assert.throws(() => small.write(a, 'C', { replica: 'a', context: '' }), LIMIT)
  assert.throws(() => small.delete(a, { replica: 'a', context: many }), LIMIT)
  const resolved = small.write(both, 'C', { replica: 'a', context: small.read(both).context })
  assert.deepEqual(small.read(resolved).values, ['C'])
})

test('two copies that wrote under one name are reported, whatever the order of properties', () => {
  const object = versioned({ schema: z.record(z.string(), z.number()) })
  const write = (value: Record<string, number>) =>
    object.write(object.empty, value, { replica: 'a', context: '' })

  assert.throws(() => object.merge(write({ x: 1 }), write({ x: 2 })), /have the version a:1/)
  assert.equal(object.merge(write({ x: 1, y: 2 }), write({ y: 2, x: 1 })).siblings.length, 1)
})

test('malformed and forged contexts are rejected', () => {
  const copy = text.write(text.empty, 'A', { replica: 'a', context: '' })
  const bad = [
    'a',
    'a:0',
    'a:1,a:2',
    'a:1e3',
    'a:1:2',
    '__proto__:1',
    '#0',
    '#2',
    '#-1',
    'b:9007199254740991',
  ]
  for (const context of bad) {
    assert.throws(() => text.write(copy, 'B', { replica: 'a', context }), INVALID, context)
    assert.equal(text.hasSeen(copy, context), false, context)
  }
  assert.equal(text.hasSeen(copy, 'a:1'), true)
  assert.equal(text.hasSeen(copy, 'a:1,b:1'), false)
})

test('malformed copies are rejected', async () => {
  const sibling = { replica: 'a', counter: 1, value: 'A' }
  const valid = { vector: { a: 1 }, pruned: 0, siblings: [sibling] }
  const changes = [
    { vector: {} },
    { vector: { a: 1.5 } },
    { vector: JSON.parse('{"a":1,"__proto__":1}') as unknown },
    { pruned: -1 },
    { siblings: {} },
    { siblings: [sibling, sibling] },
    { siblings: [{ ...sibling, value: 1 }] },
    { extra: true },
  ]

  assert.deepEqual(text.parse(valid), valid)
  for (const change of changes) assert.throws(() => text.parse({ ...valid, ...change }), INVALID)
  await fc.assert(
    fc.property(fc.anything(), (json) => assert.throws(() => text.parse(json), INVALID)),
  )
})

test('values that JSON would change, and unknown options, are rejected', () => {
  const anything = versioned({ schema: z.unknown() })
  const cycle: unknown[] = []
  cycle.push(cycle)
  for (const value of [undefined, Number.NaN, 1n, new Map(), [undefined], cycle])
    assert.throws(
      () => anything.write(anything.empty, value, { replica: 'a', context: '' }),
      INVALID,
    )
  const misspelled = { schema: z.string(), maxSibling: 1 }
  assert.throws(() => versioned(misspelled), /unknown option 'maxSibling'/)
})
