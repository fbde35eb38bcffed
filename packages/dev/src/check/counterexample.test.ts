import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { type Counterexample, describeCounterexample } from './counterexample.ts'
import type { History, Operation } from './history.ts'
import { checkLinearizable } from './linearizable.ts'
import { type RegisterInput, type RegisterOutput, register } from './register.ts'

type RegisterHistory = History<RegisterInput, RegisterOutput>

function operation(
  process: string,
  [calledAt, at]: readonly [number, number?],
  value: number | 'read',
  output: number | null = null,
): Operation<RegisterInput, RegisterOutput> {
  const input: RegisterInput = value === 'read' ? { f: 'read' } : { f: 'write', value }
  return { process, calledAt, input, answer: at === undefined ? undefined : { at, output } }
}

function partOf(history: RegisterHistory): Counterexample {
  const result = checkLinearizable(register, history)
  assert.ok(result.verdict === 'not linearizable')
  return result.part
}

function noise(from: number, count: number): RegisterHistory {
  return Array.from({ length: count }, (_, index) => index).flatMap((index) => {
    const at = from + 4 * index
    return [
      operation('n', [at, at + 1], index % 3),
      operation('n', [at + 2, at + 3], 'read', index % 3),
    ]
  })
}

test('a stale read among hundreds of operations is shown alone, with what was there before it', () => {
  const history = [...noise(0, 100), operation('r', [400, 401], 'read', 1), ...noise(500, 100)]

  const part = partOf(history)

  assert.deepEqual(part, {
    key: '',
    operations: [{ process: 'r', calledAt: 400, answeredAt: 401, text: 'read → 1' }],
    optional: [],
    before: ['0'],
  })
})

test('a state that is null is one like any other, and not the beginning', () => {
  // The register begins with 5, so what contradicts the first write is that 5 is read after it.
  const fromFive = { ...register, initial: 5 }
  const write: Operation<RegisterInput, RegisterOutput> = {
    ...operation('a', [0, 1], 0),
    input: { f: 'write', value: null },
  }
  const history = [write, operation('b', [2, 5], 'read', 5), operation('c', [3, 4], 'read', null)]

  const result = checkLinearizable(fromFive, history)

  assert.ok(result.verdict === 'not linearizable')
  assert.ok(result.part.operations.some(({ text }) => text === 'read → 5'))
})

test('two reads that contradict each other are shown together, and nothing after them', () => {
  const history = [
    operation('a', [0, 90], 1),
    operation('b', [10, 20], 'read', 1),
    operation('c', [30, 40], 'read', null),
    operation('d', [50, 60], 'read', 5),
  ]

  const part = partOf(history)

  assert.deepEqual(
    part.operations.map(({ text }) => text),
    ['read → null'],
  )
  assert.deepEqual(part.before, ['1'])
})

test('an operation that may have taken effect is named apart from those that must have', () => {
  const part = partOf([
    operation('a', [0], 7),
    operation('b', [1, 2], 3),
    operation('c', [3, 4], 'read', 5),
  ])

  assert.deepEqual(
    part.operations.map(({ text }) => text),
    ['read → 5'],
  )
  assert.deepEqual(
    part.optional.map(({ text }) => text),
    ['write 7'],
  )
})

test('C2: what may have taken effect late is not left out to make the part smaller', () => {
  const part = partOf([
    operation('a', [0], 1),
    operation('b', [10, 11], 'read', 1),
    operation('b', [12, 13], 2),
    operation('b', [14, 15], 'read', 2),
    operation('b', [16, 17], 'read', 1),
  ])

  assert.deepEqual(
    part.operations.map(({ text }) => text),
    ['read → 1', 'write 2', 'read → 1'],
  )
  assert.deepEqual(
    part.optional.map(({ text }) => text),
    ['write 1'],
  )
})

test('the words name each operation, its moments, and the answer that breaks it', () => {
  const part = partOf([operation('a', [0, 1], 3), operation('b', [2, 5], 'read', 4)])

  assert.deepEqual(describeCounterexample(part), [
    'no order explains this answer; before, there could be 3',
    '  2–5          process b    read → 4  ← breaks it',
  ])
})

const anything = fc
  .record({
    value: fc.option(fc.integer({ min: 0, max: 2 })),
    output: fc.integer({ min: 0, max: 2 }),
    calledAt: fc.integer({ min: 0, max: 20 }),
    lastsFor: fc.integer({ min: 0, max: 6 }),
    isLost: fc.integer({ min: 0, max: 4 }),
  })
  .map(({ value, output, calledAt, lastsFor, isLost }) =>
    operation(
      'p',
      isLost === 0 ? [calledAt] : [calledAt, calledAt + lastsFor],
      value ?? 'read',
      value === null ? output : null,
    ),
  )

