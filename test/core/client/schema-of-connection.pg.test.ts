/** The schema of a client whose URL names none, or another one than its connection or its stored tables. */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { PrismaPg } from '@prisma/adapter-pg'
import { drizzle } from 'drizzle-orm/node-postgres'
import { type Holdfast, job } from 'holdfast'
import { Hono } from 'hono'
import { holdfast as withoutDatabase } from '../../support/holdfast.ts'
import { PrismaClient } from '../../support/own-clients/prisma-client.ts'
import { enqueueOn, LATER, mail, openEnvironments } from './environments-rig.ts'

/** Returns a client whose adapter has the schema `pr42`, unless it gets other options. */
function openPrisma(
  db: Awaited<ReturnType<typeof openEnvironments>>,
  query: string,
  options: { schema?: string } = { schema: 'pr42' },
) {
  const prisma = new PrismaClient({
    adapter: new PrismaPg({ connectionString: db.url + query }, options),
    transactionOptions: { maxWait: 60_000, timeout: 60_000 },
  })
  return db.stack.adopt(prisma, (each) => each.$disconnect())
}

describe('the schema of a connection', { concurrency: 2 }, () => {
  test("Prisma's driver adapter names the schema of a client without a database", async () => {
    await using db = await openEnvironments()
    await db.worker()
    const enqueue = (query: string, input: string) =>
      openPrisma(db, query).$transaction((tx: object) =>
        withoutDatabase.in(tx).jobs.enqueue(mail, input, LATER),
      )

    await assert.rejects(enqueue('', 'early'), { message: /never started in the schema hf_pr42/ })
    await db.worker('?schema=pr42')
    await enqueue('', 'option')
    await enqueue('?schema=pr42', 'url')

    assert.deepEqual(await db.inputs('hf_pr42'), ['option', 'url'])
    assert.deepEqual(await db.inputs('hf'), [])
  })

  test('a connection of one environment is refused by a client or a worker of another', async () => {
    await using db = await openEnvironments()
    await db.worker()
    const prisma = openPrisma(db, '')
    const enqueue = (query: string) =>
      prisma.$transaction((tx: object) => db.client(query).in(tx).jobs.enqueue(mail, query, LATER))
    const jobs = [job({ name: 'mail', db: prisma, run() {} })]
    const refusal = { code: 'HF_CONFIG_INVALID', fix: /\?schema=pr42.*\?schema=public/ }

    await assert.rejects(enqueue(''), refusal)
    await assert.rejects(db.worker('', { jobs }), refusal)
    await enqueue('?schema=public')
    await db.worker('?schema=public', { jobs })
    await db.worker('?schema=pr42', { jobs })
    await assert.rejects(enqueue('?schema=public'), refusal)

    assert.deepEqual(await db.inputs('hf'), ['?schema=public'])
  })

  test("a preview with tables of its own refuses a connection that leads to production's", async () => {
    await using db = await openEnvironments()
    await db.worker()
    const [preview, withPath] = ['?schema=pr42', '?options=-csearch_path=pr42']
    const start = (client: ReturnType<typeof openPrisma>) =>
      db.worker(preview, { jobs: [job({ name: 'mail', db: client, run() {} })] })
    const enqueue = (
      prisma: ReturnType<typeof openPrisma>,
      client: Holdfast = db.client(preview),
    ) => prisma.$transaction((tx: object) => client.in(tx).jobs.enqueue(mail, 'prisma', LATER))
    const refusal = { code: 'HF_CONFIG_INVALID', fix: /options=-csearch_path%3Dpr42/ }
    const ofPrisma = { code: 'HF_CONFIG_INVALID', fix: /\{ schema: 'pr42' \}/ }
    await start(db.pool(preview))
    await db.rows('create table pr42.orders ()')

    await assert.rejects(start(db.pool(preview)), refusal)
    await assert.rejects(enqueueOn(db.pool(preview), db.client(preview), 'pool'), refusal)
    const web = new Hono().post('/', async (context) => {
      const options = { db: db.pool(preview), caller: 'ada' }
      const responding = db.client(preview).respondOnce(context, options, () => ({ status: 204 }))
      await assert.rejects(responding, refusal)
      return context.text('refused')
    })
    const headers = { 'idempotency-key': 'one-key' }
    assert.equal(await (await web.request('/', { method: 'POST', headers })).text(), 'refused')
    // The statements of its models name `public`, whatever the URL says.
    for (const query of [preview, withPath]) {
      await assert.rejects(start(openPrisma(db, query, {})), ofPrisma)
      await assert.rejects(enqueue(openPrisma(db, query, {})), ofPrisma)
      await assert.rejects(enqueue(openPrisma(db, query, {}), withoutDatabase), ofPrisma)
    }

    await start(db.pool(withPath))
    await start(openPrisma(db, preview))
    await enqueueOn(db.pool(withPath), db.client(preview), 'pool')
    await enqueue(openPrisma(db, preview))
    assert.deepEqual(await db.inputs('hf_pr42'), ['pool', 'prisma'])
  })

  test('a preview refuses a connection to `public` if that has the same tables, even without a worker', async () => {
    await using db = await openEnvironments()
    const preview = '?schema=pr42'
    const start = () =>
      db.worker(preview, { jobs: [job({ name: 'mail', db: db.pool(), run() {} })] })
    await db.rows('create schema pr42; create table pr42.orders (); create table public.other ()')
    await start()

    await db.rows('create table public.orders ()')

    await assert.rejects(start(), { fix: /csearch_path/ })
    await assert.rejects(enqueueOn(db.pool(), db.client(preview), ''), { fix: /csearch_path/ })
  })

  test("a pool's hook names the schema, and a tenant's search path does not", async () => {
    await using db = await openEnvironments()
    await db.worker()
    const [plain, hooked, preview] = [db.pool(), db.pool(), db.pool()]
    hooked.on('connect', () => {})
    preview.on('connect', (client) => void client.query('set search_path = pr42'))

    for (const pool of [plain, hooked])
      await drizzle(pool).transaction(async (tx) => {
        await tx.execute('set local search_path = acme')
        await db.connect({ pool }).in(tx).jobs.enqueue(mail, 'tenant', LATER)
      })
    await enqueueOn(preview, db.connect({ pool: preview }), 'preview')

    assert.deepEqual(await db.inputs('hf'), ['tenant', 'tenant'])
    assert.deepEqual(await db.inputs('hf_pr42'), ['preview'])
  })

  test('tables that version 0.4 has recorded for a `?schema=` stay in use, and only by that value', async () => {
    await using db = await openEnvironments()
    await (await db.worker()).drain()
    await db.rows(`update hf.owner set jobs = '{mail,?schema=app}'`)
    await db.rows('create schema app')
    const refusal = { code: 'HF_DB_SHARED', message: /\?schema=app/ }

    await enqueueOn(db.pool(), db.client('?schema=app'), 'client')
    await (await db.worker('?schema=app')).jobs.enqueue(mail, 'worker', LATER)
    await db.client('?schema=pr42').jobs.enqueue(mail, 'preview', LATER)

    await assert.rejects(db.client().jobs.enqueue(mail, 'plain'), refusal)
    await assert.rejects(enqueueOn(db.pool(), withoutDatabase, 'plain'), refusal)
    await assert.rejects(db.worker(), refusal)
    await assert.rejects(db.worker('?options=-csearch_path=app'), /would leave it behind/)
    assert.deepEqual(await db.inputs('hf'), ['client', 'worker'])
  })

  test('a client that has relied on the only schema of version 0.4 is told its URL', async () => {
    await using db = await openEnvironments()
    await (await db.worker('?schema=app')).drain()
    await db.rows('alter table hf_app.owner drop column is_separate')
    await db.worker('?schema=app')

    await assert.rejects(enqueueOn(db.pool(), db.client(), 'plain'), { fix: /\?schema=app/ })
    await assert.rejects(enqueueOn(db.pool(), withoutDatabase, 'plain'), { fix: /\?schema=/ })
    await db.client('?schema=public').jobs.enqueue(mail, 'another environment', LATER)

    assert.deepEqual(await db.inputs('hf_app'), [])
  })
})
