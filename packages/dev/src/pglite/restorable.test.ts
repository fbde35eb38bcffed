/**
 * Tests the restorable database. Both restore methods must pass the same tests.
 */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { restorable, type Restorable } from 'holdfast-dev/pglite-snapshot'
import { openTemplate } from '../../../../test/support/pglite-template.ts'

const migrations = [
  'create table orders (id serial primary key, cents int check (cents > 0))',
  'insert into orders (cents) values (500)',
]

for (const by of ['memory', 'dump'] as const) {
  suite(`a PGlite that is restored by ${by}`, () => {
    let shop: Restorable

    before(async () => {
      // One run of `initdb` is enough to cover it.
      const pglite = by === 'dump' ? { loadDataDir: await openTemplate() } : {}
      shop = await restorable({ migrations, by, pglite })
    })

    after(() => shop.close())

    test('the requested restore method is used', () => {
      assert.equal(shop.by, by)
    })

    test('R1: rows, tables and sequences return to their state after the migrations', async () => {
      await shop.database.exec('insert into orders (cents) values (1); create table more (a int)')

      const database = await shop.restore()

      assert.deepEqual(await database.query('select id, cents from orders').then(rowsOf), [
        { id: 1, cents: 500 },
      ])
      const added = database.query('insert into orders (cents) values (2) returning id')
      assert.deepEqual(await added.then(rowsOf), [{ id: 2 }])
      await assert.rejects(database.query('select * from more'), { code: '42P01' })
    })

    if (by === 'memory')
      test('restore fails while a transaction is open', async () => {
        await shop.database.exec('begin')

        await assert.rejects(shop.restore(), /a transaction is open/)

        await shop.database.exec('rollback')
        await shop.restore()
      })
  })
}

const rowsOf = ({ rows }: { readonly rows: unknown[] }): unknown[] => rows
