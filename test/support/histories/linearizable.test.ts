import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import type { History, Operation } from './history.ts'
import { kv, type KvInput, type KvOutput } from './kv.ts'
import { checkLinearizable } from './linearizable.ts'
import { type RegisterInput, type RegisterOutput, register } from './register.ts'

type RegisterOperation = Operation<RegisterInput, RegisterOutput>
type Span = readonly [invokedAt: number, completedAt?: number]

function write(process: string, [invokedAt, at]: Span, value: number): RegisterOperation {
  const completion = at === undefined ? undefined : { at, output: null }
  return { process, invokedAt, input: { f: 'write', value }, completion }
}

function read(process: string, [invokedAt, at]: Span, output: number | null): RegisterOperation {
  const completion = at === undefined ? undefined : { at, output }
  return { process, invokedAt, input: { f: 'read' }, completion }
}

function cas([invokedAt, at]: readonly [number, number], output: boolean): RegisterOperation {
  const request = { f: 'cas', expected: 1, value: 2 } as const
  return { process: 'c', invokedAt, input: request, completion: { at, output } }
}

function get(key: string, invokedAt: number, output: string): Operation<KvInput, KvOutput> {
  const completion = { at: invokedAt + 1, output }
  return { process: 'b', invokedAt, input: { f: 'get', key }, completion }
}

function withKey(key: string, operation: RegisterOperation): RegisterOperation {
  return { ...operation, input: { ...operation.input, key } }
}

function verdictOf(...history: readonly RegisterOperation[]): string {
  return checkLinearizable(register, history).verdict
}

test('an empty history is linearizable', () => {
  assert.equal(verdictOf(), 'linearizable')
})

test('a read during a write may see either value', () => {
  assert.equal(verdictOf(write('a', [0, 9], 1), read('b', [1, 2], null)), 'linearizable')
  assert.equal(verdictOf(write('a', [0, 9], 1), read('b', [1, 2], 1)), 'linearizable')
})

test('a read that starts after a write completes must see it', () => {
  assert.equal(verdictOf(write('a', [0, 1], 1), read('b', [2, 3], null)), 'not linearizable')
  assert.equal(verdictOf(write('a', [0, 1], 1), read('b', [2, 3], 1)), 'linearizable')
})

test('intervals that touch are concurrent', () => {
  assert.equal(verdictOf(write('a', [0, 1], 1), read('b', [1, 2], null)), 'linearizable')
})

test('after one client has read the new value, no client may read the old one', () => {
  const during = write('a', [0, 9], 1)

  assert.equal(verdictOf(during, read('b', [1, 2], 1), read('c', [3, 4], null)), 'not linearizable')
  assert.equal(verdictOf(during, read('b', [1, 4], 1), read('c', [2, 3], null)), 'linearizable')
})

test('incomplete-is-not-failed: a write without a completion may take effect late or never', () => {
  const lost = write('a', [0], 1)

  assert.equal(verdictOf(lost, read('b', [1, 2], null), read('b', [3, 4], 1)), 'linearizable')
  assert.equal(verdictOf(lost, read('b', [1, 2], null), read('b', [3, 4], null)), 'linearizable')
  assert.equal(verdictOf(read('b', [1, 2], 1), write('a', [3], 1)), 'not linearizable')
})

test('a write without a completion takes effect at most once', () => {
  const history = [
    write('a', [0], 1),
    read('b', [1, 2], 1),
    write('b', [3, 4], 2),
    read('b', [5, 6], 1),
  ]

  assert.equal(verdictOf(...history), 'not linearizable')
})

test('a failed compare-and-set shows that the register held another value', () => {
  assert.equal(verdictOf(write('a', [0, 1], 1), cas([2, 3], false)), 'not linearizable')
  assert.equal(verdictOf(write('a', [0, 1], 3), cas([2, 3], false)), 'linearizable')
  assert.equal(
    verdictOf(write('a', [0, 1], 1), cas([2, 3], true), read('a', [4, 5], 2)),
    'linearizable',
  )
})

test('keys are checked separately, and the counterexample names its key', () => {
  const put: Operation<KvInput, KvOutput> = {
    process: 'a',
    invokedAt: 0,
    input: { f: 'put', key: 'x', value: '1' },
    completion: { at: 1, output: null },
  }

  assert.equal(
    checkLinearizable(kv, [put, get('y', 2, ''), get('x', 4, '1')]).verdict,
    'linearizable',
  )
  const bad = checkLinearizable(kv, [put, get('y', 2, ''), get('x', 4, '')])
  assert.equal(bad.verdict, 'not linearizable')
  assert.equal(bad.verdict === 'not linearizable' && bad.part.key, 'x')
})

test('verdicts-are-proven: a search that runs out of steps or memory returns unknown and names the limit', () => {
  const writes = Array.from({ length: 40 }, (_, i) => write(`w${i}`, [0, 100], i))
  const history = [...writes, read('r', [200, 201], -1)]

  const short = checkLinearizable(register, history, { stepsMax: 1_000 })
  const small = checkLinearizable(register, history, { bytesMax: 100_000 })

  assert.equal(short.verdict === 'unknown' && short.bound, 'steps')
  assert.match(short.verdict === 'unknown' ? short.reason : '', /1000 steps/)
  assert.equal(small.verdict === 'unknown' && small.bound, 'bytes')
  assert.match(small.verdict === 'unknown' ? small.reason : '', /100000 bytes/)
})

