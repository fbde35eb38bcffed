/**
 * Tests that a run sees a workflow's long timers through, and reports a workflow that never ends.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { event, on, workflow } from 'holdfast'
import { command, contract, service, sql, system } from 'holdfast/services'
import { explain, type SimulateOptions, simulate } from 'holdfast-dev/sim'
import { z } from 'zod'
import { byLevel } from '../../support/level.ts'
import { assertProtected, findFailure } from '../../support/seeds.ts'

const Order = z.object({ id: z.string() })
const shop = contract('shop', {
  place: command({ input: Order, idempotencyKey: ({ id }) => id }),
  approved: event({ payload: Order }),
})
const database = sql({ migrations: new URL('./reminders/migrations/', import.meta.url) })

const MARK_STUCK = `update hf.job set status = 'parked', wake_at = null, error = 'refused'`

function createShop(timeout: '20s' | '72h', onClose: (id: string) => void = () => {}) {
  const approval = workflow(shop, database, {
    name: 'approval',
    input: Order,
    id: ({ id }) => id,
    deadline: '7d',
    retry: { maxDelay: '1h' },
    events: { approved: on(shop.approved, ({ id }) => id) },
    async run(w, { id }) {
      await w.wait('approval', 'approved', { timeout })
      await w.transaction('close', async ({ tx }) => {
        onClose(id)
        await tx.query(`insert into log (id, what) values ($1, 'closed')`, [id])
      })
    },
  })
  const shopService = service(shop, database, {
    workflows: [approval],
    handlers: {
      place: async ({ tx, input, workflows }) => {
        await workflows.start(approval, input)
        if (input.id === 'stuck') await tx.query(MARK_STUCK)
      },
    },
  })
  return system('shopping', { services: [shopService] })
}

const ORDERS: SimulateOptions = {
  workload: async (w) =>
    w.concurrently(3, async (n) =>
      w.retryUntilResolved(async () => w.client(shop).place.outcome({ id: `o${n}` })),
    ),
  finally: {
    // One of the faults cancels runs.
    'every order is closed or canceled': async (check) => {
      const ended = await check.sql('shop')`select id from log union all
        select input->>'id' from hf.job where cancel_reason is not null and error is not null`
      return ended.length === 3
    },
  },
}

test('a workflow with a 72-hour timeout costs about as much as one with 20 seconds', async () => {
  const short = await simulate(createShop('20s'), { ...ORDERS, seeds: 1, faults: [] })
  const long = await simulate(createShop('72h'), { ...ORDERS, seeds: 1, faults: [] })

  assert.deepEqual([short.violations, long.violations], [[], []])
  assert.ok(long.simulatedMs > 72 * 3_600_000)
  assert.ok(long.events < 1.5 * short.events, `${long.events} steps, against ${short.events}`)
})

test('a workflow with a 72-hour timeout finishes under all faults', async () => {
  const options = {
    ...ORDERS,
    seeds: byLevel({ push: 2, full: 6 }),
    instances: { shop: [1, 2] },
  } as const

  assertProtected(await simulate(createShop('72h'), options), ['crash'])
})

test('a bug in the step after a 72-hour timeout shrinks to at most three faults', async () => {
  let closed: string[] = []
  const buggy = createShop('72h', (id) => void closed.push(id))
  const options: SimulateOptions = {
    faults: ['db-connection-lost', 'sql-error'],
    workload: async (w) => {
      closed = []
      await ORDERS.workload?.(w)
    },
    finally: { 'each order is closed once': () => new Set(closed).size === closed.length },
  }
  const { violations } = await findFailure({ recorded: 10, searchUpTo: 30 }, (seeds) =>
    simulate(buggy, { ...options, seeds }),
  )
  const [violation] = violations
  assert.ok(violation !== undefined)

  const explained = await explain(buggy, options, violation)

  assert.ok(explained !== undefined && explained.faults.length <= 3, explained?.summary.join('\n'))
})

test('a workflow that keeps retrying ends the run with a report that names it', async () => {
  const failing = createShop('72h', () => assert.fail('the ledger is locked'))
  const { violations } = await simulate(failing, {
    ...ORDERS,
    seeds: 1,
    faults: [],
    allow: { errors: [{ operation: 'shop:approval/close', error: /locked/ }] },
    maxTimerWaits: 3,
    recoveryTimeout: '30s',
  })

  assert.equal(violations[0]?.kind, 'liveness')
  assert.match(violations[0].detail, /workflow approval o\d is due in .* may repeat forever/)
})

test('a workflow that needs an operator is reported', async () => {
  const { violations } = await simulate(createShop('72h'), {
    seeds: 1,
    faults: [],
    workload: async (w) => w.client(shop).place({ id: 'stuck' }),
  })

  assert.equal(violations[0]?.detail, 'workflow approval stuck needs an operator (refused)')
})
