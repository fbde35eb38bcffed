import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { type Counterexample, describeCounterexample } from './counterexample.ts'
import type { History, Operation } from './history.ts'
import { checkLinearizable } from './linearizable.ts'
import { type RegisterInput, type RegisterOutput, register } from './register.ts'

type RegisterHistory = History<RegisterInput, RegisterOutput>

function operation(
  process: string,
  [invokedAt, at]: readonly [number, number?],
  value: number | 'read',
  output: number | null = null,
): Operation<RegisterInput, RegisterOutput> {
  const input: RegisterInput = value === 'read' ? { f: 'read' } : { f: 'write', value }
  return { process, invokedAt, input, completion: at === undefined ? undefined : { at, output } }
}

function findCounterexample(history: RegisterHistory): Counterexample {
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

test('a stale read among hundreds of operations is reduced to that read and the preceding state', () => {
  const history = [...noise(0, 100), operation('r', [400, 401], 'read', 1), ...noise(500, 100)]

  const part = findCounterexample(history)

  assert.deepEqual(part, {
    key: '',
    operations: [{ process: 'r', invokedAt: 400, completedAt: 401, text: 'read → 1' }],
    optional: [],
    before: ['0'],
  })
})

test('a null state is not confused with the initial state', () => {
  // The initial value is 5, so reading 5 after the first write is the violation.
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

test('two conflicting reads are reported without the operations that follow them', () => {
  const history = [
    operation('a', [0, 90], 1),
    operation('b', [10, 20], 'read', 1),
    operation('c', [30, 40], 'read', null),
    operation('d', [50, 60], 'read', 5),
  ]

  const part = findCounterexample(history)

  assert.deepEqual(
    part.operations.map(({ text }) => text),
    ['read → null'],
  )
  assert.deepEqual(part.before, ['1'])
})

test('an operation that may have taken effect is listed separately from the required ones', () => {
  const part = findCounterexample([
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

test('cutting-creates-no-violation: minimization keeps an operation that may have taken effect late', () => {
  const part = findCounterexample([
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

test('the description lists each operation with its times and marks the violation', () => {
  const part = findCounterexample([operation('a', [0, 1], 3), operation('b', [2, 5], 'read', 4)])

  assert.deepEqual(describeCounterexample(part), [
    'this operation cannot be linearized; possible earlier states: 3',
    '  2–5          process b    read → 4  ← violation',
  ])
})

const arbitraryOperation = fc
  .record({
    value: fc.option(fc.integer({ min: 0, max: 2 })),
    output: fc.integer({ min: 0, max: 2 }),
    invokedAt: fc.integer({ min: 0, max: 20 }),
    lastsFor: fc.integer({ min: 0, max: 6 }),
    isLost: fc.integer({ min: 0, max: 4 }),
  })
  .map(({ value, output, invokedAt, lastsFor: duration, isLost }) =>
    operation(
      'p',
      isLost === 0 ? [invokedAt] : [invokedAt, invokedAt + duration],
      value ?? 'read',
      value === null ? output : null,
    ),
  )

/**
 * Returns true if all required operations and any subset of the optional ones can be linearized
 * from `state`.
 */
function canBeOrdered(
  state: RegisterOutput,
  required: RegisterHistory,
  optional: RegisterHistory,
): boolean {
  if (required.length === 0) return true
  const isBlocked = ({ invokedAt }: { readonly invokedAt: number }): boolean =>
    required.some(({ completion }) => completion !== undefined && completion.at < invokedAt)
  const next = [...required, ...optional.map((each) => ({ ...each, completion: undefined }))]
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

test('every-reduction-is-verified, cutting-creates-no-violation: brute force confirms that a counterexample fails from every listed state', async () => {
  let counterexamples = 0
  await fc.assert(
    fc.property(fc.array(arbitraryOperation, { maxLength: 9 }), (generated) => {
      const history = generated.map((each, index) => ({ ...each, process: `p${index}` }))
      const result = checkLinearizable(register, history)
      if (result.verdict !== 'not linearizable') return
      counterexamples++
      const { operations, optional, before } = result.part
      const toOperations = (lines: typeof operations): RegisterHistory =>
        lines.flatMap((line) => history.find(({ process }) => process === line.process) ?? [])
      assert.ok(before.length > 0)
      for (const state of before) {
        const start: RegisterOutput = JSON.parse(state)
        assert.equal(canBeOrdered(start, toOperations(operations), toOperations(optional)), false)
      }
    }),
    { numRuns: 1_000 },
  )
  assert.ok(counterexamples > 100, `only ${counterexamples} histories were not linearizable`)
})

test('an empty register is reported as the earlier state null', () => {
  const part = findCounterexample([
    operation('a', [0, 1], 'read', null),
    operation('b', [2, 3], 'read', 1),
  ])

  assert.deepEqual(part.before, ['null'])
  assert.deepEqual(
    part.operations.map(({ text }) => text),
    ['read → 1'],
  )
})

test('a counterexample has at least one operation and one earlier state', () => {
  const swap: Operation<RegisterInput, RegisterOutput> = {
    process: 'b',
    invokedAt: 3,
    input: { f: 'cas', expected: 1, value: 2 },
    completion: { at: 6, output: false },
  }

  const part = findCounterexample([
    operation('a', [0, 1], 1),
    swap,
    operation('c', [4, 5], 'read', 2),
  ])

  assert.notEqual(part.operations.length, 0)
  assert.notEqual(part.before.length, 0)
})

test('a long counterexample shows both ends, including the violation', () => {
  const writes = Array.from({ length: 45 }, (_, index) =>
    operation('w', [4 + index, 60], index + 2),
  )
  const lines = describeCounterexample({
    key: '',
    before: ['null'],
    optional: [],
    operations: writes.map(({ process, invokedAt }, index) => ({
      process,
      invokedAt,
      completedAt: 60 + index,
      text: `write ${index}`,
    })),
  })

  assert.equal(lines.length, 42)
  assert.match(lines.join('\n'), /and 5 more\n.*[^]*← violation$/)
})

test('the earlier states exclude values written after the counterexample begins', () => {
  const history = [
    operation('a', [0, 1], 5),
    operation('b', [2, 3], 'read', 5),
    operation('c', [4], 7),
    operation('d', [10, 11], 'read', 7),
    operation('e', [12, 13], 8),
    operation('f', [14, 15], 'read', 7),
  ]

  const part = findCounterexample(history)

  assert.deepEqual(part.before, ['5'])
  assert.deepEqual(
    part.operations.map(({ text }) => text),
    ['read → 7', 'write 8', 'read → 7'],
  )
})

test('incomplete reads add no search steps', () => {
  const incompleteReads = Array.from({ length: 40 }, (_, n) => operation(`s${n}`, [n], 'read'))
  const rest = Array.from({ length: 6 }, (_, n) => operation(`w${n}`, [50, 60], n))
  const last = operation('r', [70, 71], 'read', 9)

  const { steps } = checkLinearizable(register, [...incompleteReads, ...rest, last])

  assert.equal(steps, checkLinearizable(register, [...rest, last]).steps)
})
