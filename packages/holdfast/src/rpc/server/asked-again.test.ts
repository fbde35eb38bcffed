/**
 * Goal: work that runs again after a crash asks its neighbours for nothing twice. Method: a service whose
 * transaction fails the first time, after its `ask` has charged a card, and the keys on the wire.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { z } from 'zod'
import {
  after as afterAsking,
  type AskContext,
  command,
  contract,
  edge,
  event,
  service,
  sql,
  system,
  when,
} from '../../model/index.ts'
import type { WireHandler } from '../../world/index.ts'
import { pglite } from '../../../../../test/support/databases.ts'
import { json } from '../../../../../test/support/scripted.ts'
import {
  type Sending,
  served,
  type Served,
  withTables,
} from '../../../../../test/support/served.ts'

const input = z.object({ cents: z.number() })
const cards = contract('cards', { charge: command({ input, key: 'from-caller' }) })
const shop = contract('shop', { sold: event({ payload: input }) })
const till = contract('till', {
  sell: command({ input, key: 'from-caller', http: { route: 'POST /sales' } }),
})
const pay = edge(cards, { deadline: '1s', ops: { charge: { retry: 1 } } })
const nowhere = sql({ migrations: new URL('file:///nowhere/') })

const database = await withTables(pglite, 'create table sale (cents int)')
after(() => database.close())

/** A till that charges each sale in two equal parts, and then fails once. */
async function failingOnce(answers: WireHandler = json(200, null)): Promise<Served> {
  let runs = 0
  const ask = async ({ call, input: { cents } }: AskContext<{ cents: number }>): Promise<void> => {
    await Promise.all([1, 2].map(() => call(pay.charge, { cents: cents / 2 })))
  }
  const run = (): void => {
    runs += 1
    if (runs === 1) throw new Error('the process was killed here')
  }
  const provider = service(till, nowhere, {
    uses: [pay],
    handle: { sell: afterAsking(ask, run) },
    when: [when(shop.sold, afterAsking(ask, run))],
  })
  const services = [
    provider,
    service(cards, nowhere, { handle: { charge: () => undefined } }),
    service(shop, nowhere, { handle: {} }),
  ]
  const running = served(database, { service: provider, system: system('shop', { services }) })
  await running.network.listen({ host: 'cards', port: 1 }, answers)
  return running
}

const sale = (key: string): Sending => {
  return { path: '/till/sell', body: { cents: 500 }, headers: { 'idempotency-key': key } }
}

const sold = (id: string): Sending => {
  const envelope = { specversion: '1.0', id, source: '/shop', type: 'shop.sold' }
  return {
    path: '/holdfast/events',
    body: { ...envelope, holdfastedge: 'shop>till', data: { cents: 500 } },
    headers: { 'content-type': 'application/cloudevents+json' },
  }
}

for (const [what, sending] of [
  ['a command', sale],
  ['an event', sold],
] as const)
  test(`${what} that is handled again after a crash charges no card again`, async () => {
    const running = await failingOnce()

    const crashed = await running.send(sending('one'))
    const again = await running.send(sending('one'))
    const other = await running.send(sending('other'))

    assert.deepEqual(
      [crashed, again, other].map(({ status }) => status < 300),
      [false, true, true],
      `${crashed.text} ${again.text}`,
    )
    const keys = running.network.sent.map(({ headers }) => headers['idempotency-key'])
    assert.equal(keys.length, 6)
    assert.deepEqual(keys.slice(2, 4), keys.slice(0, 2), 'the same charges')
    assert.equal(new Set(keys).size, 4, 'two charges for each sale')
  })

test('what a neighbour says of one of its instances is not said of the service that asked it', async () => {
  const code = 'HF_DEADLINE_EXHAUSTED'
  const crowded = {
    status: 504,
    headers: { 'content-type': 'application/problem+json', 'holdfast-retry': 'elsewhere' },
    body: Buffer.from(JSON.stringify({ title: 'late', status: 504, code, effect: 'none' })),
  }
  const running = await failingOnce(() => Promise.resolve(crowded))

  const answer = await running.send(sale('late'))

  assert.ok(answer.status >= 500, answer.text)
  assert.equal(answer.headers['holdfast-retry'], 'later')
})

test('P3: where a neighbour is, and what it said, is for neighbours and for the log', async () => {
  const detail = 'connect ECONNREFUSED 10.0.3.7:4002'
  const down: WireHandler = () => {
    const body = Buffer.from(JSON.stringify({ detail, code: 'HF_CALL_FAILED', effect: 'unknown' }))
    const headers = { 'content-type': 'application/problem+json' }
    return Promise.resolve({ status: 502, headers, body })
  }
  const running = await failingOnce(down)

  const neighbour = await running.send(sale('near'))
  const stranger = await running.sendAsStranger({ ...sale('far'), path: '/sales' })

  assert.match(neighbour.text, /cards\.charge.*10\.0\.3\.7/)
  assert.equal(stranger.status, neighbour.status)
  assert.doesNotMatch(stranger.text, /cards|10\.0\.3\.7/)
  assert.match(stranger.text, /the log of the service has the details at trace/)
  assert.equal(running.facts.filter(({ fact }) => fact === 'failed').length, 1)
})
