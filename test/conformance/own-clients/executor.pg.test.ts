/** Runs Holdfast's statements in the transactions of every supported SQL library. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Client } from 'pg'
import type { DataSource } from 'typeorm'
import { toExecutor } from '../../../src/core/db/sql-clients/executor.ts'
import { freshPostgresUrl } from '../../support/databases.ts'
import { CLIENTS } from '../../support/own-clients/clients.ts'
import { testExecutor } from '../../support/own-clients/executor-suite.ts'
import { ORDERS } from '../../support/own-clients/own-client.ts'
import { queryOnce } from '../../support/postgres-cluster.ts'

const OUTSIDE = { code: 'HF_DB_OUTSIDE_TRANSACTION' }

const url = await freshPostgresUrl()
await queryOnce(url, ORDERS)

for (const client of CLIENTS) await testExecutor(client, url)

for (const version of ['current', 'older'])
  test(`ended-transaction-never-autocommits: a client of the ${version} pg is accepted only between BEGIN and COMMIT`, async (t) => {
    const client = new Client(url)
    if (version === 'older') Object.assign(client, { getTransactionStatus: undefined })
    await client.connect()
    t.after(() => client.end())
    const read = () => toExecutor(client).query('select 1 as one')

    await assert.rejects(read(), OUTSIDE)
    void client.query('begin')
    assert.deepEqual((await read()).rows, [{ one: 1 }])
    await client.query('commit')
    await assert.rejects(read(), OUTSIDE)
  })

test("ended-transaction-never-autocommits: TypeORM's QueryRunner and its manager are accepted only in a transaction", async (t) => {
  const own = await CLIENTS.find(({ name }) => name === 'TypeORM')?.open(url)
  t.after(() => own?.close())
  const dataSource = own?.db as DataSource
  const runner = dataSource.createQueryRunner()

  assert.throws(() => toExecutor(dataSource.manager), OUTSIDE)
  await assert.rejects(toExecutor(runner).query('select 1'), OUTSIDE)
  await runner.startTransaction()
  await runner.startTransaction()
  for (const tx of [runner, runner.manager])
    assert.equal((await toExecutor(tx).query('select 1')).rowCount, 1)
  await runner.release()
  await assert.rejects(toExecutor(runner).query('select 1'), OUTSIDE)
})

test('an unknown value is rejected with the list of libraries', async () => {
  const unknown = { code: 'HF_CONFIG_INVALID', fix: /Prisma.*Sequelize/ }

  for (const value of [undefined, null, 'tx', {}, [Promise.resolve()]])
    assert.throws(() => toExecutor(value), unknown)
})
