/** Environments that share a database, such as production and its previews (`core/db/schema-choice.ts`). */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { drizzle } from 'drizzle-orm/node-postgres'
import { Hono } from 'hono'
import { runCli } from '../../support/command-line.ts'
import { holdfast as withoutDatabase } from '../../support/holdfast.ts'
import { enqueueOn, invoice, LATER, mail, openEnvironments } from './environments-rig.ts'

describe('environments in one database', { concurrency: 2 }, () => {
  for (const preview of ['?schema=pr42', '?options=-csearch_path=pr42'])
    test(`work stays in the environment that added it, whatever has started: ${preview}`, async () => {
      await using db = await openEnvironments()
      await db.worker()

      await enqueueOn(db.pool(preview), db.client(preview), 'before its worker')
      const worker = await db.worker(preview, { jobs: [mail, invoice] })
      await enqueueOn(db.pool(preview), worker, 'through its worker')
      await db.client().jobs.enqueue(invoice, 'only the preview lists it', LATER)
      await enqueueOn(db.pool(), withoutDatabase, 'without a database', invoice)

      assert.deepEqual(await db.inputs('hf_pr42'), ['before its worker', 'through its worker'])
      assert.deepEqual(await db.inputs('hf'), ['only the preview lists it', 'without a database'])
      // A client of version 0.4 refuses a job that the owners of two schemas list.
      assert.deepEqual(await db.rows(`select from hf_pr42.owner where 'mail' = any(jobs)`), [])
    })

  test('production starts after its previews, and never notices one that is being dropped', async (t) => {
    await using db = await openEnvironments()
    await (await db.worker('?schema=pr42')).drain()
    const preview = db.client('?options=-csearch_path=pr43')
    await preview.jobs.enqueue(mail, 'preview', LATER)
    const dropping = await db.session()
    await dropping.query('begin; drop schema pr42, hf_pr42, pr43, hf_pr43 cascade')

    await db.client().jobs.enqueue(mail, 'first', LATER)
    await db.worker('?schema=public')
    const [production, client] = [db.client(), await db.session()]
    await client.query('begin')
    await production.in(client).jobs.enqueue(mail, 'second', LATER)
    const { mock } = t.mock.method(client, 'query')
    await production.in(client).jobs.enqueue(mail, 'third', LATER)
    assert.equal(mock.callCount(), 1)
    await client.query('commit')
    await dropping.query('commit')

    await assert.rejects(preview.jobs.enqueue(mail, 'remembered'))
    await assert.rejects(preview.jobs.enqueue(mail, 'looked up again'), /never started/)
    assert.deepEqual(await db.inputs('hf'), ['first', 'second', 'third'])
  })

  test('a schema whose name needs quotes is separate before it exists', async () => {
    await using db = await openEnvironments()
    await db.worker()

    await enqueueOn(db.pool(), db.client('?schema=PR-42'), 'preview')
    const worker = await db.worker('?schema=PR-42')

    assert.equal((await worker.jobs.list(mail)).items.length, 1)
    assert.deepEqual(await db.inputs('hf'), [])
  })

  test('a URL with a misspelled `schema` or `options` is refused', async () => {
    await using db = await openEnvironments()
    await db.worker('?sslmode=disable&application_name=schema')
    const refusal = { code: 'HF_CONFIG_INVALID', message: /misspells `(?:schema|options)`/ }

    for (const query of ['?shema=a', '?Schema=a', '?option=-cx.y=z', '?a=b?schema=a']) {
      await assert.rejects(db.worker(query), refusal, query)
      await assert.rejects(enqueueOn(db.pool(), db.client(query), query), refusal, query)
    }
  })

  test('each environment has its own stored responses, keys and commands', async () => {
    await using db = await openEnvironments()
    const pool = db.pool()

    for (const query of ['', '?schema=pr42']) {
      const holdfast = db.client(query)
      const app = new Hono().post('/', (context) =>
        holdfast.respondOnce(context, { db: pool, caller: 'ada' }, () => ({
          status: 201,
          body: { query },
        })),
      )
      const headers = { 'idempotency-key': 'one-key' }
      assert.deepEqual(await (await app.request('/', { method: 'POST', headers })).json(), {
        query,
      })
      const once = await drizzle(pool).transaction((tx) =>
        holdfast.in(tx).runOnce('key', async () => query),
      )
      assert.equal(once.value, query)
    }

    await db.client().jobs.enqueue(mail, 'production', LATER)
    const { id } = await db.client('?schema=pr42').jobs.enqueue(mail, 'preview', LATER)
    const cancel = ['jobs', 'cancel', 'mail', '--all', '--reason=test', '--yes']
    await runCli(cancel, db.variables('?schema=pr42'), 'test/core/client')
    assert.notEqual(
      (await runCli(cancel, db.variables('?schema=pr43'), 'test/core/client')).code,
      0,
    )

    assert.equal((await db.client('?schema=pr42').jobs.get(mail, id))?.status, 'canceled')
    assert.deepEqual(await db.rows('select status from hf.job'), [['scheduled']])
  })
})
