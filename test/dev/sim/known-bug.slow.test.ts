/**
 * Tests that the simulator finds a known bug if and only if a fault that exposes it is enabled.
 * `tick` has no idempotency key, so a client that retries after a lost response ticks twice.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type FaultKind, simulate, type SimulationResult } from 'holdfast-dev/sim'
import { byLevel } from '../../support/level.ts'
import { findFailure } from '../../support/seeds.ts'
import { audit, bank, smallSystem } from './small-system.ts'

const INTENTS = 20

async function runTicks(
  faults: readonly FaultKind[],
  seeds: number | readonly number[],
): Promise<SimulationResult> {
  return simulate(smallSystem, {
    seeds,
    faults,
    workload: async (world) =>
      world.concurrently(INTENTS, async () => {
        for (let tries = 0; tries < 5; tries += 1) {
          const response = await world
            .request('bank', { method: 'POST', path: '/tick', body: {}, deadline: '1s' })
            .catch(() => undefined)
          if (response?.status === 200) return
        }
      }),
    finally: {
      'each intent ticks once': async ({ sql }) => {
        const [row] = await sql(bank['~contract'])`select ticks from meter`
        assert.equal(row?.['ticks'], INTENTS)
      },
    },
  })
}

for (const fault of ['response-loss', 'duplicate'] as const) {
  test(`'${fault}' makes a command without an idempotency key run twice`, async () => {
    const { violations, faultsFired } = await findFailure({ recorded: 2, searchUpTo: 6 }, (seeds) =>
      runTicks([fault], seeds),
    )

    assert.ok((faultsFired[fault] ?? 0) > 0)
    assert.ok(violations.every(({ check }) => check === 'each intent ticks once'))
    assert.ok(violations[0]?.faults.some((name) => name.startsWith(`${fault}:client>bank#`)))
  })
}

test('without the fault the same bug stays hidden', async () => {
  const { violations, faultsFired } = await runTicks([], byLevel({ push: 2, full: 6 }))

  assert.deepEqual(violations, [])
  assert.deepEqual(faultsFired, {})
})

test('a command with an idempotency key survives every fault, and every event arrives', async () => {
  const done = new Set<string>()
  const { violations, faultsFired } = await simulate(smallSystem, {
    seeds: byLevel({ push: 3, full: 6 }),
    workload: async (world) => {
      done.clear()
      await world.concurrently(10, async (index) => {
        await world.client(bank).deposit({ id: `d${index}`, cents: 5 })
        done.add(`d${index}`)
      })
    },
    always: {
      'every audited deposit exists in the bank': async ({ sql }) => {
        const made = await sql('bank')`select id from deposit`
        const seen = await sql(
          'audit',
        )`select id from seen where id = any(${made.map(idOf)}::text[])`
        const all = await sql(audit['~contract'])`select id from seen`
        return seen.length === all.length
      },
    },
    finally: {
      'every acknowledged deposit is stored and audited': async ({ sql }) => {
        const made = (await sql('bank')`select id from deposit order by id`).map(idOf)
        const seen = (await sql('audit', 'select id from seen order by id')).map(idOf)
        assert.deepEqual(seen, made)
        assert.ok([...done].every((id) => made.includes(id)))
      },
    },
  })

  assert.deepEqual(violations, [])
  assert.ok(Object.keys(faultsFired).length >= 5, JSON.stringify(faultsFired))
})

const idOf = (row: Readonly<Record<string, unknown>>): string => String(row['id'])

test('a retry with the same idempotency key resolves a connection that was lost during a commit', async () => {
  const acknowledged = new Set<string>()
  const { violations, trace = [] } = await simulate(smallSystem, {
    seeds: [1],
    faults: ['db-connection-lost'],
    keepTrace: true,
    workload: async (world) =>
      world.concurrently(60, async (index) => {
        await world.client(bank).deposit({ id: `d${index}`, cents: 5 })
        acknowledged.add(`d${index}`)
      }),
    finally: {
      'every acknowledged deposit is stored': async ({ sql }) => {
        const made = new Set((await sql('bank')`select id from deposit`).map(idOf))
        return acknowledged.size > 50 && [...acknowledged].every((id) => made.has(id))
      },
    },
  })

  const faultAfterCommit = trace.findIndex(
    (line, index) =>
      line.includes('db-connection-lost:after bank') && trace[index - 1]?.includes('commit ->'),
  )
  assert.ok(faultAfterCommit > 0, 'a connection was lost after a commit took effect')
  assert.deepEqual(violations, [])
})
