/**
 * Tests port allocation for test programs. Two programs with the same port would cause a spurious
 * failure.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { freePorts } from '../support/free-ports.ts'

test('ports-are-allocated-once: a port is not allocated twice, even if nothing listens on it yet', async () => {
  const allocated: number[] = []

  for (let round = 0; round < 150; round += 1) {
    const first = await freePorts(9)
    allocated.push(...Array.from({ length: 9 }, (_, index) => first + index))
  }

  assert.equal(new Set(allocated).size, allocated.length)
})
