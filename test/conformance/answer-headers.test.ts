/**
 * Goal: what a service tells beside its answers is the same over HTTP and over a session, and nothing where
 * nothing was declared. Method: one service on a real port, asked by one caller until his quota is used up.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import type { Service } from '../../packages/holdfast/src/model/index.ts'
import type { WireResponse } from '../../packages/holdfast/src/world/index.ts'
import { httpNetwork } from '../../packages/holdfast/src/adapters/http/network.ts'
import { pglite } from '../support/databases.ts'
import { paymentsService, paymentsSystem, paymentsTables } from '../support/payments.ts'
import { charge } from '../support/payments-shop.ts'
import { HOST } from '../support/raw-socket.ts'
import { createTestServer, createDatabaseWithTables } from '../support/served.ts'
import { muxRequest } from '../support/session-pair.ts'

const http = httpNetwork()
const database = await createDatabaseWithTables(pglite, paymentsTables)
after(async () => {
  await http.close()
  await database.close()
})

/** The answers to so many charges of one caller, each with its own order. */
async function asked(
  declared: Partial<Service>,
  transport: 'http' | 'mux',
  times: number,
): Promise<WireResponse[]> {
  const service = { ...paymentsService(), ...declared }
  const { handle } = createTestServer(database, { service, system: paymentsSystem(service) })
  const place = await http.listen({ host: HOST, port: 0 }, handle)
  const answers: WireResponse[] = []
  for (let count = 0; count < times; count += 1) {
    const body = new TextEncoder().encode(
      JSON.stringify({ ...charge, orderId: `${transport}${count}` }),
    )
    const headers = { 'content-type': 'application/json', 'holdfast-caller': 'shop' }
    // oxlint-disable-next-line no-await-in-loop -- one after the other.
    answers.push(await http.send(place.origin, muxRequest({ transport, headers, body })))
  }
  await place.close()
  return answers
}

/** One more in a hundred seconds, so that no time of this test is worth one. */
const quota = { perSecond: 0.01, burst: 2, scope: 'instance' } as const

for (const transport of ['http', 'mux'] as const) {
  test(`${transport}: a caller hears what is left of his quota, also when he is refused`, async () => {
    const answers = await asked({ quota }, transport, 3)

    assert.deepEqual(
      answers.map(({ status, headers }) => [status, headers['ratelimit']]),
      [
        [201, '"caller";a=1'],
        [201, '"caller";a=0'],
        [429, '"caller";a=0'],
      ],
    )
    for (const { headers } of answers)
      assert.equal(headers['ratelimit-policy'], '"caller";q=2;w=200')
  })

  test(`${transport}: where it is declared, an answer says how long it waited and how long it took`, async () => {
    const [answer] = await asked({ serverTiming: true }, transport, 1)

    const said = answer?.headers['server-timing'] ?? ''
    const [, queueMs, handlerMs] =
      /^queue;dur=(\d+\.\d), handler;dur=(\d+\.\d)$/.exec(said) ?? assert.fail(said)
    assert.ok(Number(queueMs) >= 0 && Number(handlerMs) > 0, said)
  })

  test(`${transport}: T1: who declares neither tells neither`, async () => {
    const [answer] = await asked({}, transport, 1)

    const said = Object.keys(answer?.headers ?? {}).filter((name) => /ratelimit|timing/.test(name))
    assert.equal(answer?.status, 201)
    assert.deepEqual(said, [])
  })
}
