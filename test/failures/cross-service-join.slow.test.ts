/**
 * S4: a join across two services at run time.
 *
 * A page that needs data from two services should work while one of them is down. Clients list
 * their books while the catalog hangs, through a page that calls it and through one that uses a
 * read model. The last test checks that the read model converges under faults.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { simulate } from 'holdfast-dev/sim'
import { byLevel } from '../support/level.ts'
import { assertProtected } from '../support/seeds.ts'
import { bookshop, catalog, disk, orders } from './support/bookshop.ts'

const CLIENTS = 20
const BOOKS = 4

/**
 * Returns the distinct results while the catalog hangs: the page's titles, or the kind of failure.
 */
async function loadWhileCatalogHangs(
  page: 'joined' | 'fromReadModel',
): Promise<ReadonlySet<string>> {
  const seen = new Set<string>()
  disk.hangs = false
  const { violations } = await simulate(bookshop, {
    seeds: 1,
    faults: [],
    allow: { noResult: ['orders.joined'] },
    workload: async (world) => {
      const show = world.client(orders)[page]
      for (let n = 0; n < BOOKS; n += 1) {
        await world.client(catalog).rename({ isbn: `i${n}`, title: `title ${n}` })
        await world.client(orders).buy({ id: `o${n}`, customer: 'c', isbn: `i${n}` })
      }
      await world.sleep('1s')
      disk.hangs = true
      await world.concurrently(CLIENTS, async () => {
        const outcome = await show.outcome({ customer: 'c' })
        seen.add(outcome.kind === 'ok' ? outcome.value.titles.join() : outcome.kind)
      })
      disk.hangs = false
    },
  })
  assert.deepEqual(violations, [])
  return seen
}

test('a page that joins over the network always fails while the other service is down', async () => {
  const seen = await loadWhileCatalogHangs('joined')

  assert.deepEqual(
    [...seen].filter((each) => each !== 'failed' && each !== 'unknown'),
    [],
  )
  assert.ok(seen.size > 0)
})

test('a page that uses a read model always works while the other service is down', async () => {
  const seen = await loadWhileCatalogHangs('fromReadModel')

  assert.deepEqual([...seen], ['title 0,title 1,title 2,title 3'])
})

test('the read model converges to the catalog under faults', async () => {
  const result = await simulate(bookshop, {
    seeds: byLevel({ push: 3, full: 10 }),
    workload: async (world) => {
      const { rename } = world.client(catalog)
      await world.concurrently(20, async (n) =>
        rename.outcome({ isbn: `i${n % BOOKS}`, title: `title ${n}` }),
      )
    },
    finally: {
      'both have the same titles': async ({ sql }) => {
        const text = 'select isbn, title from book order by isbn'
        assert.deepEqual(await sql('orders', text), await sql('catalog', text))
      },
    },
  })

  assertProtected(result, ['crash'])
})
