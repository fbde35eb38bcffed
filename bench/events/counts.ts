/**
 * `npm run bench -- event-counts`: counts the round trips and commits of an order with its event under load, directly
 * and through Kafka. Everything that both services send is counted, including their polls.
 *
 * The sizes of the batches depend on the machine's load, so this needs an idle machine and belongs to no test suite.
 */
import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import { event, subscribe } from 'holdfast'
import {
  type BrokerFactory,
  client,
  command,
  contract,
  edge,
  service,
  system,
} from 'holdfast/services'
import { kafka } from 'holdfast/kafka'
import { z } from 'zod'
import { assembleHost } from '../../src/serve/assemble-host.ts'
import { httpNetwork } from '../../src/calls/http/network.ts'
import { nodeWorld } from '../../src/core/base/world/node.ts'
import type { ServiceHost } from '../../src/services/host/host.ts'
import { postgres } from '../../test/support/databases.ts'
import { eventually } from '../../test/support/eventually.ts'
import { KafkaCluster } from '../../test/support/kafka-server.ts'
import { noDatabase } from '../../test/support/manual-services.ts'
import { type RecordedPool, recordRoundTrips } from '../../test/support/round-trips.ts'

const PRODUCERS = 16
const ORDERS = 2_000

const Order = z.object({ id: z.int() })
const orders = contract('orders', {
  place: command({ input: Order }),
  placed: event({ payload: Order, orderingKey: ({ id }) => String(id) }),
})
const services = [
  service(contract('shipping', {}), noDatabase, {
    handlers: {},
    subscriptions: [
      subscribe(orders.placed, async ({ tx, event: { id } }) => {
        await tx.query('insert into item values ($1)', [id])
      }),
    ],
  }),
  service(orders, noDatabase, {
    handlers: {
      async place({ tx, input, emit }) {
        await tx.query('insert into item values ($1)', [input.id])
        emit.placed(input)
      },
    },
  }),
]

/** A round trip outside a transaction commits by itself, if it writes. */
const isCommit = (texts: readonly string[]): boolean =>
  texts.includes('commit') ||
  (!texts[0]?.startsWith('begin') &&
    texts.some((text) => /\b(insert into|update|delete from) hf\./.test(text)))

type Counts = Readonly<Record<'roundTrips' | 'commits', number>>

/** On a busy machine, batches are smaller and polls weigh more. That only adds to the counts, so the best of three runs applies. */
async function assertCounts(t: TestContext, max: Counts, broker?: BrokerFactory): Promise<void> {
  await using stack = new AsyncDisposableStack()
  const world = nodeWorld(httpNetwork())
  const shop = system('shop', {
    services,
    clients: [client('web', { uses: [edge(orders, { only: 'all', deadline: '5s' })] })],
  })
  let [origin, consumed] = ['', 0]
  const started: { host: ServiceHost; recorded: RecordedPool }[] = []
  for (const each of services) {
    const recorded = recordRoundTrips(await postgres.fresh())
    const host = assembleHost({
      service: each,
      system: shop,
      world,
      broker,
      connections: recorded.pool,
      migrations: [{ number: 1, name: 'item', sql: 'create table item (id int primary key)' }],
      resolve: () => origin,
      onTelemetry: ({ type }) => void (consumed += Number(type === 'event.consumed')),
    })
    await host.start()
    const listener = await world.network.listen({ host: '127.0.0.1', port: 0 }, host.handle)
    stack.defer(() => host.drain().then(() => listener.close()))
    origin ||= listener.origin
    started.push({ host, recorded })
  }
  const { handle } = started[1]?.host ?? assert.fail()
  let placed = 0
  const produce = async (until: number): Promise<void> => {
    while (placed < until) {
      const body = Buffer.from(JSON.stringify({ id: (placed += 1) }))
      const headers = { 'content-type': 'application/json' }
      const request = {
        method: 'POST',
        path: '/orders/place',
        caller: 'web',
        headers,
        readBody: () => body,
        signal: t.signal,
      }
      // A busy machine can make the service shed a request, which then sends no statement.
      let response = await handle(request)
      while (response.status === 503) response = await pause(1).then(() => handle(request))
      assert.ok(response.status < 300, Buffer.from(response.body).toString())
    }
  }
  const load = async (until: number): Promise<string[][]> => {
    await Promise.all(Array.from({ length: PRODUCERS }, () => produce(until)))
    await eventually(() => consumed >= until, 'all events are consumed')
    return started.flatMap(({ recorded }) => recorded.take())
  }
  await load(100)
  const runs: Counts[] = []
  while (runs.length < 3) {
    const trips = await load(placed + ORDERS)
    const [roundTrips, commits] = [trips.length / ORDERS, trips.filter(isCommit).length / ORDERS]
    runs.push({ roundTrips, commits })
    t.diagnostic(JSON.stringify(runs.at(-1)))
    if (roundTrips <= max.roundTrips && commits <= max.commits) return
  }
  assert.fail(`Every run exceeded ${JSON.stringify(max)}: ${JSON.stringify(runs)}`)
}

test('an order with its event takes at most 4.2 round trips and 2.1 commits', async (t) => {
  await assertCounts(t, { roundTrips: 4.2, commits: 2.1 })
})

test('through Kafka, it takes at most 4.5 round trips and 2.2 commits', async (t) => {
  const cluster = await KafkaCluster.start()
  t.after(() => cluster.stop())

  await assertCounts(t, { roundTrips: 4.5, commits: 2.2 }, kafka({ url: cluster.url, replicas: 1 }))
})
