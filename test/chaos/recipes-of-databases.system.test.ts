/** Runs the guides' recipes for PostgreSQL on databases with an unfinished event, workflow and job. */
import assert from 'node:assert/strict'
import { mkdtempDisposable } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { z } from 'zod'
import { connectPostgres } from '../../src/core/db/postgres/pool.ts'
import { job, startWorker } from '../../src/index.ts'
import { postgresServers, requireServer } from '../../tools/test/servers.ts'
import { freshPostgresUrl } from '../support/databases.ts'
import { effectsIn, finishWork, freshUrls, leaveWork, start } from '../support/in-flight/rig.ts'
import { isFull } from '../support/level.ts'
import { column, open, queryInSimulation, shopWith } from '../support/migrating.ts'
import { queryOnce } from '../support/postgres-cluster.ts'
import { selectSimulatorPrograms, startPostgres } from '../support/postgres-server.ts'
import { createServers } from '../support/postgres-servers.ts'
import { recipe, runShell } from '../support/recipes.ts'
import { place, waitForRow } from '../support/shop/shop.ts'

const POSTGRES = 'reference/postgres.md'
const ROLES = recipe('services/postgres.md', '-- One role for migrations')
const RELEASE = 'npx --no-install holdfast restored --release --yes'

selectSimulatorPrograms()

const temporaryFolder = () => mkdtempDisposable(join(tmpdir(), 'holdfast-recipe-'))

/** Runs commands in the project's folder. */
const operate = (url: string, script: string): Promise<string> =>
  runShell(script, 'test/support/in-flight', {
    HOLDFAST_SERVICES: 'orders',
    DATABASE_URL_ORDERS: url,
  })

/** Starts a server whose administrator is not a superuser, as in a managed service. */
async function startManaged(stack: AsyncDisposableStack) {
  const { url } = stack.adopt(await startPostgres(), (server) => server.stop())
  await queryOnce(url, `create role admin login createrole createdb password 'change-me'`)
  return (username: string, database = 'shop'): string =>
    Object.assign(new URL(url), { username, password: 'change-me', pathname: `/${database}` }).href
}

test('after a restore without a superuser, a paused workflow continues and repeats no effect', async () => {
  await using stack = new AsyncDisposableStack()
  const [old, restored] = [await startManaged(stack), await startManaged(stack)]
  const ledger = await freshPostgresUrl()
  await queryOnce(old('admin', 'postgres'), 'create database shop')
  await queryOnce(old('admin'), ROLES)
  await operate(old('orders_migrator'), 'npx --no-install holdfast migrate')
  await leaveWork({ orders: old('orders_service'), ledger }, 'hf_orders')

  const roles = ROLES.match(/^(create role|alter role|grant .* to current_user).*/gm) ?? []
  await queryOnce(restored('admin', 'postgres'), roles.join(''))
  await runShell(recipe(POSTGRES, 'without a superuser'), stack.use(await temporaryFolder()).path, {
    OLD_ADMIN_URL: old('admin'),
    NEW_SERVER_URL: restored('admin', 'postgres'),
    NEW_ADMIN_URL: restored('admin'),
  })
  // The restore loses this, but the ledger remembers it.
  await finishWork({ orders: old('orders_service'), ledger }, 'hf_orders')
  const urls = { orders: restored('orders_service'), ledger }
  await operate(restored('orders_migrator'), recipe('library/backup-and-restore.md', '--skip-ids'))
  await operate(
    urls.orders,
    'npx --no-install holdfast overrides set orders:checkout --pause --for 1h --reason restore',
  )
  {
    await using _ = await start(urls)
    await waitForRow(urls.orders, `select from effect where line = 'a filed'`)
  }
  assert.doesNotMatch(await effectsIn(urls.orders), /shipped/)
  await operate(
    urls.orders,
    'npx --no-install holdfast overrides clear orders:checkout --reason reconciled',
  )

  await finishWork(urls, 'hf_orders')
})

