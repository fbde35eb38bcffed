/**
 * Tests services with several instances: requests reach all of them, they crash independently, and
 * they do not share memory.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isHoldfastError } from '../../../src/core/base/errors/error.ts'
import { system } from 'holdfast/services'
import { simulate, type SimulateOptions, type SimulationResult } from 'holdfast-dev/sim'
import { byLevel, isFull } from '../../support/level.ts'
import { bank, smallSystem } from './small-system.ts'

const programUrl = (file: string): URL => new URL(`programs/${file}`, import.meta.url)

const OPERATIONS = 40

const idOf = (row: Readonly<Record<string, unknown>>): string => String(row['id'])

/** Makes forty deposits and checks that every acknowledged one is audited. */
async function runDeposits(options: Partial<SimulateOptions>): Promise<SimulationResult> {
  const done = new Set<string>()
  return simulate(smallSystem, {
    seeds: 3,
    instances: { bank: 3, audit: 2 },
    workload: async (world) => {
      done.clear()
      await world.concurrently(OPERATIONS, async (index) => {
        await world.client(bank).deposit({ id: `d${index}`, cents: 5 })
        done.add(`d${index}`)
      })
    },
    finally: {
      'every acknowledged deposit is stored and audited once': async ({ sql }) => {
        const made = (await sql('bank')`select id from deposit order by id`).map(idOf)
        assert.deepEqual((await sql('audit')`select id from seen order by id`).map(idOf), made)
        assert.ok([...done].every((id) => made.includes(id)))
      },
    },
    ...options,
  })
}

/** Counts the matching requests that each process served. */
function countServed(
  { trace = [] }: SimulationResult,
  pattern: RegExp,
): ReadonlyMap<string, number> {
  const served = new Map<string, number>()
  for (const line of trace) {
    const [, incarnation, process = ''] = /^\s*\S+\s+((\S+)#\d+)\s+event\s+serve /.exec(line) ?? []
    if (incarnation === undefined || !pattern.test(line)) continue
    served.set(process, (served.get(process) ?? 0) + 1)
  }
  return served
}

test('service-name-reaches-any-instance: calls and events are distributed over all instances', async () => {
  const result = await runDeposits({ seeds: [1], faults: [], keepTrace: true })

  assert.deepEqual(result.violations, [])
  const calls = countServed(result, /client>bank/)
  assert.deepEqual([...calls.keys()].toSorted(), ['bank-1', 'bank-2', 'bank-3'])
  assert.ok(
    [...calls.values()].every((count) => count >= OPERATIONS / 6),
    [...calls].join(),
  )
  const events = countServed(result, />audit/)
  assert.deepEqual([...events.keys()].toSorted(), ['audit-1', 'audit-2'])
})

test('faults affect individual instances, and nothing is lost or duplicated', async () => {
  // The seeds of a push have a high probability of crashes.
  const { violations, coverage } = await runDeposits({
    seeds: byLevel({ push: [1, 2, 4, 8, 14], full: 12 }),
  })

  assert.deepEqual(violations, [])
  const crashes = coverage.flatMap(({ target, faults }) =>
    (faults['crash'] ?? 0) > 0 ? [target] : [],
  )
  for (const name of ['bank-1', 'bank-2', 'bank-3', 'audit-1', 'audit-2'])
    assert.ok(crashes.includes(name), `${name} never crashed: ${crashes.join()}`)
})

// On a push, `determinism.slow.test.ts` repeats seeds with several instances.
if (isFull)
  test('the same seed gives the same hash, and the default is one instance', async () => {
    const [first, again] = [await runDeposits({ seeds: [7] }), await runDeposits({ seeds: [7] })]
    assert.equal(again.traceHash, first.traceHash)

    const one = await runDeposits({ seeds: [7], instances: { bank: 1 } })
    const none = await runDeposits({ seeds: [7], instances: {} })

    assert.equal(one.traceHash, none.traceHash)
    assert.notEqual(one.traceHash, first.traceHash)
  })

/**
 * Requests each charge twice in sequence without injecting faults, and returns the failed checks.
 */
async function runCharges(
  instances: number | readonly [number, number],
  schema = 'memory.sql',
): Promise<readonly string[]> {
  const { violations } = await simulate(system('plain', { services: [] }), {
    seeds: 2,
    faults: [],
    programs: { till: { entry: programUrl('memory.ts'), schema: programUrl(schema) } },
    instances: { till: instances },
    workload: async (world) =>
      world.concurrently(10, async (n) => {
        await world.request('till', { path: `/${n}` })
        await world.request('till', { path: `/${n}` })
      }),
    always: {
      'no customer is charged twice': async ({ sql }) =>
        (await sql('till')`select id from charges group by id having count(*) > 1`).length === 0,
    },
    finally: {
      'every customer is charged': async ({ sql }) =>
        (await sql('till')`select distinct id from charges`).length === 10,
    },
  })
  return violations.map(({ check }) => check)
}

test('in-memory deduplication works with one instance but not with two', async () => {
  assert.deepEqual(await runCharges(1), [])
  assert.ok((await runCharges(2)).includes('no customer is charged twice'))
  assert.deepEqual(await runCharges(2, 'memory-and-key.sql'), [])
  assert.equal((await runCharges([1, 2])).length, 1, 'one of the two seeds has two instances')
})

test('an unknown service or an invalid instance count is rejected by name', async () => {
  await assert.rejects(
    runDeposits({ instances: { bnak: 2 } }),
    isConfigError(/instances option names an unknown service 'bnak'/),
  )
  await assert.rejects(
    runDeposits({ cpu: { bnak: '1ms' } }),
    isConfigError(/cpu option names an unknown service 'bnak'/),
  )
  await assert.rejects(
    runDeposits({ instances: { bank: 17 } }),
    isConfigError(/invalid instance count 17 for 'bank'/),
  )
  await assert.rejects(
    runDeposits({ instances: { bank: [3, 2] } }),
    isConfigError(/invalid instance count 3,2 for 'bank'/),
  )
})

function isConfigError(detail: RegExp): (error: unknown) => boolean {
  return (error) => isHoldfastError(error, 'HF_CONFIG_INVALID') && detail.test(error.detail)
}
