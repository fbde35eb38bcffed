/**
 * Tests `read` in the prepare phase of a query, on each database engine.
 */
import assert from 'node:assert/strict'
import { after, describe, test } from 'node:test'
import { z } from 'zod'
import { isHoldfastError } from '../base/errors/error.ts'
import { type BasePrepareContext, withPrepare } from '../model/handler.ts'
import { contract, query } from '../../calls/model/contract.ts'
import { edge } from '../../calls/model/edge.ts'
import { service } from '../../services/model/service.ts'
import { sql, type SqlExecutor } from '../model/executor.ts'
import { system } from '../../services/model/system.ts'
import { engines } from '../../../test/support/databases.ts'
import { createDatabaseWithTables, createTestServer } from '../../../test/support/test-server.ts'

const shop = contract('shop', { look: query({ input: z.object({}), output: z.string() }) })
const self = edge(shop, { deadline: '1s', ops: { look: { retry: { maxAttempts: 1 } } } })
const db = sql({ migrations: new URL('file:///nowhere/') })

for (const engine of engines) {
  const database = await createDatabaseWithTables(engine, `create table item as select 'a' as name`)
  after(() => database.close())

  const run = async (
    prepare: (context: BasePrepareContext<SqlExecutor>) => Promise<unknown>,
    deadlineMs = 60_000,
  ) => {
    const provider = service(shop, db, {
      uses: [self],
      handlers: { look: withPrepare(prepare, ({ prepared }) => JSON.stringify(prepared)) },
    })
    const server = createTestServer(database, {
      service: provider,
      system: system('s', { services: [provider] }),
    })
    const headers = { 'holdfast-deadline-ms': String(deadlineMs) }
    const response = await server.send({ path: '/shop/look', body: {}, headers })
    await server.drain()
    return { ...response, server }
  }

  describe(`${engine.name}: read`, () => {
    test('returns committed data, also when used concurrently', async () => {
      const { text } = await run(({ read }) =>
        Promise.all(
          [1, 2].map(() => read(async (tx) => (await tx.query('select name from item')).rows)),
        ),
      )

      assert.equal(JSON.parse(text), '[[{"name":"a"}],[{"name":"a"}]]')
    })

    test('cannot write', async () => {
      const { json, server } = await run(({ read }) => read((tx) => tx.query('delete from item')))

      assert.equal(json['code'], 'HF_HANDLER_FAILED')
      assert.equal(await server.queryNumber('select count(*) from item'), 1)
    })

    test('refuses calls inside it, but not after it', async () => {
      const { text, server } = await run(async ({ read, call }) => [
        await read(() =>
          call(self.look, {}).catch((error: unknown) => isHoldfastError(error) && error.code),
        ),
        await read(async () => (await call.outcome(self.look, {})).kind),
        await call(self.look, {}).catch((error: unknown) => isHoldfastError(error) && error.code),
      ])

      assert.equal(JSON.parse(text), '["HF_HANDLER_FAILED","failed","HF_CALL_NOT_SENT"]')
      assert.equal(server.network.sent.length, 1)
    })

    test('releases its connection at the deadline', async () => {
      const { status, server } = await run(
        ({ read }) => read((tx) => tx.query('select 1').then(() => new Promise(() => {}))),
        200,
      )

      assert.equal(status, 504)
      assert.equal(server.inFlight(), 0)
      assert.equal(await server.queryNumber('1'), 1)
    })

    test("reports a failure of the service's database as its own", async () => {
      const raise = `do $$ begin raise exception 'x' using errcode = 'lock_not_available'; end $$`

      const { json } = await run(({ read }) => read((tx) => tx.query(raise)))

      assert.equal(json['code'], 'HF_DB_LOCK_TIMEOUT')
    })
  })
}
