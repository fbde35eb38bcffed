/**
 * The simulator's streaming replicas, and its automatic check of each declared consistency level.
 *
 * To show that the checks can fail, some tests make a replica misreport its state to the router.
 */
import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { subscribe, withPrepare } from 'holdfast'
import { command, contract, edge, service, sql, system } from 'holdfast/services'
import { z } from 'zod'
import {
  type Scenario,
  simulate,
  type SimulateOptions,
  type SimulationResult,
} from 'holdfast-dev/sim'
import { CommitLog } from '../../../packages/dev/src/sim/features/replicas/commit-log.ts'
import { buildTicketShop } from '../../failures/support/ticket-shop.ts'
import { byLevel } from '../../support/level.ts'
import { assertProtected, findFailure, findProtectedRun } from '../../support/seeds.ts'

type Tickets = ReturnType<typeof buildTicketShop>['tickets']

/** Each client alternates between writing and reading, and asserts nothing. */
function sellAndRead(tickets: Tickets): Scenario['workload'] {
  return async (w) => {
    await w.concurrently(2, async (n) => {
      const client = w.client(tickets)
      for (let round = 0; round < 8; round += 1) {
        await client.sell.outcome({ id: `${n}-${round}` })
        await w.sleep(`${w.random.integer(300)}ms`)
        await client.sold.outcome({})
        await client.poster.outcome({})
      }
    })
  }
}

/** Makes every replica report the primary's position. */
function claimToBeCaughtUp(t: TestContext): void {
  const walState = Reflect.get(CommitLog.prototype, 'walState')
  t.mock.method(
    CommitLog.prototype,
    'walState',
    function (this: CommitLog, name: string, view: unknown) {
      return walState.call(this, name, view === undefined ? undefined : this.head)
    },
  )
}

const ROUTES = [
  'read-your-writes declared',
  'read-your-writes behind',
  'bounded-staleness declared',
]

for (const isolation of ['read committed', 'serializable'] as const) {
  test(`the router keeps the declared levels under all faults, at ${isolation}`, async () => {
    const { tickets, shop } = buildTicketShop(
      { sold: 'read-your-writes', poster: '2s' },
      { isolation },
    )
    const routes = new Set<string>()
    const isReached = ({ faultsFired }: SimulationResult): boolean =>
      'replica-pause' in faultsFired &&
      'failover' in faultsFired &&
      ROUTES.every((each) => routes.has(each))

    await findProtectedRun({ recorded: 7, searchUpTo: 10, isReached }, (seeds: readonly number[]) =>
      simulate(shop, {
        seeds,
        standby: { tickets: '500ms' },
        workload: sellAndRead(tickets),
        onTelemetry: (event) => {
          if (event.type === 'query.routed') routes.add(`${event.level} ${event.reason}`)
        },
      }),
    )
  })
}

test('a read that misses its own write is explained, and replays from its faults', async (t) => {
  claimToBeCaughtUp(t)
  const { tickets, shop } = buildTicketShop({ sold: 'read-your-writes', poster: 'eventual' })
  const scenario: Scenario = { faults: ['replica-pause'], workload: sellAndRead(tickets) }
  const { violations } = await findFailure({ recorded: 2, searchUpTo: 5 }, (seeds) =>
    simulate(shop, { ...scenario, seeds }),
  )
  const [found] = violations
  assert.ok(found !== undefined)
  const rerun = async (onlyFaults: readonly string[]) =>
    (await simulate(shop, { ...scenario, seeds: [found.seed], onlyFaults })).violations

  assert.equal(found.check, "tickets.sold reads its caller's writes")
  assert.match(
    found.detail,
    /^it read tickets-replica-\d, which did not have the commit of tickets\.sell/,
  )
  assert.deepEqual(await rerun(found.faults), [found])
  assert.deepEqual(await rerun([]), [])
})

