/**
 * The ports that tests give to their programs: two programs that get the same one fail a test that is right.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { freePorts } from '../support/free-ports.ts'

test('P1: no port is given twice, though nobody listens on it yet', async () => {
  const given: number[] = []

  for (let asked = 0; asked < 150; asked += 1) {
    const first = await freePorts(9)
    given.push(...Array.from({ length: 9 }, (_, index) => first + index))
  }

  assert.equal(new Set(given).size, given.length)
})
