/** Kysely and Drizzle run on the transaction of a handler, on PostgreSQL and on PGlite. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { pgTable, text } from 'drizzle-orm/pg-core'
import { command, contract, serve, service, system } from 'holdfast/services'
import { drizzle } from 'holdfast/drizzle'
import { kysely } from 'holdfast/kysely'
import { sql } from 'kysely'
import { z } from 'zod'
import { assertResponse, createEnvironment, post, SETTINGS } from './support.ts'

// As under `holdfast dev`, a service without a URL gets an embedded database.
process.env['HOLDFAST_DEV_EMBEDDED'] = 'true'

const operations = {
  add: command({
    input: z.object({ id: z.string() }),
    output: z.array(z.string()),
    refuses: { unwanted: z.object({}) },
    http: { route: 'POST /notes' },
  }),
}

const migrations = 'migrations'
const notes = pgTable('notes', { id: text().primaryKey() })

const SERVICES = [
  service(contract('kysely', operations), kysely<{ notes: { id: string } }>({ migrations }), {
    authorize: { add: 'anyone' },
    handlers: {
      async add({ tx, input: { id }, refuse }) {
        // @ts-expect-error -- the builder knows the tables.
        tx.selectFrom('missing')
        const inserted = tx.insertInto('notes').values({ id: 'draft' }).executeTakeFirst()
        // This finds the row only if it does not overtake the insert.
        tx.defer(tx.updateTable('notes').set({ id }).where('id', '=', 'draft'))
        assert.equal((await inserted).numInsertedOrUpdatedRows, 1n)
        tx.defer(sql`insert into notes values (${`${id}2`})`)
        await assert.rejects(
          tx.transaction().execute(async () => {}),
          { code: 'HF_DB_OUTSIDE_TRANSACTION' },
        )
        const rows = await tx.selectFrom('notes').select('id').orderBy('id').execute()
        return id === 'unwanted' ? refuse.unwanted({}) : rows.map((row) => row.id)
      },
    },
  }),
  service(contract('drizzle', operations), drizzle({ migrations, schema: { notes } }), {
    authorize: { add: 'anyone' },
    handlers: {
      async add({ tx, input: { id }, refuse }) {
        // @ts-expect-error -- the builder knows the tables.
        void tx.query.missing
        const inserted = await tx.transaction(async (inner) => inner.insert(notes).values({ id }))
        assert.equal(inserted.rowCount, 1)
        const undone = tx.transaction(async (inner) => {
          await inner.insert(notes).values({ id: 'draft' })
          await inner.insert(notes).values({ id })
        })
        // Drizzle wraps the driver's errors since 0.44.
        await assert.rejects(undone, (error: Error) =>
          [error, error.cause].some((each) => Object(each).code === '23505'),
        )
        tx.defer(tx.insert(notes).values({ id: `${id}2` }))
        const rows = await tx.query.notes.findMany({ orderBy: notes.id })
        return id === 'unwanted' ? refuse.unwanted({}) : rows.map((row) => row.id)
      },
    },
  }),
]

for (const declared of SERVICES) {
  for (const engine of ['PostgreSQL', 'PGlite']) {
    test(`${declared.name} on ${engine}: only a handler that succeeds keeps its writes`, async (t) => {
      const environment = engine === 'PGlite' ? SETTINGS : await createEnvironment()
      const app = await serve(system('app', { services: [declared] }), { environment })
      t.after(() => app.drain())
      const add = (id: string) => post(`${app.origin}/notes`, JSON.stringify({ id }))

      await assertResponse(add('a'), 200, /^\["a","a2"]$/)
      await assertResponse(add('a'), 500)
      await assertResponse(add('unwanted'), 422, /unwanted/)
      await assertResponse(add('b'), 200, /^\["a","a2","b","b2"]$/)
    })
  }
}
