/**
 * Tests the explanations of mistakes that need no fault, so that the shrunk run may have no passing one beside it.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { event, workflow, subscribe } from 'holdfast'
import {
  command,
  compensation,
  contract,
  edge,
  external,
  service,
  sql,
  system,
} from 'holdfast/services'
import { type Check, explain, type Scenario, simulate } from 'holdfast-dev/sim'
import { stub } from 'holdfast-dev/testing'
import { z } from 'zod'

const Rental = z.object({ id: z.string() })
const Status = z.object({ status: z.string() })
const keyed = { input: Rental, idempotencyKey: 'from-caller' } as const
const database = sql({ migrations: new URL('./rentals/', import.meta.url) })

const desk = contract('desk', { rent: command(keyed) })
const depot = contract('depot', {
  hold: command(keyed),
  release: compensation('hold'),
  confirm: command({ ...keyed, refuses: { closed: z.object({}) } }),
  mark: command({ input: Status }),
  marked: event({ payload: Status }),
})
const insurer = contract('insurer', {
  cover: command({ ...keyed, http: { route: 'POST /cover' } }),
  cancel: command({ ...keyed, http: { route: 'POST /cancel' } }),
})
const insurerStub = stub(insurer, {
  state: () => new Set<string>(),
  handlers: {
    cover: ({ input, state }) => void state.add(input.id),
    cancel: ({ input, state }) => void state.delete(input.id),
  },
})
const toDepot = edge(depot, { only: ['hold', 'release', 'confirm'], deadline: '1s' })
const toInsurer = edge(insurer, { only: 'all', deadline: '1s' })

const booking = workflow(desk, database, {
  name: 'booking',
  input: Rental,
  id: ({ id }) => id,
  async run(w, rental) {
    await w.call('hold', toDepot.hold, rental, { compensate: toDepot.release })
    await w.call('insure', toInsurer.cover, rental, {
      compensate: { call: toInsurer.cancel, input: () => ({ id: 'another' }) },
    })
    await w.call('confirm', toDepot.confirm, rental, { pivot: true })
  },
})

const rentals = system('rentals', {
  external: [external(insurer)],
  services: [
    service(desk, database, {
      uses: [toDepot, toInsurer],
      workflows: [booking],
      handlers: {
        rent: async ({ input, workflows }) => void (await workflows.start(booking, input)),
      },
      subscriptions: [
        subscribe(depot.marked, async ({ tx, event: { status } }) => {
          await tx.query('insert into notice values ($1)', [status])
        }),
      ],
    }),
    service(depot, database, {
      handlers: {
        hold: async ({ tx, input }) => {
          await tx.query('update stock set free = free - 1')
          await tx.query(`insert into rental values ($1, 'held')`, [input.id])
        },
        release: async ({ tx }) => void (await tx.query('delete from rental')),
        confirm: ({ refuse }) => refuse.closed({}),
        mark: async ({ tx, input, emit }) => {
          await tx.query('insert into notice values ($1)', [input.status])
          if (input.status === 'out') emit.marked(input)
        },
      },
    }),
  ],
})

async function findCause(workload: Scenario['workload'], check: Check): Promise<string> {
  const stubs = { insurer: insurerStub }
  const options = { seeds: 1, faults: [], stubs, workload, finally: { 'it holds': check } }
  const [violation] = (await simulate(rentals, options)).violations
  assert.ok(violation !== undefined)
  return (await explain(rentals, options, violation))?.summary[2] ?? assert.fail()
}

const rent: Scenario['workload'] = (w) => w.client(desk).rent({ id: 'a' })

test('a compensation that restores only one of two tables is named', async () => {
  const cause = await findCause(rent, async (check) => {
    const rows = await check.sql(
      'depot',
    )`select from stock where free + (select count(*) from rental) = 5`
    return rows.length === 1
  })

  assert.match(cause, /step 'hold' .*compensation ran `delete from rental`.*did not change stock/)
})

test('a compensation that leaves the state of a stub as it was is named', async () => {
  const cause = await findCause(rent, ({ state }) => state(insurerStub).size === 0)

  assert.match(cause, /step 'insure' .*its compensation changed nothing there/)
})

test('a change for which no event was emitted is named', async () => {
  const cause = await findCause(
    async (w) => {
      for (const status of ['out', 'back']) await w.client(depot).mark({ status })
    },
    async (check) =>
      (await check.sql('depot')`select from notice`).length ===
      (await check.sql('desk')`select from notice`).length,
  )

  assert.match(cause, /Look at depot\.mark: .* without emitting depot\.marked/)
})