/** Whether some order begins in `state`: required ones all, optional ones as they like. */
function canBeOrdered(
  state: RegisterOutput,
  required: RegisterHistory,
  optional: RegisterHistory,
): boolean {
  if (required.length === 0) return true
  const isBlocked = ({ calledAt }: { readonly calledAt: number }): boolean =>
    required.some(({ answer }) => answer !== undefined && answer.at < calledAt)
  const next = [...required, ...optional.map((each) => ({ ...each, answer: undefined }))]
  return next.some((each, index) => {
    const after = isBlocked(each) ? undefined : register.step(state, each)
    if (after === undefined) return false
    return index < required.length
      ? canBeOrdered(
          after,
          required.filter((other) => other !== each),
          optional,
        )
      : canBeOrdered(
          after,
          required,
          optional.filter((_, at) => at !== index - required.length),
        )
  })
}

test('C1, C2: trying every order agrees that what is shown has none, whatever was before', () => {
  let shown = 0
  fc.assert(
    fc.property(fc.array(anything, { maxLength: 9 }), (plain) => {
      const history = plain.map((each, index) => ({ ...each, process: `p${index}` }))
      const result = checkLinearizable(register, history)
      if (result.verdict !== 'not linearizable') return
      shown++
      const { operations, optional, before } = result.part
      const named = (lines: typeof operations): RegisterHistory =>
        lines.flatMap((line) => history.find(({ process }) => process === line.process) ?? [])
      assert.ok(before.length > 0)
      for (const state of before) {
        const start: RegisterOutput = JSON.parse(state)
        assert.equal(canBeOrdered(start, named(operations), named(optional)), false)
      }
    }),
    { numRuns: 1_000 },
  )
  assert.ok(shown > 100, `only ${shown} histories were bad`)
})

test('a register may hold nothing before a contradiction, and that is said', () => {
  const part = partOf([operation('a', [0, 1], 'read', null), operation('b', [2, 3], 'read', 1)])

  assert.deepEqual(part.before, ['null'])
  assert.deepEqual(
    part.operations.map(({ text }) => text),
    ['read → 1'],
  )
})

test('a part that is shown is broken by itself', () => {
  const swap: Operation<RegisterInput, RegisterOutput> = {
    process: 'b',
    calledAt: 3,
    input: { f: 'cas', expected: 1, value: 2 },
    answer: { at: 6, output: false },
  }

  const part = partOf([operation('a', [0, 1], 1), swap, operation('c', [4, 5], 'read', 2)])

  assert.notEqual(part.operations.length, 0)
  assert.notEqual(part.before.length, 0)
})

test('of many lines both ends are shown, and what breaks it is among them', () => {
  const writes = Array.from({ length: 45 }, (_, index) =>
    operation('w', [4 + index, 60], index + 2),
  )
  const lines = describeCounterexample({
    key: '',
    before: ['null'],
    optional: [],
    operations: writes.map(({ process, calledAt }, index) => ({
      process,
      calledAt,
      answeredAt: 60 + index,
      text: `write ${index}`,
    })),
  })

  assert.equal(lines.length, 42)
  assert.match(lines.join('\n'), /and 5 more\n.*[^]*breaks it$/)
})

test('what there could be before a contradiction is not what was written after it had begun', () => {
  const history = [
    operation('a', [0, 1], 5),
    operation('b', [2, 3], 'read', 5),
    operation('c', [4], 7),
    operation('d', [10, 11], 'read', 7),
    operation('e', [12, 13], 8),
    operation('f', [14, 15], 'read', 7),
  ]

  const part = partOf(history)

  assert.deepEqual(part.before, ['5'])
  assert.deepEqual(
    part.operations.map(({ text }) => text),
    ['read → 7', 'write 8', 'read → 7'],
  )
})

test('reads that nobody heard of cost nothing', () => {
  const silent = Array.from({ length: 40 }, (_, n) => operation(`s${n}`, [n], 'read'))
  const rest = Array.from({ length: 6 }, (_, n) => operation(`w${n}`, [50, 60], n))
  const last = operation('r', [70, 71], 'read', 9)

  const { steps } = checkLinearizable(register, [...silent, ...rest, last])

  assert.equal(steps, checkLinearizable(register, [...rest, last]).steps)
})
