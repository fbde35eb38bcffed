/**
 * The extensions that PGlite bundles work in the embedded database and in the simulator.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { connectPglite } from '../../../src/core/db/pglite/pglite.ts'
import { migrate } from '../../../src/core/schema/migrate.ts'
import { column, numbered, open, queryInSimulation, shopWith } from '../../support/migrating.ts'
import { project } from '../../support/sim-project.ts'

const SCHEMA = `
  create extension if not exists citext;
  CREATE EXTENSION IF NOT EXISTS "pgcrypto";
  create extension "uuid-ossp" with schema public;
  create extension earthdistance cascade;
  do $$ begin execute 'create extension pg_trgm'; end $$;
  do $$ begin
    if exists (select from pg_available_extensions where name = 'postgis') then
      create extension postgis;
    end if;
  end $$;
  create table users (name citext);
  create index on users using gin ((name::text) gin_trgm_ops);
  insert into users values ('Ada')`

const USE = `
  select concat_ws(' ', name, left(encode(digest('a', 'sha256'), 'hex'), 4),
    similarity('ada', name::text), cube_dim(ll_to_earth(0, 0)), length(uuid_generate_v4()::text)) as result
  from users where name = 'ADA'`
const RESULT = 'Ada ca97 1 3 36'

const UNAVAILABLE = { code: 'HF_MIGRATION_FAILED', message: /"postgis"/, fix: /PGlite bundles/ }

test('the embedded database has the extensions, also after it is reopened', async (t) => {
  const directory = fileURLToPath((await project(t, {})).url('orders'))
  {
    await using database = open(await connectPglite({ directory }))
    await migrate(database, numbered(SCHEMA))
  }
  await using database = open(await connectPglite({ directory }))

  assert.deepEqual(await column(database, USE), [RESULT])
  await assert.rejects(migrate(database, numbered(SCHEMA, 'create extension postgis')), UNAVAILABLE)
})

test('the simulator has the extensions, and their random values depend only on the seed', async (t) => {
  const files = await project(t, { '0001_users.sql': SCHEMA })
  const shop = shopWith({ migrations: files.url('./') })
  const random = `select result, uuid_generate_v4(), gen_random_bytes(8), gen_salt('bf') from (${USE}) used`

  const [first, other, again] = await queryInSimulation(shop, random, [1, 2, 1])

  assert.match(JSON.stringify(first), new RegExp(RESULT))
  assert.deepEqual(again, first)
  assert.notDeepEqual(other, first)
})

test('the simulator explains an extension that PGlite does not bundle', async (t) => {
  const files = await project(t, { '0001_maps.sql': `${SCHEMA}; create extension postgis` })

  await assert.rejects(
    queryInSimulation(shopWith({ migrations: files.url('./') }), 'select 1'),
    UNAVAILABLE,
  )
})
