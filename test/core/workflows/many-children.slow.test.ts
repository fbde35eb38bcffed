/**
 * Counts the commits of a parent whose children end one by one.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { workflow } from 'holdfast'
import { byId, database, shop, startShop } from './kit.ts'

const CHILDREN = 20

test('each parallel child costs its parent two commits, however many others are open', async () => {
  const child = workflow(shop, database, {
    ...byId,
    name: 'child',
    run: (w, { id }) => w.sleep('work', `${Number(id) + 1}s`),
  })
  const parent = workflow(shop, database, {
    ...byId,
    name: 'parent',
    run: (w) =>
      Promise.all(
        Array.from({ length: CHILDREN }, (_, n) => w.child(`child:${n}`, child, { id: `${n}` })),
      ),
  })
  await using app = await startShop({ workflows: [parent, child] })
  await app.handle((workflows) => workflows.start(parent, { id: 'all' }))
  await app.advance('30s')

  assert.deepEqual(await app.sql('shop')`select status, commits from hf.job where run_id = 'all'`, [
    { status: 'completed', commits: 2 * CHILDREN },
  ])
})
