/**
 * Tests that each check of a generated workload finds its bug, and passes the same seed without it.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { simulate, type Violation } from 'holdfast-dev/sim'
import { type Bug, createTheater } from './theater.ts'

const SEEDS_MAX = 10

async function run(onlyStage: Violation['stage'], seed: number, bug?: Bug, more = {}) {
  const options = { seeds: [seed], onlyStage, ...more }
  return (await simulate(createTheater(bug), options)).violations[0]
}

for (const [bug, onlyStage, detail, option, operation] of [
  [
    'unlocked-seats',
    'races',
    /theater\.(?:shows|bookings).* every serial order/,
    'races',
    'theater.book',
  ],
  ['repeated-charge', 'effects', /the effects at bank differ/, 'calls', 'bank.charge'],
  [
    'kept-seats',
    'compensations',
    /theater\.shows\.seats is still off by -1/,
    'compensations',
    'sponsoring',
  ],
  ['read-by-colleague', 'access', /another user read/, 'shared', 'theater.get'],
  ['canceled-by-other-tenant', 'access', /another tenant changed/, 'shared', 'theater.cancel'],
] as const) {
  test(`${bug} is found, but not after the fix or with the printed line`, async () => {
    let found: Violation | undefined
    for (let seed = 1; seed <= SEEDS_MAX && found === undefined; seed += 1)
      found = await run(onlyStage, seed, bug)

    assert.ok(found)
    assert.match(found.detail, detail)
    assert.ok(found.evidence?.at(-1)?.endsWith(`allow: { ${option}: ['${operation}'] }`))
    assert.equal(await run(onlyStage, found.seed), undefined)
    const allow = { [option]: [operation] }
    assert.equal(await run(onlyStage, found.seed, bug, { allow }), undefined)
    assert.equal(
      await run(onlyStage, found.seed, bug, { allow, sequence: found.sequence }),
      undefined,
    )
  })
}
