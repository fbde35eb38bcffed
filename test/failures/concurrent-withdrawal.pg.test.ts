/**
 * C1: two withdrawals from one account both pass the balance check, and the balance goes negative.
 *
 * The isolation level decides whether a check-then-act handler overdraws the account. On a real
 * PostgreSQL, a barrier forces the conflict. In the simulation, the seed decides the interleaving
 * and injects crashes and conflicts.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import type { TransactionIsolation } from '../../src/core/model/executor.ts'
import { type WorkloadContext, simulate, type SimulationResult } from 'holdfast-dev/sim'
import { postgres } from '../support/databases.ts'
import { byLevel } from '../support/level.ts'
import { assertProtected, findFailure, findProtectedRun } from '../support/seeds.ts'
import {
  createTestServer,
  createDatabaseWithTables,
  type TestServer,
} from '../support/test-server.ts'
import { createBarrier } from './support/racing-consumers.ts'
import { buildAccounts, accountTables } from './support/withdrawal.ts'

const ROUNDS = byLevel({ push: 1, full: 10 })
const SEEDS = 12
const FAILING_SEED = 8
const MAX_ATTEMPTS = 200

const tables = readFileSync(new URL('0001_account.sql', accountTables), 'utf8')

/**
 * Runs two withdrawals of 80 from a balance of 100, which both pass the check before either writes.
 */
async function raceWithdrawals(isolation: TransactionIsolation): Promise<{
  readonly statuses: readonly number[]
  readonly balance: number
  readonly runs: number
}> {
  const database = await createDatabaseWithTables(postgres, tables)
  const barrier = createBarrier()
  let runs = 0
  const afterCheck = async (): Promise<void> => {
    runs += 1
    await barrier()
  }
  const account = createTestServer(database, buildAccounts(isolation, afterCheck))
  const responses = await Promise.all([withdraw(account, 'one'), withdraw(account, 'two')])
  const balance = await account.queryNumber("select cents from account where id = 'a0'")
  await database.close()
  return {
    statuses: responses.map(({ status }) => status).toSorted((a, b) => a - b),
    balance,
    runs,
  }
}

async function withdraw(account: TestServer, id: string): ReturnType<TestServer['send']> {
  return account.send({ path: '/accounts/withdraw', body: { id, account: 'a0', cents: 80 } })
}

async function simulateWithdrawals(
  isolation: TransactionIsolation,
  seeds: readonly number[],
): Promise<SimulationResult> {
  return simulate(buildAccounts(isolation).system, {
    seeds,
    faults: ['crash', 'sql-error', 'response-loss'],
    workload: async (world) =>
      world.concurrently(10, async (n) =>
        Promise.all([withdrawUntilResolved(world, n, 1), withdrawUntilResolved(world, n, 2)]),
      ),
    always: {
      'no account is overdrawn': async ({ sql }) => {
        const overdrawn = await sql('accounts')`select id from account where cents < 0`
        return overdrawn.length === 0
      },
    },
  })
}

/** Retries a withdrawal for one of the account's two owners until it succeeds or is refused. */
async function withdrawUntilResolved(
  world: WorkloadContext,
  n: number,
  owner: 1 | 2,
): Promise<void> {
  const request = {
    method: 'POST',
    path: '/accounts/withdraw',
    body: { id: `${n}.${owner}`, account: `a${n}`, cents: 60 },
  }
  for (let attempt = 1; attempt <= MAX_ATTEMPTS; attempt += 1) {
    const response = await world
      .request('accounts', { ...request, deadline: '1s' })
      .catch(() => undefined)
    if (response !== undefined && response.status < 500) return
    await world.sleep('200ms')
  }
  assert.fail(`No definite response after ${MAX_ATTEMPTS} attempts.`)
}

test('two withdrawals that both passed the check overdraw the account', async () => {
  for (let round = 0; round < ROUNDS; round += 1) {
    const { statuses, balance } = await raceWithdrawals('read committed')

    assert.deepEqual(statuses, [200, 200])
    assert.equal(balance, -60)
  }
})

test('under serializable isolation, the second withdrawal is retried and refused', async () => {
  for (let round = 0; round < ROUNDS; round += 1) {
    const { statuses, balance, runs } = await raceWithdrawals('serializable')

    assert.deepEqual(statuses, [200, 422])
    assert.equal(balance, 20)
    assert.equal(runs, 2, 'both had passed the check')
  }
})

test('under read committed, the simulation finds overdrafts in many seeds', async () => {
  const { violations, seeds: count } = await findFailure(
    { recorded: FAILING_SEED, searchUpTo: SEEDS },
    (seeds) => simulateWithdrawals('read committed', seeds),
  )

  assert.ok(violations.length >= count / 4, `${violations.length} of ${count} seeds`)
})

test('under serializable isolation, no seed overdraws an account, even with injected conflicts', async () => {
  const result = await findProtectedRun(
    {
      recorded: FAILING_SEED,
      searchUpTo: SEEDS,
      isReached: ({ faultsFired }) => 'sql-error' in faultsFired,
    },
    (seeds) => simulateWithdrawals('serializable', seeds),
  )

  assertProtected(result, ['sql-error'])
})
