/**
 * Tests the runs that follow the seeds of `holdfast sim`, which each aim one fault at a neglected place.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { projectWithPackages } from '../../support/sim-project.ts'

test('a crash is directed at the first start, which random faults never reach', async (t) => {
  const files = await projectWithPackages(t, {
    'schema.sql': 'create table users (id serial primary key)',
    'app.js': `import pg from 'pg'
const pool = new pg.Pool()
if ((await pool.query('select from users')).rowCount === 0) {
  await pool.query('insert into users default values')
  await pool.query('create table settings ()')
}
await pool.query('select from settings')
export const fetch = () => new Response()`,
    'app.sim.js': `export const scenario = {
  programs: { app: { entry: new URL('app.js', import.meta.url), schema: new URL('schema.sql', import.meta.url) } },
  faults: ['crash'],
  workload: (w) => w.concurrently(1, () => w.request('app', { path: '/' })),
}`,
  })

  const { code, output } = await files.sim('--seeds', '10')

  assert.equal(code, 1, output)
  assert.match(output, /FAIL {2}“every service starts again after a crash in its first start”/)
  assert.match(output, /app crashed at a commit of its first start/)
})
