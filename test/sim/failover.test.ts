/**
 * Asynchronous replication: the standby that takes over has not heard of the last commits.
 *
 * Goal: what is lost is what an operator would lose, a few acknowledged commits at the end, and only where
 * the scenario says that a database is replicated so. Method: one deposit after another, each acknowledged
 * before the next, so that the bank's rows are a prefix of them up to each failover.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isHoldfastError } from '../../packages/holdfast/src/errors/index.ts'
import { simulate, type SimulateOptions, type SimulationResult } from 'holdfast-dev/sim'
import { bank, smallSystem } from './small-system.ts'

const SEEDS = 4
const DEPOSITS = 40

interface Seen {
  readonly result: SimulationResult
  /** Of each seed: acknowledged deposits that are not there in the end, by their number. */
  readonly lost: readonly (readonly number[])[]
}

async function deposits(options: Partial<SimulateOptions>): Promise<Seen> {
  const lost: number[][] = []
  const done: number[] = []
  const result = await simulate(smallSystem, {
    seeds: SEEDS,
    faults: ['failover'],
    workload: async (world) => {
      done.length = 0
      for (let index = 0; index < DEPOSITS; index += 1) {
        // oxlint-disable-next-line no-await-in-loop -- one after another is the point.
        const { kind } = await world.client(bank).deposit.outcome({ id: `d${index}`, cents: 5 })
        if (kind === 'ok') done.push(index)
        // oxlint-disable-next-line no-await-in-loop -- as above.
        await world.sleep('50ms')
      }
    },
    finally: {
      'is looked at': async ({ sql }) => {
        const rows = await sql('bank')`select id from deposit`
        const made = new Set(rows.map(({ id }) => Number(String(id).slice(1))))
        lost.push(done.filter((index) => !made.has(index)))
      },
    },
    ...options,
  })
  return { result, lost }
}

test('A1: where a standby lags, a failover loses the last commits that were acknowledged', async () => {
  const { result, lost } = await deposits({ standby: { bank: '300ms' } })

  assert.deepEqual(result.violations, [])
  assert.ok((result.faultsFired['failover'] ?? 0) > 0)
  assert.ok(
    lost.some((some) => some.length > 0),
    'some seed lost something',
  )
  const most = Math.max(...lost.map((some) => some.length))
  assert.ok(most <= (result.faultsFired['failover'] ?? 0) * 6, `${most} lost`)
  assert.equal(lost.length, SEEDS)
})

test('where no standby is declared, no commit is ever lost', async () => {
  const { result, lost } = await deposits({})

  assert.equal(result.faultsFired['failover'], undefined)
  assert.ok(lost.every((some) => some.length === 0))
})

test('what a failover loses is the same each time, and is listed among what struck the database', async () => {
  const standby = { bank: '300ms' } as const
  const [one, other] = [
    await deposits({ standby, seeds: 2 }),
    await deposits({ standby, seeds: 2 }),
  ]

  assert.equal(one.result.traceHash, other.result.traceHash)
  assert.deepEqual(one.lost, other.lost)
  const struck = one.result.coverage.find(({ target }) => target === 'db:bank')
  assert.ok((struck?.faults['failover'] ?? 0) > 0)
})

test('under all faults together a failover leaves nothing stuck', async () => {
  const { result } = await deposits({
    standby: { bank: '300ms', audit: '50ms' },
    faults: ['failover', 'crash', 'db-connection-lost', 'sql-error', 'response-loss', 'duplicate'],
    seeds: 5,
  })

  assert.deepEqual(
    result.violations.map(({ check, detail }) => `${check}: ${detail}`),
    [],
  )
})

test('a standby of a database that nobody has is refused by name', async () => {
  await assert.rejects(deposits({ standby: { banc: '1s' }, seeds: 1 }), (error) => {
    assert.ok(isHoldfastError(error, 'HF_CONFIG_INVALID'))
    assert.match(error.message, /'banc'.*there are bank, audit/)
    return true
  })
})

test('A3: a failover that outlasts the load is over before anything is judged', async () => {
  const struck: string[] = []
  const judged: string[] = []
  for (let seed = 1; seed <= 12; seed += 1) {
    // oxlint-disable-next-line no-await-in-loop -- one simulation at a time.
    const { trace = [] } = await simulate(smallSystem, {
      seeds: [seed],
      faults: ['failover'],
      standby: { bank: '60s' },
      keepTrace: true,
      workload: async (world) => world.sleep('3s'),
    })
    if (trace.some((line) => line.includes('failover:bank#'))) struck.push(`seed ${seed}`)
    if (trace.some((line) => line.includes('the standby is the primary bank')))
      judged.push(`seed ${seed}`)
  }

  assert.ok(struck.length > 0)
  assert.deepEqual(judged, struck)
})
