import assert from 'node:assert/strict'
import { test } from 'node:test'
import { outageMs } from './fault-duration.ts'

const LEASE_MS = 10_000

test('outages can outlast a lease in about a quarter of seeds, and short outages occur in all', () => {
  const seeds = Array.from({ length: 400 }, (_, seed) => seed)
  const long = seeds.filter((seed) => outageMs(seed, 0.999) > LEASE_MS)

  assert.ok(long.length > 60 && long.length < 140, `${long.length} of 400`)
  assert.ok(seeds.every((seed) => outageMs(seed, 0) === 50 && outageMs(seed, 0.5) < 1_500))
})
