/**
 * F3: a dependency returns an invalid response.
 *
 * Data that violates the contract should not reach the caller's code or tables. The prices service
 * calls an external price list that returns invalid bodies with status 200, once with `fetch` and
 * once through an edge.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { type ListResponse, importPrices } from './support/prices.ts'

const valid: ListResponse = [200, '{"cents":500}']

/** Realistic invalid responses. */
const invalid: readonly ListResponse[] = [
  [200, '{"price":500}'],
  [200, '{"cents":"500"}'],
  [200, '{"cents":null}'],
  [200, '{"cents":-500}'],
  [200, '{"cents":5e400}'],
  [200, '[]'],
  [200, '{"cents":500'],
  [200, '<html>We will be back soon.</html>'],
  [200, ''],
]

test('without validation, invalid responses are stored as prices such as NaN', async () => {
  const { stored } = await importPrices('importNaively', [valid, ...invalid])

  assert.deepEqual(stored, {
    0: '500',
    1: 'NaN',
    2: '500',
    3: '0',
    4: '-500',
    5: 'Infinity',
    6: 'NaN',
  })
})

test('an edge rejects every invalid response, and none is stored', async () => {
  const { stored, outcomes } = await importPrices('importPrice', [valid, ...invalid])

  assert.deepEqual(stored, { 0: '500' })
  assert.deepEqual(outcomes, ['ok', ...invalid.map(() => 'unknown HF_RESPONSE_INVALID')])
})

test('of 200 random responses and one valid response, only the valid one is stored', async () => {
  const arbitraryBody = fc.oneof(
    fc.json(),
    fc.record({ cents: fc.json() }).map((each) => JSON.stringify(each)),
  )
  const bodies = [...(await fc.sample(arbitraryBody, { numRuns: 200, seed: 1 })), '{"cents":7}']

  const { stored } = await importPrices(
    'importPrice',
    bodies.map((body) => [200, body]),
  )

  assert.deepEqual(stored, { 200: '7' })
})
