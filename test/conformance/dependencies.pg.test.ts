/**
 * Tests that `serve` creates, provides and closes the dependencies of a service.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { configuration, dependency, event, replace, subscribe, withPrepare } from 'holdfast'
import { command, contract, query, serve, service, sql, system } from 'holdfast/services'
import { z } from 'zod'
import { freshPostgresUrl } from '../support/databases.ts'

const Empty = z.object({})
const shop = contract('shop', {
  sell: command({ input: Empty, http: { route: 'POST /sell' } }),
  fee: query({ input: Empty, output: z.number(), http: { route: 'GET /fee' } }),
  sold: event({ payload: Empty }),
})
const settings = configuration('settings', z.object({ FEE: z.coerce.number() }))
const log = dependency<(line: string) => void>('log', () => assert.fail('not replaced'))
const db = sql({ migrations: new URL('../dev/sim/bank/migrations/', import.meta.url) })
const shopService = service(shop, db, {
  dependencies: [log, settings],
  authorize: { sell: 'anyone', fee: 'anyone' },
  handlers: {
    sell: withPrepare(
      async ({ use }) => use(log)('prepare'),
      ({ use, emit }) => {
        use(log)('command')
        emit.sold({})
      },
    ),
    fee: ({ use }) => use(settings).FEE,
  },
  subscriptions: [
    subscribe(
      shop.sold,
      withPrepare(
        async ({ use, read }) => {
          const { rowCount } = await read((tx) => tx.query('select from meter'))
          use(log)(`read ${rowCount}`)
        },
        ({ use }) => use(log)('subscription'),
      ),
    ),
  ],
})

async function start(variables: Readonly<Record<string, string>>, onLine: (line: string) => void) {
  return serve(system('shop', { services: [shopService] }), {
    environment: { PORT: '0', DATABASE_URL_SHOP: await freshPostgresUrl(), ...variables },
    replacements: [replace(log, () => onLine, { close: (write) => write('closed') })],
  })
}

test('every kind of handler can use a dependency, which is closed on drain', async (t) => {
  const lines: string[] = []
  const consumed = Promise.withResolvers<void>()
  const running = await start({ FEE: '30' }, (line) => {
    lines.push(line)
    if (line === 'subscription') consumed.resolve()
  })
  t.after(() => running.drain())

  assert.equal(await (await fetch(`${running.origin}/fee`)).json(), 30)
  const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body: '{}' }
  assert.equal((await fetch(`${running.origin}/sell`, request)).status, 200)
  await consumed.promise
  await running.drain()

  assert.deepEqual(lines, ['prepare', 'command', 'read 1', 'subscription', 'closed'])
})

test('an invalid configuration fails the start before any dependency is created', async () => {
  const lines: string[] = []

  await assert.rejects(
    start({ FEE: 'free' }, (line) => lines.push(line)),
    { code: 'HF_CONFIG_INVALID', message: /FEE is invalid/ },
  )

  assert.deepEqual(lines, [])
})
