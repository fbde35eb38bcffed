/** The SQL function `hf.enqueue`, with the trigger of the guide. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { job } from 'holdfast'
import { z } from 'zod'
import { nodeWorld } from '../../../src/core/base/world/node.ts'
import { migrate } from '../../../src/core/schema/migrate.ts'
import { openDatabase } from '../../../src/core/db/create-database.ts'
import { engines, postgres } from '../../support/databases.ts'
import { script } from '../../support/migrating.ts'
import { queryOnce } from '../../support/postgres-cluster.ts'
import { openStoredWork } from '../../console/stored-work.ts'
import { ALL_FEATURES } from '../../support/all-features.ts'
import { ManualNetwork } from '../../support/manual-world.ts'
import { database, JobRig, media } from './rig.ts'
import { openProducers } from './producer-rig.ts'

const encode = job(media, database, {
  name: 'encode',
  input: z.object({ video: z.string(), format: z.string().default('av1') }),
  version: 2,
  upcast: { 1: (old: unknown) => ({ video: Object(old).id }) },
  run() {},
})
const index = job(media, database, {
  name: 'index',
  input: z.string(),
  key: (input) => input,
  concurrency: { maxPerKey: 1 },
  onDuplicate: 'replace',
  retention: '3d',
  run() {},
})

for (const engine of engines)
  test(`hf.enqueue on ${engine.name}`, async (t) => {
    await using rig = await JobRig.open(engine, { jobs: [encode, index] })
    const enqueue = async (list: string, ...params: unknown[]) =>
      (await rig.db.query<{ id: string }>(`select hf.enqueue(${list}) as id`, params)).rows[0]
        ?.id ?? ''
    const read = async (columns: string, id: string) =>
      (await rig.db.query(`select ${columns} from hf.job where id = $1`, [id])).rows

    await t.test(
      "the guide's trigger survives a new version, and an invalid input is parked",
      async () => {
        const trigger = /## Enqueue from SQL.*?```sql(.*?)```/s.exec(
          readFileSync('docs/library/jobs.md', 'utf8'),
        )?.[1]
        await script(
          rig.db,
          `create table videos (id text); ${trigger} insert into videos values ('intro')`,
        )
        const id = (await rig.outside().list(encode)).items[0]?.id ?? assert.fail()
        await rig.until(encode, await enqueue(`'encode', '5', 2`), 'parked')
        await rig.until(encode, id)
        assert.deepEqual(await read('input', id), [{ input: { video: 'intro', format: 'av1' } }])
      },
    )

    await t.test('it stores what TypeScript stores, under the same unique key', async () => {
      const uniqueKey = 'a"\\\n\u0001\u007F/é😀'
      const columns = `tenant, account, key, priority, version, status, retention_ms, input, context->'principal'`
      for (const tenant of [undefined, 'ac"me']) {
        const principal = tenant ? JSON.stringify({ id: 'ada', tenant }) : null
        const list = `'index', '"a"', 1, '1 hour', 5, $1, 'a', $2::text::jsonb`
        const jobs = rig.outside(tenant)
        const id = await enqueue(list, uniqueKey, principal)
        const other = await jobs.enqueue(index, 'a', { delay: '1h', priority: 5 })
        assert.deepEqual(await read(columns, id), await read(columns, other.id))
        assert.deepEqual(await jobs.enqueue(index, 'b', { delay: '1h', uniqueKey }), {
          id,
          isNew: false,
        })
        assert.equal(await enqueue(list, uniqueKey, principal), id)
        assert.deepEqual(await read('input', id), [{ input: 'a' }])
      }
    })

    await t.test('a unique key can have any length, also in a filter', async () => {
      const uniqueKey = `https://example.com/${'é'.repeat(10_000)}`
      const jobs = rig.outside()
      const id = await enqueue(`'index', '"a"', 1, '1 hour', unique_key => $1`, uniqueKey)

      const same = await jobs.enqueue(index, 'b', { delay: '1h', uniqueKey })
      const other = await jobs.enqueue(index, 'b', { delay: '1h', uniqueKey: `${uniqueKey}2` })

      assert.deepEqual([same, other.isNew], [{ id, isNew: false }, true])
      const { items } = await jobs.list(index, { uniqueKey })
      assert.deepEqual(
        items.map((each) => each.id),
        [id],
      )
    })

    await t.test('the worker adds a missing key', async () => {
      const id = await enqueue(`'index', '"late"', 1`)
      await rig.until(index, id)
      assert.deepEqual(await read('key, failures', id), [{ key: 'late', failures: 0 }])
    })

    await t.test('a tenant that is null means none', async () => {
      const id = await enqueue(
        `'index', '"b"', 1, '1 hour', principal => '{"id": "ada", "tenant": null}'`,
      )
      const { rows } = await rig.db.query(
        `select tenant, account, context->'principal' as principal from hf.job where id = $1`,
        [id],
      )
      assert.deepEqual(rows, [{ tenant: '', account: 'ada', principal: { id: 'ada' } }])
    })

    await t.test('it rejects invalid arguments', async () => {
      for (const list of [
        `'workflow:trip', '1', 1`,
        `null, '1', 1`,
        `'encode', '1', null`,
        `'encode', '1', 1, priority => 101`,
        `'encode', '1', 1, unique_key => ''`,
        `'encode', '1', 1, principal => '{"tenant": "acme"}'`,
      ])
        await assert.rejects(enqueue(list), (error: Error) =>
          /cannot enqueue/.test(String(error.cause)),
        )
    })
  })

test('a job that a trigger enqueues before the first worker starts waits for it', async (t) => {
  const { environment, start } = await openStoredWork(t)
  const ran: string[] = []
  const welcome = job<{ id: string }>({ name: 'welcome', run: ({ input }) => ran.push(input.id) })
  await queryOnce(
    environment.DATABASE_URL,
    `create table account (id text primary key);
     create function welcome() returns trigger language plpgsql as $$
     begin
       perform hf.enqueue('welcome', jsonb_build_object('id', new.id), version => 1);
       return null;
     end $$;
     create trigger welcome after insert on account for each row execute function welcome();
     insert into account values ('ada')`,
  )

  await (await start({ jobs: [welcome], lease: '5m' })).settle()

  assert.deepEqual(ran, ['ada'])
})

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
  const migrated = openDatabase(pool, nodeWorld(new ManualNetwork()))
  await migrate(migrated, [], ALL_FEATURES)

  const { rows } = await migrated.query<{ name: string }>(`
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
