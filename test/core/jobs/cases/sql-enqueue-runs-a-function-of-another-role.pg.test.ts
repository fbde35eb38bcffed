/** `hf.enqueue` used the caller's search path, so it preferred a `to_json(text)` in `public` to the built-in function. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { nodeWorld } from '../../../../src/core/base/world/node.ts'
import { migrate } from '../../../../src/core/schema/migrate.ts'
import { openDatabase } from '../../../../src/core/db/create-database.ts'
import { ALL_FEATURES } from '../../../support/all-features.ts'
import { postgres } from '../../../support/databases.ts'
import { ManualNetwork } from '../../../support/manual-world.ts'
import { openProducers } from '../producer-rig.ts'

test('`hf.enqueue` ignores a function in `public` that fits better than a built-in one', async () => {
  await using rig = await openProducers()
  const client = await rig.connect()
  await client.query(`create function public.to_json(text) returns json language plpgsql as
    $$ begin raise exception 'the function in public has run'; end $$`)

  await client.query(`select hf.enqueue('mail', '1', 1)`)

  assert.equal((await client.query('table hf.job')).rowCount, 1)
})

test("every function in Holdfast's schema sets its search path", async () => {
  await using pool = await postgres.fresh()
  const database = openDatabase(pool, nodeWorld(new ManualNetwork()))
  await migrate(database, [], ALL_FEATURES)

  const { rows } = await database.query<{ name: string }>(`
    select oid::regprocedure::text as name
    from pg_proc
    where pronamespace = 'hf'::regnamespace
      -- The names in a body in standard SQL are resolved when it is created.
      and prosqlbody is null
      and not exists (select from unnest(proconfig) as setting where setting like 'search_path=%')
    order by 1`)

  assert.deepEqual(
    rows.map(({ name }) => name),
    [],
  )
})
