/**
 * Runs a few of the injected bugs. `npm run test:extended -- injected-bugs` runs them all.
 *
 * The simulator must find each bug, shrink it to a few faults, and explain it. Each bug runs in its own
 * process, which loads a patched version of the framework or the example.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { byLevel } from '../support/level.ts'
import { searchForBug, isFoundAndShrunk } from './main.ts'

const QUICK_BUGS = [
  'order-by-wall-clock',
  'consumer-without-inbox',
  'dual-write',
  'double-compensation',
  // This one is in a program, which the simulator loads itself.
  'job-taken-twice',
]

// Every bug takes the same steps, so one is enough on a push.
for (const name of byLevel({ push: ['consumer-without-inbox'], full: QUICK_BUGS })) {
  test(`'${name}' is found, shrunk and explained`, async () => {
    const found = await searchForBug(name)

    assert.ok(isFoundAndShrunk(found), JSON.stringify(found))
    assert.equal(found.explanation, 'right', found.summary[2])
  })
}
