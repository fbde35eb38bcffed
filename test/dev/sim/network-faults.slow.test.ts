/**
 * Tests network faults other than loss: refused and reset connections, corrupted responses, slow
 * links, misrouting and client disconnects.
 *
 * Each fault must expose a bug in a fragile system and do no harm over an edge. One fragile system
 * ignores the responses that it gets, and the clients of the other retry a command without an
 * idempotency key. Each test enables one kind of fault.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { system } from 'holdfast/services'
import {
  type FaultKind,
  type WorkloadContext,
  simulate,
  type SimulationResult,
} from 'holdfast-dev/sim'
import { byLevel } from '../../support/level.ts'
import { findFailure, findProtectedRun } from '../../support/seeds.ts'
import { bank, smallSystem } from './small-system.ts'

const programUrl = (file: string): URL => new URL(`programs/${file}`, import.meta.url)

type Seeds = number | readonly number[]

const SEEDS = 6
const ORDERS = 30

/** For each fault, the weakness that it exposes, the invariant that fails, and a seed in which it fails. */
const CASES = [
  ['connection-refused', 'naive error handling', 'every acknowledged order is paid', 1],
  ['dns-misroute', 'naive error handling', 'every acknowledged order is paid', 1],
  ['slow-link', 'naive error handling', 'no order is paid twice', 3],
  ['client-disconnect', 'naive error handling', 'every order is shipped', 1],
  ['connection-reset', 'unsafe retries', 'each intent ticks once', 5],
  ['response-corruption', 'unsafe retries', 'each intent ticks once', 1],
] as const

test('both fragile systems pass without faults', async () => {
  const seeds = byLevel({ push: [...new Set(CASES.map((each) => each[3]))], full: SEEDS })

  assert.deepEqual((await runNaiveOrders([], seeds)).violations, [])
  assert.deepEqual((await runUnsafeRetries([], seeds)).violations, [])
})

for (const [kind, weakness, invariant, recorded] of CASES) {
  test(`'${kind}' breaks a system with ${weakness}`, async () => {
    const runFragile = weakness === 'naive error handling' ? runNaiveOrders : runUnsafeRetries

    const { violations } = await findFailure(
      {
        recorded,
        searchUpTo: SEEDS,
        isFailure: (result) => result.violations.some(({ check }) => check === invariant),
      },
      (seeds: Seeds) => runFragile([kind], seeds),
    )

    assert.ok(violations.every(({ faults }) => faults.every((name) => name.startsWith(kind))))
  })

  test(`'${kind}' does not harm an idempotent command or an event sent over an edge`, async () => {
    await findProtectedRun(
      {
        recorded,
        searchUpTo: SEEDS,
        isReached: ({ faultsFired, coverage }) =>
          kind in faultsFired && coverage.some(({ faults }) => (faults[kind] ?? 0) > 0),
      },
      (seeds: Seeds) => runIdempotent([kind], seeds),
    )
  })
}

/** Starts the clients over eight seconds, so that links have time to fail. */
async function staggerClients(
  world: WorkloadContext,
  work: (n: number) => Promise<unknown>,
): Promise<void> {
  await world.concurrently(ORDERS, async (n) => {
    await world.sleep(`${1 + 250 * n}ms`)
    await work(n)
  })
}

/** Places orders with an unmodified program that ignores the responses of its dependency. */
async function runNaiveOrders(
  faults: readonly FaultKind[],
  seeds: Seeds,
): Promise<SimulationResult> {
  const env = { PAYMENTS_URL: 'http://payments' }
  const acknowledged = new Set<string>()
  return simulate(system('plain', { services: [] }), {
    seeds,
    faults,
    // Long enough for a client to disconnect during the request.
    cpu: { payments: '20ms' },
    programs: {
      orders: { entry: programUrl('naive-orders.ts'), schema: programUrl('naive-orders.sql'), env },
      payments: { entry: programUrl('memory.ts'), schema: programUrl('memory-and-key.sql') },
    },
    workload: async (world) => {
      acknowledged.clear()
      await staggerClients(world, async (n) => {
        const { status } = await world.request('orders', { method: 'POST', path: `/${n}` })
        if (status === 200) acknowledged.add(`/${n}`)
      })
    },
    finally: {
      'every acknowledged order is paid': async ({ sql }) => {
        const paid = await sql('payments')`select split_part(id, '?', 1) as id from charges`
        const ids = new Set(paid.map(({ id }) => id))
        return [...acknowledged].every((id) => ids.has(id))
      },
      'no order is paid twice': async ({ sql }) => {
        const [row] = await sql('payments')`
          select count(*) - count(distinct split_part(id, '?', 1)) as more from charges`
        return Number(row?.['more']) === 0
      },
      'every order is shipped': async ({ sql }) => {
        const late = await sql(
          'orders',
        )`select from orders where id not in (select id from shipments)`
        return late.length === 0
      },
    },
  })
}

/**
 * Runs clients that retry a command without an idempotency key until they get a parsable response.
 */
async function runUnsafeRetries(
  faults: readonly FaultKind[],
  seeds: Seeds,
): Promise<SimulationResult> {
  const tick = { method: 'POST', path: '/tick', body: {} }
  return simulate(smallSystem, {
    seeds,
    faults,
    workload: async (world) =>
      staggerClients(world, async () => {
        for (let tries = 0; tries < 5; tries += 1) {
          const response = await world.request('bank', tick).catch(() => undefined)
          if (response?.status === 200 && isReadable(response.text)) return
        }
      }),
    finally: {
      'each intent ticks once': async ({ sql }) => {
        const [row] = await sql('bank')`select ticks from meter`
        return row?.['ticks'] === ORDERS
      },
    },
  })
}

function isReadable(text: string): boolean {
  try {
    return text === '' || JSON.parse(text) !== undefined
  } catch {
    return false
  }
}

/** Runs the same number of commands with idempotency keys, each of which emits an event. */
async function runIdempotent(
  faults: readonly FaultKind[],
  seeds: Seeds,
): Promise<SimulationResult> {
  const made = new Set<string>()
  return simulate(smallSystem, {
    seeds,
    faults,
    workload: async (world) => {
      made.clear()
      await staggerClients(world, async (n) => {
        const { kind } = await world.client(bank).deposit.outcome({ id: `d${n}`, cents: 5 })
        if (kind === 'ok') made.add(`d${n}`)
      })
    },
    finally: {
      'every acknowledged deposit is stored and audited once': async ({ sql }) => {
        const deposits = await sql('bank')`select id from deposit order by id`
        assert.deepEqual(await sql('audit')`select id from seen order by id`, deposits)
        const ids = new Set(deposits.map(({ id }) => id))
        assert.ok([...made].every((id) => ids.has(id)))
        assert.ok(made.size > ORDERS / 2)
      },
    },
  })
}
