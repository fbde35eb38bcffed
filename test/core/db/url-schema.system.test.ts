/** Prisma's `?schema=` in a database URL (`core/db/postgres/url-schema.ts`). */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { connect } from 'holdfast'
import { connectPostgres } from '../../../src/core/db/postgres/pool.ts'
import { claimSchema } from '../../../src/core/db/schema-owner.ts'
import { runCli } from '../../support/command-line.ts'
import { freshPostgresUrl } from '../../support/databases.ts'
import { greet, startGreeter } from '../../support/greeter/jobs.ts'
import { isFull } from '../../support/level.ts'
import { open } from '../../support/migrating.ts'
import { startPgBouncer } from '../../support/pgbouncer.ts'
import { queryOnce } from '../../support/postgres-cluster.ts'
import { withPrismaJobs } from '../../support/prisma-transaction.ts'
import { waitForRow } from '../../support/shop/shop.ts'

const OTHER_PARAMETERS =
  'connection_limit=1&pool_timeout=0&connect_timeout=5&socket_timeout=5&pgbouncer=true&statement_cache_size=0&sslaccept=strict'

/** Each schema, and `public`, has its own table `greeted`. */
async function createDatabase(...schemas: readonly string[]): Promise<string> {
  const url = await freshPostgresUrl()
  for (const name of new Set(['public', ...schemas]))
    await queryOnce(
      url,
      `create schema if not exists "${name}"; create table "${name}".greeted (name text)`,
    )
  return url
}

/** Enqueues with a client that has no database of its own. */
const enqueue = (url: string, name: string, schema?: string) =>
  withPrismaJobs(url, (jobs) => jobs.enqueue(greet, name), schema)

/** Enqueues with a client that has the URL, through an adapter with the default search path. */
async function enqueueWithUrl(url: string, name: string): Promise<void> {
  const client = connect({ environment: { DATABASE_URL: url } })
  const schema = new URL(url).searchParams.get('schema') ?? undefined
  await withPrismaJobs(url, (jobs) => jobs.enqueue(greet, name), undefined, client, schema)
  await client.close()
}

const waitForNames = (url: string, schema: string, names: string) =>
  waitForRow(
    url,
    `select from "${schema}".greeted having string_agg(name, ' ' order by name) = '${names}'`,
  )

describe('producers and the worker agree, and `tx` finds the tables', { concurrency: 4 }, () => {
  for (const schema of ['app', 'public', 'My app-1']) {
    for (const isPooled of [false, true]) {
      for (const wasIgnored of [false, true]) {
        // A push checks each schema with and without a pooler, and each pair of the two flags.
        if (!isFull && (schema === 'app') !== (isPooled === wasIgnored)) continue
        test(JSON.stringify({ schema, isPooled, wasIgnored }), async () => {
          const direct = await createDatabase(schema)
          await using pooler = isPooled ? await startPgBouncer([direct], 'transaction') : undefined
          const plain = pooler?.through(direct) ?? direct
          const url = `${plain}?schema=${encodeURIComponent(schema)}&${OTHER_PARAMETERS}`
          // Version 0.2 connected as if the URL had no schema, and version 0.3 has then recorded it.
          const earlier = wasIgnored ? plain : url
          await (await startGreeter(earlier)).drain()
          if (wasIgnored)
            await queryOnce(direct, `update hf.owner set jobs = '{greet,?schema=${schema}}'`)
          await enqueueWithUrl(url, 'adapter')
          await enqueue(url, 'engine', schema)

          await using _ = await startGreeter(url)

          await waitForNames(direct, schema, 'adapter engine')
          if (schema !== 'public' && wasIgnored) await assert.rejects(startGreeter(plain), /schema/)
          assert.deepEqual(await queryOnce(plain, 'show search_path'), [
            { search_path: '"$user", public' },
          ])
        })
      }
    }
  }
})

test('two schemas of one database have separate work, also for the commands', async () => {
  const url = await createDatabase('a', 'b')
  await using _ = await startGreeter(`${url}?schema=a`)
  await assert.rejects(enqueue(url, 'early', 'b'), /never started/)
  await using b = await startGreeter(`${url}?schema=b`)
  await assert.rejects(enqueue(url, 'unnamed'), /never started/)

  await enqueue(url, 'ada', 'a')
  await enqueue(url, 'bob', 'b')
  const { id } = await b.jobs.enqueue(greet, 'later', { delay: '1h' })

  await waitForNames(url, 'a', 'ada')
  await waitForNames(url, 'b', 'bob')
  for (const schema of ['a', 'b']) {
    const environment = { DATABASE_URL: `${url}?schema=${schema}` }
    const { code, out } = await runCli(
      ['jobs', 'list', '--status', 'scheduled'],
      environment,
      'test/support/greeter',
    )
    assert.deepEqual([code, out.includes(id)], [0, schema === 'b'])
  }
})

test("a schema is refused beside tables of version 0.2, and the error's fix separates them", async () => {
  const url = await createDatabase('test')
  await (await startGreeter(url)).drain()
  await queryOnce(url, `update hf.owner set jobs = '{greet}'`)
  await enqueue(url, 'real', 'public')

  await assert.rejects(startGreeter(`${url}?schema=test`), {
    code: 'HF_CONFIG_INVALID',
    fix: /update hf.owner.*create schema hf_test/,
  })
  await queryOnce(url, 'create schema hf_test')
  await using _ = await startGreeter(`${url}?schema=test`)
  await enqueue(url, 'fake', 'test')
  await enqueue(url, 'also real', 'public')
  await enqueueWithUrl(`${url}?schema=test`, 'adapter')

  await waitForNames(url, 'test', 'adapter fake')
})

test("a service with its own schema keeps it, and finds the URL's schema next", async () => {
  const url = `${await createDatabase('App', 'orders')}?schema=App`
  await using database = open(connectPostgres({ url, schemaName: 'orders' }))

  const { rows } = await database.query(
    `select current_schemas(false)::text as path, 'hf.job' as job`,
  )

  assert.deepEqual(rows, [{ path: '{orders,App,public}', job: 'hf_orders.job' }])
})

test("a service's own schema serves only the `?schema=` with which it has started", async () => {
  const url = await createDatabase('pr42')
  const claim = async (query: string, schemaName: string): Promise<void> => {
    await using database = open(connectPostgres({ url: url + query, schemaName }))
    await claimSchema(database, schemaName)
  }

  await claim('', 'orders')
  await claim('?schema=public', 'orders')
  await claim('?schema=pr42', 'ledger')

  await assert.rejects(claim('?schema=pr42', 'orders'), { code: 'HF_DB_SHARED' })
  await assert.rejects(claim('', 'ledger'), { code: 'HF_DB_SHARED' })
})

test("`holdfast migrate` names the schema of Holdfast's tables, which can be a hash", async () => {
  const environment = { DATABASE_URL: `${await createDatabase()}?schema=pr-42` }
  const migrate = async (...flags: string[]) =>
    (await runCli(['migrate', ...flags], environment, 'test/support/greeter')).out

  const text = await migrate()
  const [{ schema }] = JSON.parse(await migrate('--dry-run', '--json')).services

  assert.ok(text.includes(`schema ${schema}`), text)
  assert.deepEqual(await queryOnce(environment.DATABASE_URL, `select from ${schema}.job`), [])
})
