/**
 * Tests that a preset applies its values where they are allowed, and that explicit options override
 * it.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { durationMs } from '../../core/base/time/duration.ts'
import { edge } from './edge.ts'
import { payments } from '../../../test/support/payments.ts'
import { findCallerLocation } from '../../core/model/source-location.ts'
import { type PresetPolicy, presets, type TimedPreset } from './preset.ts'

const timed = ['interactive', 'background'] satisfies readonly TimedPreset[]

/** Declares an edge without type checking, as plain JavaScript would. */
function declareUntyped(options: object): unknown {
  return edge(payments, { only: 'all', ...options } as never)
}

function stack(...frames: readonly string[]): string {
  return ['Error: stack capture', ...frames].join('\n')
}

for (const preset of timed) {
  test(`${preset}: an edge gets the preset's values and records the preset as their source`, () => {
    const expected: PresetPolicy = presets[preset]
    const { authorize, ping } = edge(payments, { only: 'all', preset })

    assert.equal(authorize.policy.deadlineMs, durationMs(expected.deadline ?? assert.fail()))
    assert.equal(authorize.policy.edge.criticality, expected.criticality)
    assert.equal(authorize.policy.attemptsMax, expected.maxAttempts ?? 3)
    assert.equal(
      ping.policy.attemptsMax,
      1,
      'a command without an idempotency key still has one attempt',
    )
    assert.deepEqual(authorize.policy.declared, {
      deadlineMs: 'preset',
      'edge.criticality': 'preset',
      ...(expected.maxAttempts === undefined ? {} : { attemptsMax: 'preset' }),
    })
  })
}

test('explicit options override a preset and are recorded as the source', () => {
  const { authorize, balance } = edge(payments, {
    only: 'all',
    preset: 'background',
    deadline: '4s',
    criticality: 'critical',
    ops: { balance: { retry: { maxAttempts: 2 } } },
  })

  assert.equal(authorize.policy.deadlineMs, 4_000)
  assert.equal(authorize.policy.edge.criticality, 'critical')
  assert.deepEqual([authorize.policy.attemptsMax, balance.policy.attemptsMax], [5, 2])
  assert.deepEqual(balance.policy.declared, {
    deadlineMs: 'edge',
    'edge.criticality': 'edge',
    attemptsMax: 'operation',
  })
})

test('no-retry: makes one attempt and still requires a deadline', () => {
  const { authorize } = edge(payments, { only: 'all', preset: 'no-retry', deadline: '1s' })

  assert.equal(authorize.policy.attemptsMax, 1)
  assert.throws(() => declareUntyped({ preset: 'no-retry' }), /no deadline is set/)
  assert.throws(
    () => declareUntyped({ preset: 'toString' }),
    /Valid values: interactive, background, no-retry/,
  )
})

test("the caller's location is the first frame outside Holdfast, in any frame format", () => {
  const holdfastFrames = [
    '    at findCallerLocation (file:///h/src/model/source-location.ts:9:3)',
    '    at edge (file:///h/src/model/edge.ts:8:1)',
  ]

  const cases: readonly [string, string | undefined][] = [
    [stack(...holdfastFrames, '    at file:///shop/edges.ts:12:20'), 'file:///shop/edges.ts:12'],
    [
      stack(...holdfastFrames, '    at async load (file:///shop/a b.ts:7:1)'),
      'file:///shop/a b.ts:7',
    ],
    [stack(...holdfastFrames, '    at Object.<anonymous> (/shop/old.cjs:3:9)'), '/shop/old.cjs:3'],
    [
      stack(...holdfastFrames, '    at ModuleJob.run (node:internal/modules/esm/module_job:1:2)'),
      undefined,
    ],
    ['Error', undefined],
  ]
  for (const [text, location] of cases) assert.equal(findCallerLocation(text), location, text)
  assert.equal(findCallerLocation([]), undefined, 'a program can customize its stack traces')
})
