/**
 * Tests queries that are declared with `withCalls`.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { z } from 'zod'
import { command, contract, query } from '../../calls/model/contract.ts'
import { edge } from '../../calls/model/edge.ts'
import { service } from '../model/service.ts'
import { sql } from '../../core/model/executor.ts'
import { system } from '../model/system.ts'
import { withCalls } from '../model/operation-handler.ts'
import { engines } from '../../../test/support/databases.ts'
import { createDatabaseWithTables, createTestServer } from '../../../test/support/test-server.ts'

const db = sql({ migrations: new URL('file:///nowhere/') })
const shop = contract('shop', {
  look: query({
    input: z.object({ text: z.string() }),
    output: z.object({ kind: z.literal('item'), name: z.string() }),
    refuses: { missing: z.object({}) },
  }),
})
const provider = service(shop, db, {
  handlers: {
    look: withCalls(async ({ input, read, refuse }) => {
      const [row] = (await read((tx) => tx.query<{ name: string }>(input.text))).rows
      return row === undefined ? refuse.missing({}) : { kind: 'item', name: row.name }
    }),
  },
})

for (const engine of engines) {
  const database = await createDatabaseWithTables(engine, `create table item as select 'a' as name`)
  after(() => database.close())

  test(`${engine.name}: withCalls returns a validated output or a business error, and cannot write`, async () => {
    const server = createTestServer(database, {
      service: provider,
      system: system('s', { services: [provider] }),
    })
    const look = (text: string) => server.send({ path: '/shop/look', body: { text } })

    assert.deepEqual((await look('select name from item')).json, { kind: 'item', name: 'a' })
    assert.match((await look('select 1 where false')).text, /"missing"/)
    assert.equal((await look('select 1 as name')).json['code'], 'HF_HANDLER_FAILED')
    assert.equal((await look('delete from item')).json['code'], 'HF_HANDLER_FAILED')
    await server.drain()
  })

  test(`${engine.name}: a query cannot call a command with a key that would differ on each retry`, async () => {
    const bank = contract('bank', {
      charge: command({ input: z.object({}), idempotencyKey: 'from-caller' }),
    })
    const toBank = edge(bank, { deadline: '100ms', only: 'all' })
    const errors: string[] = []
    const caller = service(shop, db, {
      uses: [toBank],
      handlers: {
        look: withCalls(async ({ call, refuse }) => {
          for (const options of [{}, { idempotencyKey: 'stable' }])
            await call
              .outcome(toBank.charge, {}, options)
              .catch((error) => errors.push(String(error)))
          return refuse.missing({})
        }),
      },
    })
    const callee = service(bank, db, { handlers: { charge: () => {} } })
    const server = createTestServer(database, {
      service: caller,
      system: system('s', { services: [caller, callee] }),
    })

    await server.send({ path: '/shop/look', body: { text: '' } })

    assert.equal(errors.length, 1)
    assert.match(errors.join(), /bank\.charge.*each retry of this query would repeat the command/)
    await server.drain()
  })
}

test('a command cannot use withCalls', () => {
  const till = contract('till', { open: command({ input: z.object({}) }) })

  assert.throws(
    () => service(till, db, { handlers: { open: withCalls(async () => undefined) } }),
    /'open' is a command, so use withPrepare/,
  )
})