test('a worker runs with a role that cannot migrate, also after the repair command', async () => {
  await using stack = new AsyncDisposableStack()
  const urlOf = await startManaged(stack)
  await queryOnce(urlOf('admin', 'postgres'), 'create database shop')
  await queryOnce(
    urlOf('admin'),
    `create role shop login password 'change-me';
     create role shop_migrator login password 'change-me';
     grant shop_migrator to current_user;
     ${recipe(POSTGRES, 'shop_migrator')}`,
  )
  await runShell(
    `npx --no-install holdfast migrate\n${recipe('library/backup-and-restore.md', '--skip-ids')}`,
    'examples/payouts',
    { DATABASE_URL: urlOf('shop_migrator') },
  )
  const inputs: string[] = []
  const note = job({ name: 'note', input: z.string(), run: ({ input }) => void inputs.push(input) })
  const worker = stack.adopt(
    await startWorker({ jobs: [note], environment: { DATABASE_URL: urlOf('shop') } }),
    (running) => running.drain(),
  )

  await worker.jobs.enqueue(note, 'a')
  await worker.settle()

  assert.deepEqual(inputs, ['a'])
})

// On a push, `restore.pg.test.ts` continues the work of a database in another cluster.
if (isFull)
  test('work continues after pg_upgrade', async () => {
    // With both versions installed, this upgrades from 14 to 18.
    const oldest = requireServer('postgresql-14', ...postgresServers())
    await using old = await createServers(oldest)
    await using upgraded = await createServers()
    await old.shell(
      'initdb -D data -U postgres -A trust -E UTF8 --locale=C --no-sync --data-checksums',
    )
    await upgraded.shell(
      'initdb -D data -U postgres -A trust -E UTF8 --locale=C --no-sync --data-checksums',
    )
    const ledger = await freshPostgresUrl()
    await leaveWork({ orders: await old.start('data'), ledger })
    await old.stop('data')

    await upgraded.shell(
      `OLD_BIN=${dirname(oldest)} OLD_DATA=${old.options.cwd}/data NEW_DATA=data\n${recipe(POSTGRES, 'pg_upgrade')}`,
    )

    const orders = await upgraded.start('data')
    await operate(orders, RELEASE)
    await finishWork({ orders, ledger })
  })

if (isFull)
  test('work continues after a move by logical replication', async (t) => {
    const old = await startPostgres(['wal_level=logical'])
    t.after(() => old.stop())
    const urls = await freshUrls()
    await (await start({ orders: old.url })).drain()
    // As on a server that has run for long, its transaction IDs are ahead of those of the target.
    await queryOnce(
      old.url,
      'do $$ begin for n in 1..50000 loop perform pg_current_xact_id(); commit; end loop; end $$',
    )

    await runShell(recipe(POSTGRES, 'create publication'), '.', {
      OLD_ADMIN_URL: old.url,
      NEW_ADMIN_URL: urls.orders,
    })
    await leaveWork({ ...urls, orders: old.url })
    await waitForRow(
      urls.orders,
      `select from pg_subscription_rel having bool_and(srsubstate = 'r')`,
    )
    await queryOnce(old.url, `insert into effect values ('last')`)
    await waitForRow(urls.orders, `select from effect where line = 'last'`)
    await queryOnce(urls.orders, 'drop subscription everything')
    await operate(urls.orders, RELEASE)

    await finishWork(urls)
    await using running = await start(urls)
    await place(running, 'b')
    await waitForRow(urls.ledger, 'select from effect having count(*) = 6')
  })

test('the dump of a schema that another tool owns works in the simulator', async () => {
  await using folder = await temporaryFolder()
  const url = await freshPostgresUrl()
  await (await start({ orders: url })).drain()

  await runShell(recipe('services/migrations.md', '> schema.sql'), folder.path, { URL: url })

  const migrations = pathToFileURL(join(folder.path, 'schema.sql'))
  const shop = shopWith({ migrations, migratedBy: 'external' })
  assert.deepEqual(await queryInSimulation(shop, 'select * from effect'), [[]])
})

test('the statements and settings for operators work', async () => {
  const urls = await freshUrls()
  await finishWork(urls)
  const options = '?options=-c plan_cache_mode=force_custom_plan'
  await using database = open(connectPostgres({ url: urls.orders + options }))
  const [byKey = '', byCommand = ''] = recipe(POSTGRES, 'hf.inbox_id')
    .replaceAll('payments.charge', 'orders.place')
    .replace('order-17', 'a')
    .split(';')

  assert.equal((await column(database, byKey)).length, 1)
  assert.equal(Number(await column(database, byCommand)), 1)
  assert.ok(
    (await column(database, recipe('reference/runbooks.md', 'pg_blocking_pids'))).length > 0,
  )
  assert.deepEqual(await column(database, 'show plan_cache_mode'), ['force_custom_plan'])
  await queryOnce(
    urls.orders,
    recipe('services/backup-and-restore.md', 'hf.shard_bucket').repeat(2),
  )
})