test('an expensive key does not hide a simple violation in another key', () => {
  const hard = Array.from({ length: 40 }, (_, i) => withKey('hard', write(`w${i}`, [0, 100], i)))
  const history = [
    ...hard,
    withKey('hard', read('r', [200, 201], -1)),
    withKey('easy', write('a', [0, 1], 1)),
    withKey('easy', read('b', [2, 3], null)),
  ]

  const result = checkLinearizable(register, history, { stepsMax: 50_000 })

  assert.equal(result.verdict === 'not linearizable' && result.part.key, 'easy')
})

test('a completion before its invocation and a time of NaN are rejected', () => {
  for (const invalid of [read('a', [2, 1], null), read('a', [Number.NaN, 1], null)])
    assert.throws(() => verdictOf(invalid), { name: 'RangeError', message: /process a/ })
})

// The property tests below generalize the examples above.

interface Plan {
  readonly input: RegisterInput
  readonly before: number
  readonly after: number
  readonly isLost: boolean
}

const value = fc.integer({ min: 0, max: 2 })
const input: fc.Arbitrary<RegisterInput> = fc.oneof(
  fc.constant<RegisterInput>({ f: 'read' }),
  value.map((written): RegisterInput => ({ f: 'write', value: written })),
  fc
    .tuple(value, value)
    .map(([expected, set]): RegisterInput => ({ f: 'cas', expected, value: set })),
)
const plan: fc.Arbitrary<Plan> = fc.record({
  input,
  before: fc.integer({ min: 0, max: 30 }),
  after: fc.integer({ min: 0, max: 30 }),
  isLost: fc.boolean(),
})

/**
 * Runs the plans sequentially at times 10, 20, and so on, then widens each interval around its
 * time.
 */
function buildWidenedHistory(plans: readonly Plan[]): History<RegisterInput, RegisterOutput> {
  let state: RegisterOutput = null
  return plans.map(({ input: request, before, after, isLost }, index) => {
    const now = 10 * (index + 1)
    const previous = state
    const isHit = request.f === 'cas' && request.expected === previous
    if (request.f !== 'read' && (request.f === 'write' || isHit)) state = request.value
    const output = request.f === 'read' ? previous : request.f === 'cas' ? isHit : null
    const completion = isLost ? undefined : { at: now + after, output }
    return { process: `p${index}`, invokedAt: now - before, input: request, completion }
  })
}

test('a sequential history stays linearizable when its intervals are widened', async () => {
  await fc.assert(
    fc.property(fc.array(plan, { maxLength: 40 }), (plans) => {
      assert.equal(checkLinearizable(register, buildWidenedHistory(plans)).verdict, 'linearizable')
    }),
  )
})

test('a stale read appended to a linearizable history is detected', async () => {
  await fc.assert(
    fc.property(fc.array(plan, { maxLength: 20 }), value, (plans, stale) => {
      const history = buildWidenedHistory(plans.filter(({ isLost }) => !isLost))
      const withStaleRead = [
        ...history,
        write('w', [1_000, 1_001], 7),
        read('r', [1_002, 1_003], stale),
      ]

      const result = checkLinearizable(register, withStaleRead)

      assert.equal(result.verdict, 'not linearizable')
      if (result.verdict === 'not linearizable')
        assert.ok(result.part.operations.some(({ text }) => text === `read → ${stale}`))
    }),
  )
})

const arbitraryOperation: fc.Arbitrary<RegisterOperation> = fc
  .record({
    input,
    invokedAt: fc.integer({ min: 0, max: 12 }),
    lastsFor: fc.integer({ min: 0, max: 8 }),
    seen: fc.option(value),
    isHit: fc.boolean(),
    isLost: fc.integer({ min: 0, max: 3 }),
  })
  .map(({ input: request, invokedAt, lastsFor: duration, seen, isHit, isLost }) => {
    const output = request.f === 'read' ? seen : request.f === 'cas' ? isHit : null
    const completion = isLost === 0 ? undefined : { at: invokedAt + duration, output }
    return { process: 'p', invokedAt, input: request, completion }
  })

/** Tries every order of the operations, with every subset of the incomplete ones. */
function bruteForce(history: History<RegisterInput, RegisterOutput>): boolean {
  const extend = (
    state: RegisterOutput,
    remaining: History<RegisterInput, RegisterOutput>,
  ): boolean => {
    if (remaining.every(({ completion }) => completion === undefined)) return true
    return remaining.some((next) => {
      const others = remaining.filter((each) => each !== next)
      if (
        others.some(({ completion }) => completion !== undefined && completion.at < next.invokedAt)
      )
        return false
      const after = register.step(state, next)
      return after !== undefined && extend(after, others)
    })
  }
  return extend(register.initial, history)
}

test('search-is-exhaustive: the search agrees with brute force on histories of up to six operations', async () => {
  const seen = new Set<string>()
  await fc.assert(
    fc.property(fc.array(arbitraryOperation, { maxLength: 6 }), (history) => {
      const { verdict } = checkLinearizable(register, history)
      seen.add(verdict)
      assert.equal(verdict, bruteForce(history) ? 'linearizable' : 'not linearizable')
    }),
    { numRuns: 2_000 },
  )
  assert.deepEqual([...seen].toSorted(), ['linearizable', 'not linearizable'])
})

test('verdict-ignores-input-order: the verdict does not depend on the order of the operations in the input', async () => {
  const shuffled = fc
    .array(arbitraryOperation, { maxLength: 10 })
    .chain((history) =>
      fc.tuple(fc.constant(history), fc.shuffledSubarray(history, { minLength: history.length })),
    )
  await fc.assert(
    fc.property(shuffled, ([history, other]) => {
      assert.equal(verdictOf(...history), verdictOf(...other))
    }),
  )
})
