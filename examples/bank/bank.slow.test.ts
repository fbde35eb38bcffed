/**
 * Tests that the simulator finds the lost update, and finds no violation in the two correct
 * implementations.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { system } from 'holdfast/services'
import { simulate, type SimulationResult } from 'holdfast-dev/sim'
import { byLevel } from '../../test/support/level.ts'
import { assertProtected, findFailure, findProtectedRun } from '../../test/support/seeds.ts'
import { scenario } from './bank.sim.ts'
import { moveOptimistically, moveWithLock, moveWithoutLock } from './transfers.ts'
import { createBankService } from './service.ts'
import { banking as deployed } from './system.ts'

const FAILING_SEED = 3
const SEEDS = byLevel({ push: [FAILING_SEED], full: 12 })

async function simulateBank(
  moveMoney: Parameters<typeof createBankService>[0],
  seeds: number | readonly number[] = SEEDS,
): Promise<SimulationResult> {
  const banking = system('banking', { services: [createBankService(moveMoney)] })
  return simulate(banking, { ...scenario, seeds })
}

const isFailure = ({ violations }: SimulationResult): boolean =>
  violations.some(({ check }) => check === 'the total balance is constant')

test('an unlocked read-modify-write loses updates in many seeds', async () => {
  const { violations, seeds: count } = await findFailure(
    { recorded: FAILING_SEED, searchUpTo: 24, isFailure },
    (seeds) => simulateBank(moveWithoutLock, seeds),
  )

  assert.ok(violations.length >= count / 6, `${violations.length} of ${count} seeds`)
  const checks = new Set(violations.map(({ check }) => check))
  // Two lost updates can cancel out in the total, and are then found only by this check.
  checks.delete("each balance is the sum of the account's events")
  assert.deepEqual([...checks], ['the total balance is constant'])
})

const isReached = ({ unreached, faultsFired }: SimulationResult): boolean =>
  unreached.length === 0 && 'crash' in faultsFired

test('locking the streams before reading them loses no updates', async () => {
  const result = await findProtectedRun(
    { recorded: FAILING_SEED, searchUpTo: 12, isReached },
    (seeds) => simulateBank(moveWithLock, seeds),
  )

  assertProtected(result, ['crash'])
  assert.deepEqual(result.unreached, [])
})

test('the projection includes each transfer once', async () => {
  const result = await simulate(deployed, {
    ...scenario,
    seeds: byLevel({ push: [FAILING_SEED], full: 4 }),
    finally: {
      'the turnover matches the transfers': async ({ sql }) => {
        const wrong = await sql('bank')`
          select from accounts left join turnover_v1 on account = id
          where debited is distinct from (select sum(cents) from transfers where source = accounts.id)
            and debited is distinct from 0`
        const [totals] = await sql('bank')`
          select (select sum(cents) from transfers) = sum(credited) as agree from turnover_v1`
        return wrong.length === 0 && totals?.['agree'] === true
      },
    },
  })

  assertProtected(result, ['crash'])
})

test('appending with an expected version loses no updates', async () => {
  const result = await simulateBank(moveOptimistically)

  assertProtected(result, ['crash'])
})
