/**
 * Tests queries that are declared with `withCalls`.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { z } from 'zod'
import { command, contract, query, service, sql, system, withCalls } from '../../model/index.ts'
import { engines } from '../../../../../test/support/databases.ts'
import {
  createDatabaseWithTables,
  createTestServer,
} from '../../../../../test/support/test-server.ts'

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
}

test('a command cannot use withCalls', () => {
  const till = contract('till', { open: command({ input: z.object({}) }) })

  assert.throws(
    () => service(till, db, { handlers: { open: withCalls(async () => undefined) } }),
    /'open' is a command, so use withPrepare/,
  )
})
