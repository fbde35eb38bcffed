/**
 * Tests generated workloads as a whole: what they reach, how a user adjusts them, and their shrinking.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { explain, simulate, type SimulateOptions } from 'holdfast-dev/sim'
import { parseReplayArgument } from '../../../../packages/dev/src/cli/sim/replay-argument.ts'
import { openPgliteMemory } from '../../../../packages/dev/src/pglite/index.ts'
import { simulateEach } from '../../../../packages/dev/src/sim/index.ts'
import { byLevel } from '../../../support/level.ts'
import { findFailure } from '../../../support/seeds.ts'
import { createTheater } from './theater.ts'

test('a correct system passes every check, and each of its operations succeeds', async () => {
  const { exercised, ...result } = await simulate(createTheater(), {
    seeds: byLevel({ push: 5, full: 10 }),
  })

  assert.deepEqual(result.violations, [])
  assert.ok(exercised?.vendors?.['bank'])
  assert.ok(
    Object.entries(exercised.disturbances ?? {}).some(
      ([name, runs]) => name.endsWith('is lost') && runs > 0,
    ),
  )
  assert.deepEqual(Object.values(exercised?.operations ?? {}).map(Boolean), Array(5).fill(true))
  assert.deepEqual(Object.keys(exercised?.checks ?? {}).toSorted(), [
    'access',
    'compensations',
    'effects',
    'races',
  ])
})

test('a seed has the same runs each time', async () => {
  const first = await simulate(createTheater(), { seeds: [3] })
  const second = await simulate(createTheater(), { seeds: [3] })

  assert.equal(first.traceHash, second.traceHash)
})

test('a race has two requests and one disturbance, and its token replays', async () => {
  const system = createTheater('unlocked-seats')
  const onlyRaces = { faults: [], onlyStage: 'races' }
  const { violations } = await findFailure({ recorded: 1, searchUpTo: 10 }, (seeds) =>
    simulate(system, { seeds, ...onlyRaces }),
  )
  const [violation] = violations
  assert.ok(violation)

  const shrunk = await explain(system, { faults: [] }, violation)
  const replayed = await simulate(system, {
    faults: [],
    ...parseReplayArgument(shrunk?.token ?? ''),
  })

  assert.equal(violation.stepIds?.length, 2)
  assert.match(violation.sweep?.line ?? '', /theater\.ts:\d+$/)
  assert.deepEqual(replayed.violations[0]?.sweep, violation.sweep)
})

test('a setup, a field and an invariant can be added to the generated requests', async () => {
  const { violations } = await simulate(createTheater(), {
    seeds: 2,
    faults: [],
    generate: {
      setup: async (w) => ({
        ada: { headers: { authorization: `Bearer ${w.token({ sub: 'ada', tenant: 'acme' })}` } },
      }),
      fields: {
        show: () => 'faust',
        'theater.book.seats': () => 3,
        'theater.sponsor.show': () => 'none',
      },
    },
    always: {
      'Ada has not booked': async ({ sql }) =>
        (
          await sql(
            'theater',
          )`select from bookings where (user_id, show, seats) = ('ada', 'faust', 3)`
        ).length === 0,
    },
  })

  assert.equal(violations[0]?.check, 'Ada has not booked')
})

test('a workload that writes nothing fails', async () => {
  const fields = { seats: () => 'invalid', cents: () => 'invalid' }

  const { violations } = await simulate(createTheater(), { seeds: 1, generate: { fields } })

  assert.deepEqual(
    violations.map(({ check }) => check),
    ['the workload writes data'],
  )
})

test('an option that names nothing is rejected', async () => {
  const invalid: readonly SimulateOptions[] = [
    { generate: { fields: { misspelled: () => 1 } } },
    { allow: { races: ['theater.misspelled'] } },
    { allow: { data: ['theater.misspelled'] } },
  ]

  for (const options of invalid)
    await assert.rejects(simulate(createTheater(), { seeds: 1, ...options }), {
      code: 'HF_CONFIG_INVALID',
      message: /misspelled/,
    })
})

test('an interruption ends a seed in the middle of its run', async () => {
  const stop = new AbortController()
  let hasGoneOn = false

  const simulation = simulateEach(createTheater(), {
    seeds: 1,
    postgres: openPgliteMemory,
    signal: stop.signal,
    async workload(w) {
      stop.abort(new Error('interrupted'))
      await w.sleep('1s')
      hasGoneOn = true
    },
  })

  await assert.rejects(simulation, /interrupted/)
  assert.equal(hasGoneOn, false)
})