test('a write is followed through another service and through an event', async (t) => {
  const { tickets, ticketsService } = buildTicketShop({ sold: 'read-your-writes' })
  const toTickets = edge(tickets, { deadline: '2s', only: ['sell', 'sold'] })
  const kiosk = contract('kiosk', {
    buy: command({ input: z.object({ id: z.string() }), idempotencyKey: ({ id }) => id }),
  })
  const migrations = new URL('../../failures/support/ticket-migrations/', import.meta.url)
  let readsOnEvent = true
  const kioskService = service(kiosk, sql({ migrations }), {
    uses: [toTickets],
    handlers: {
      buy: withPrepare(
        async ({ call, input }) => {
          await call(toTickets.sell, input)
          return call(toTickets.sold, {})
        },
        () => {},
      ),
    },
    subscriptions: [
      subscribe(
        tickets.issued,
        withPrepare(
          async ({ call }) => (readsOnEvent ? call(toTickets.sold, {}) : 0),
          () => {},
        ),
      ),
    ],
  })
  const shop = system('shop', { services: [ticketsService, kioskService] })
  const run = async (isDirect: boolean, options: SimulateOptions) => {
    const workload: Scenario['workload'] = async (w) => {
      await w.concurrently(8, async (n) => {
        await w.sleep(`${n * 250}ms`)
        await (isDirect ? w.client(tickets).sell : w.client(kiosk).buy)({ id: `t${n}` })
      })
    }
    return simulate(shop, { workload, ...options })
  }
  const recorded = 2
  const findDetail = async (isDirect: boolean): Promise<string> => {
    const { violations } = await findFailure({ recorded, searchUpTo: 5 }, (seeds) =>
      run(isDirect, { seeds, faults: ['replica-pause'] }),
    )
    return violations[0]?.detail ?? ''
  }

  assertProtected(await run(false, { seeds: byLevel({ push: [recorded, 4], full: 5 }) }), [
    'replica-pause',
  ])
  claimToBeCaughtUp(t)
  assert.match(await findDetail(true), /part of the trace that led to this call/)
  readsOnEvent = false
  assert.match(await findDetail(false), /The caller had received the response to that write/)
})

test('a read that is older than its bound is reported', async (t) => {
  const read = Reflect.get(CommitLog.prototype, 'read')
  t.mock.method(
    CommitLog.prototype,
    'read',
    function (this: CommitLog, ...args: Parameters<typeof read>) {
      const [view, settings, query] = args
      return read.call(this, query.text.includes('heartbeat') ? this.head : view, settings, query)
    },
  )
  const { tickets, shop } = buildTicketShop({ sold: '1s', poster: 'eventual' })
  const { violations } = await findFailure({ recorded: 1, searchUpTo: 10 }, (seeds) =>
    simulate(shop, { seeds, faults: ['replica-pause'], workload: sellAndRead(tickets) }),
  )

  assert.equal(violations[0]?.check, 'tickets.sold is at most 1 s stale')
})

async function failOver(durability: 'server' | 'quorum', seeds: number | readonly number[]) {
  const { tickets, shop } = buildTicketShop({ sold: 'linearizable' }, { durability })
  return simulate(shop, {
    seeds,
    faults: ['failover'],
    standby: { tickets: '2s' },
    workload: sellAndRead(tickets),
  })
}

test('a failover loses what a linearizable query returned, unless commits wait for a quorum', async () => {
  const { violations } = await findFailure({ recorded: 10, searchUpTo: 30 }, (seeds) =>
    failOver('server', seeds),
  )
  const [{ check, seed } = assert.fail()] = violations

  assert.equal(check, 'tickets.sold is linearizable')
  assertProtected(await failOver('quorum', byLevel({ push: [seed], full: 10 })), ['failover'])
})

test('replicaCount is rejected for a service that reads only its primary', async () => {
  const { tickets, shop } = buildTicketShop({ sold: 'primary' })
  const options = { seeds: 1, replicaCount: { tickets: 1 }, workload: sellAndRead(tickets) }

  await assert.rejects(simulate(shop, options), /replicaCount names 'tickets'/)
})
