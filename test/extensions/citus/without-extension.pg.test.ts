/** Tests a distributed service on a PostgreSQL server without Citus. `test/citus` has the tests with it. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { contract, service, type Service, sql, system } from 'holdfast/services'
import { sharded } from 'holdfast/sharding'
import { distributed } from 'holdfast/citus'
import { account } from '../../../examples/bank/account.ts'
import { diagnose } from '../../../src/cli/doctor/doctor.ts'
import { start, writeMigrations } from '../../support/citus-services.ts'
import { freshPostgresUrl } from '../../support/databases.ts'
import { eventually } from '../../support/eventually.ts'
import { queryOnce } from '../../support/postgres-cluster.ts'
import { createBank } from './payments.ts'

const empty = contract('bank', {})

test('the service runs with ordinary tables, and doctor says so', async () => {
  const url = await freshPostgresUrl()
  await using app = await start(createBank(), url)
  const tenant = "o'brien\\😀"

  for (const id of ['p1', 'p1', 'p2'])
    assert.equal((await app.post('/pay', { id }, tenant)).error, undefined)

  await eventually(async () => {
    return (await app.post('/count', {}, tenant)).body === 2
  }, 'both have had their effects')
  assert.equal((await app.post('/count', {}, 'other')).body, 0)
  const results = await diagnose(system('shop', { services: [createBank()] }), {
    DATABASE_URL: url,
  })
  const { status, detail = '' } = results.find(({ check }) => check === 'citus') ?? {}
  assert.equal(status, 'fail')
  assert.match(detail, /has no Citus/)
})

test("a migration's error names its line, although the statements are sent one by one", async () => {
  const migrations = writeMigrations(
    "create table a (id text default '😀');\nselect create_reference_table(\n'a');\ncreate table b (\nid nothing)",
  )
  const broken = service(empty, distributed(sql({ migrations })), { handlers: {} })

  await assert.rejects(start(broken, await freshPostgresUrl()), {
    message: /0001_tables\.sql, line 5: type "nothing" does not exist/,
  })
})

test('a start refuses what cannot hold on Citus, before it creates a table', async () => {
  const url = await freshPostgresUrl()
  const refuses = (declared: Service, reason: RegExp, environment = {}) =>
    assert.rejects(start(declared, url, { environment }), {
      code: 'HF_CONFIG_INVALID',
      message: new RegExp(`distributed with Citus.*${reason.source}`),
    })
  const declare = (options: Parameters<typeof sql>[0]) =>
    service(empty, distributed(sql(options)), { handlers: {} })
  const shards = sharded(distributed(sql()), { tables: { payment: 'tenant' } })

  await refuses(declare({ durability: 'quorum' }), /quorum/)
  await refuses(declare({ isolation: 'serializable' }), /serializable/)
  await refuses(declare({}), /read replicas/, { DATABASE_REPLICA_URL_BANK: url })
  await refuses(service(empty, shards, { handlers: {}, shardBy: {} }), /sharded/)
  await refuses({ ...declare({}), streams: [account] }, /streams/)
  assert.deepEqual(await queryOnce(url, "select from pg_tables where schemaname ~ '^hf'"), [])
})
