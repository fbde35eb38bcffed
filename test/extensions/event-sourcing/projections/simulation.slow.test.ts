/**
 * Projections in the simulator: several instances, all faults and rolling deploys.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { simulate, type SimulateOptions } from 'holdfast-dev/sim'
import { byLevel } from '../../../support/level.ts'
import { findProtectedRun } from '../../../support/seeds.ts'
import { ledger, release, selectDifferences, totals } from './ledger/system.ts'

function scenario(isInline: boolean): SimulateOptions {
  return {
    instances: { ledger: 2 },
    workload: (world) =>
      world.concurrently(3, async (client) => {
        const id = `a${client % 2}`
        for (let n = 0; n < 8; n += 1) {
          const options = { idempotencyKey: `${client}-${n}` }
          const paid = await world.retryUntilResolved(() =>
            world.client(ledger).pay.outcome({ id, cents: 1, owner: null }, options),
          )
          const total = await world.client(ledger).total.outcome({ id })
          if (isInline && paid.kind === 'ok' && total.kind === 'ok')
            assert.ok(total.value.cents >= paid.value, 'an inline projection is never stale')
          await world.sleep('1s')
        }
      }),
    finally: Object.fromEntries(
      [1, 2].map((version) => [
        `version ${version} has applied each event once and in order`,
        async ({ sql }) =>
          assert.deepEqual(
            await sql('ledger')(Object.assign([selectDifferences(version)], { raw: [] })),
            [],
          ),
      ]),
    ),
  }
}

// On a push, `sharded-simulation.slow.test.ts` runs an inline projection under faults, and `postgres.pg.test.ts` builds one.
for (const mode of byLevel({ push: ['async'] as const, full: ['async', 'inline'] as const })) {
  test(`${mode}: a version that is built during a rolling deploy, under all faults, equals the incremental one`, async () => {
    const [v1, v2] = [totals(1, { mode, batchSize: 2 }), totals(2, { mode, batchSize: 2 })]

    await findProtectedRun(
      {
        recorded: 1,
        searchUpTo: byLevel({ push: 20, full: 4 }),
        isReached: ({ coverage }) => coverage.some(({ faults }) => faults['crash']),
      },
      (seeds: readonly number[]) =>
        simulate(release([v1, v2]), {
          ...scenario(mode === 'inline'),
          seeds,
          previousVersion: release([v1]),
        }),
    )
  })
}

function fail(): never {
  throw new RangeError('no such currency')
}

test('a projection that throws is a violation', async () => {
  const { workload } = scenario(false)

  const { violations } = await simulate(release([totals(1, { onEvent: fail })]), {
    seeds: 1,
    faults: [],
    workload,
  })

  assert.match(JSON.stringify(violations), /projection:totals@1 does not fail/)
  assert.match(JSON.stringify(violations), /no such currency/)
})

test('a run settles after a release has dropped a version', async () => {
  const { violations } = await simulate(release([totals(2)]), {
    seeds: 1,
    faults: [],
    instances: { ledger: 2 },
    previousVersion: release([totals(1), totals(2)]),
    workload: scenario(false).workload,
  })

  assert.deepEqual(violations, [])
})

test('streams that are parked under all faults receive each event once and in order', async () => {
  let failures = 0
  const tried = new Set<string>()
  // Every third event fails once.
  const failing = (version: number) =>
    totals(version, {
      batchSize: 1,
      onError: 'park-stream',
      onEvent({ id, version: position }) {
        if (position % 3 !== 0 || tried.has(version + id)) return
        tried.add(version + id)
        failures += 1
        throw new Error('not yet')
      },
    })

  const errors = [1, 2].map((version) => ({
    operation: `ledger.projection:totals@${version}`,
    error: /not yet/,
  }))

  await findProtectedRun(
    {
      recorded: 1,
      searchUpTo: byLevel({ push: 20, full: 4 }),
      isReached: ({ coverage }) => failures > 0 && coverage.some(({ faults }) => faults['crash']),
    },
    (seeds: readonly number[]) =>
      simulate(release([failing(1), failing(2)]), { ...scenario(false), seeds, allow: { errors } }),
  )
})
