/**
 * Tests failover with asynchronous replication, where the promoted standby lacks the latest
 * commits.
 *
 * As in production, only the last few acknowledged commits may be lost, and only if the scenario
 * declares a standby. Deposits are made sequentially, so at each failover the bank's rows are a
 * prefix of the acknowledged deposits.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { subscribe } from 'holdfast'
import { service, sql as sqlDatabase, system } from 'holdfast/services'
import { isHoldfastError } from '../../../src/core/base/errors/error.ts'
import { simulate, type SimulateOptions, type SimulationResult } from 'holdfast-dev/sim'
import { byLevel, isFull } from '../../support/level.ts'
import { assertProtected } from '../../support/seeds.ts'
import { audit, bank, bankService, smallSystem } from './small-system.ts'

const SEEDS = 4
const DEPOSITS = 40

interface DepositRun {
  readonly result: SimulationResult
  /** For each seed, the indexes of the acknowledged deposits that are missing at the end. */
  readonly lost: readonly (readonly number[])[]
}

async function runDeposits(
  options: Partial<SimulateOptions>,
  subject = smallSystem,
): Promise<DepositRun> {
  const lost: number[][] = []
  const done: number[] = []
  const result = await simulate(subject, {
    seeds: SEEDS,
    faults: ['failover'],
    workload: async (world) => {
      done.length = 0
      for (let index = 0; index < DEPOSITS; index += 1) {
        const { kind } = await world.client(bank).deposit.outcome({ id: `d${index}`, cents: 5 })
        if (kind === 'ok') done.push(index)
        await world.sleep('50ms')
      }
    },
    finally: {
      'records the lost deposits': async ({ sql }) => {
        const rows = await sql('bank')`select id from deposit`
        const made = new Set(rows.map(({ id }) => Number(String(id).slice(1))))
        lost.push(done.filter((index) => !made.has(index)))
      },
    },
    ...options,
  })
  return { result, lost }
}

test('only-latest-commits-are-lost: a failover to a lagging standby loses the last acknowledged commits', async () => {
  const { result, lost } = await runDeposits({ standby: { bank: '300ms' } })

  assert.deepEqual(result.violations, [])
  assert.ok((result.faultsFired['failover'] ?? 0) > 0)
  assert.ok(
    lost.some((some) => some.length > 0),
    'at least one seed lost a deposit',
  )
  const most = Math.max(...lost.map((some) => some.length))
  assert.ok(most <= (result.faultsFired['failover'] ?? 0) * 6, `${most} lost`)
  assert.equal(lost.length, SEEDS)
})

test('no commit is lost if no standby is declared', async () => {
  const { result, lost } = await runDeposits({ seeds: byLevel({ push: 1, full: SEEDS }) })

  assert.equal(result.faultsFired['failover'], undefined)
  assert.ok(lost.every((some) => some.length === 0))
})

test('a failover is deterministic and appears in the fault coverage of the database', async () => {
  const standby = { bank: '300ms' } as const
  const [one, other] = [
    await runDeposits({ standby, seeds: [2] }),
    await runDeposits({ standby, seeds: [2] }),
  ]

  assert.equal(one.result.traceHash, other.result.traceHash)
  assert.deepEqual(one.lost, other.lost)
  const databaseCoverage = one.result.coverage.find(({ target }) => target === 'db:bank')
  assert.ok((databaseCoverage?.faults['failover'] ?? 0) > 0)
})

test('a failover combined with other faults leaves nothing stuck', async () => {
  // A failover can lose a deposit whose event was delivered. Its retry then emits an event with a new ID.
  const migrations = new URL('./audit/migrations/', import.meta.url)
  const auditService = service(audit, sqlDatabase({ migrations }), {
    handlers: {},
    subscriptions: [
      subscribe(bank.deposited, async ({ tx, event: { id, cents } }) => {
        await tx.query('insert into seen values ($1, $2) on conflict do nothing', [id, cents])
      }),
    ],
  })
  const { result } = await runDeposits(
    {
      standby: { bank: '300ms', audit: '50ms' },
      faults: [
        'failover',
        'crash',
        'db-connection-lost',
        'sql-error',
        'response-loss',
        'duplicate',
      ],
      seeds: byLevel({ push: 2, full: 5 }),
    },
    system('small', { services: [bankService, auditService] }),
  )

  assertProtected(result, ['failover', 'crash'])
})

test('a standby of an unknown database is rejected with its name', async () => {
  await assert.rejects(runDeposits({ standby: { banc: '1s' }, seeds: 1 }), (error) => {
    assert.ok(isHoldfastError(error, 'HF_CONFIG_INVALID'))
    assert.match(error.message, /'banc'.*Valid databases: bank, audit/)
    return true
  })
})

test('one-failover-at-a-time: a failover that outlasts the workload completes before the final checks', async () => {
  const failedOver: string[] = []
  const promoted: string[] = []
  for (let seed = 1; seed <= 12; seed += 1) {
    const { trace = [] } = await simulate(smallSystem, {
      seeds: [seed],
      faults: ['failover'],
      standby: { bank: '60s' },
      keepTrace: true,
      workload: async (world) => world.sleep('3s'),
    })
    if (trace.some((line) => line.includes('failover:bank#'))) failedOver.push(`seed ${seed}`)
    if (trace.some((line) => line.includes('the standby is the primary bank')))
      promoted.push(`seed ${seed}`)
    if (!isFull && failedOver.length > 0) break
  }

  assert.ok(failedOver.length > 0)
  assert.deepEqual(promoted, failedOver)
})
