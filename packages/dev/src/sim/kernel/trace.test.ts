import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Trace } from './trace.ts'

type Line = Parameters<Trace['add']>

function hashOf(...lines: readonly Line[]): string {
  const trace = new Trace({ keepSteps: false })
  for (const line of lines) trace.add(...line)
  return trace.hash
}

test('equal-traces-have-equal-hashes: the hash covers every field, the order of lines, and fractions of a microsecond', () => {
  const line: Line = [1_000.25, 'orders#1', 'sql', 'commit -> 0']
  const others: readonly (readonly Line[])[] = [
    [[1_000.5, 'orders#1', 'sql', 'commit -> 0']],
    [[1_001.25, 'orders#1', 'sql', 'commit -> 0']],
    [[1_000.25 + 2 ** 32, 'orders#1', 'sql', 'commit -> 0']],
    [[1_000.25, 'orders#2', 'sql', 'commit -> 0']],
    [[1_000.25, 'orders#1', 'telemetry', 'commit -> 0']],
    [[1_000.25, 'orders#1', 'sql', 'commit -> 1']],
    [line, line],
    [line, [2_000, 'b', 'sql', 'x']],
    [[2_000, 'b', 'sql', 'x'], line],
  ]

  assert.equal(hashOf(line), hashOf(line))
  assert.equal(new Set([hashOf(line), ...others.map((lines) => hashOf(...lines))]).size, 10)
})

test('long-traces-are-truncated: a very long trace keeps its start, its end and every fault', () => {
  const trace = new Trace({ keepSteps: true })
  const addMany = (from: number, to: number): void => {
    for (let atUs = from; atUs < to; atUs += 1) trace.add(atUs, 'orders', 'event', 'retry')
  }
  trace.add(0, 'orders', 'sql', 'commit')
  addMany(1, 120_000)
  trace.add(120_000, '*', 'fault', 'crash:orders#0')
  addMany(120_001, 500_000)
  trace.add(500_000, '*', 'violation', 'liveness: all work finishes')

  const steps = trace.steps ?? []

  assert.deepEqual(
    steps.filter(({ detail }) => detail !== 'retry').map(({ kind }) => kind),
    ['sql', 'truncated', 'fault', 'violation'],
  )
  assert.ok(steps.length >= 150_000 && steps.length <= 200_000, String(steps.length))
})
