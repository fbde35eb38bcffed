/**
 * Golden test for simulator determinism. Each run is reduced to one hash of all its events,
 * statements, responses and random numbers.
 *
 * Running it on another machine compares that machine with the one that wrote `trace-hashes.txt`. A
 * change that is meant to preserve behavior must not change any hash.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { runForHash } from '../dev/sim/run-for-hash.ts'

const SINGLE_INSTANCE_SEEDS = [1, 2, 3, 4, 5, 6, 7, 8]
const MULTI_INSTANCE_SEEDS = [1, 2, 3, 4]

test('simulation runs produce the recorded trace hashes', async () => {
  const actual: string[] = []
  for (const seed of SINGLE_INSTANCE_SEEDS) {
    const { traceHash, events } = await runForHash([seed])
    actual.push(`seed ${seed}: ${events} events, ${traceHash}`)
  }
  for (const seed of MULTI_INSTANCE_SEEDS) {
    const { traceHash, events } = await runForHash([seed], { isMultiInstance: true })
    actual.push(`seed ${seed}, several instances: ${events} events, ${traceHash}`)
  }
  const expected = readFileSync(new URL('./trace-hashes.txt', import.meta.url), 'utf8')

  assert.equal(
    `${actual.join('\n')}\n`,
    expected,
    'The simulation traces have changed. If this is intended, copy the new lines into test/golden/trace-hashes.txt.',
  )
})
