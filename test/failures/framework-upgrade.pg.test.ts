/**
 * Q4: an upgrade of the framework strands work in flight.
 * `test/chaos/framework-upgrade.system.test.ts` upgrades real processes under load.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connectPostgres } from '../../src/core/db/postgres/pool.ts'
import { findViolations } from '../core/db/upgrades/migration-policy.ts'
import { holdOpen, NEXT, upgrade, waitingFor } from '../core/db/upgrades/next-version.ts'
import { eventually } from '../support/eventually.ts'
import { effectsIn, finishWork, freshUrls, leaveWork, start } from '../support/in-flight/rig.ts'
import { open } from '../support/migrating.ts'
import { queryOnce } from '../support/postgres-cluster.ts'
import { place, waitForRow } from '../support/shop/shop.ts'

const rename = 'alter table hf.job rename final_error to state'
const add = ['job', 'workflow_step', 'outbox']
  .map((table) => `alter table hf.${table} add state json;`)
  .join('')

test('without the protection: after a rollback, the service starts but its job is stranded', async () => {
  const urls = await freshUrls()
  await leaveWork(urls)
  await queryOnce(urls.orders, rename)

  await using running = await start(urls)

  await eventually(
    () => running.errors.some((each) => /final_error.* does not exist/.test(String(each))),
    'the worker fails',
  )
  assert.doesNotMatch(await effectsIn(urls.orders), /filed/)
})

test('with the protection: the policy rejects that migration', async () => {
  const { orders: url } = await freshUrls()
  await upgrade(url, {})
  await using database = open(connectPostgres({ url }))

  const violations = await findViolations(database, { number: NEXT, name: 'rename', sql: rename })

  assert.match(violations.join(), /breaks the previous version.*hf.job.final_error/)
})

test('with the protection: the previous version finishes the work, and an older one refuses to start', async () => {
  const urls = await freshUrls()
  await leaveWork(urls)

  await upgrade(urls.orders, { add })
  await finishWork(urls)

  await upgrade(urls.orders, {
    add,
    [`drop_needs_${NEXT}`]: 'alter table hf.job drop checkpoint cascade',
  })
  await assert.rejects(start(urls), { code: 'HF_MIGRATION_INCOMPATIBLE' })
})

test('without the protection: a migration that waits for a backup makes requests fail', async () => {
  const urls = await freshUrls()
  await using running = await start(urls)
  await using backup = await holdOpen(urls.orders, 'table hf.job')
  const migration = queryOnce(urls.orders, add)
  await waitForRow(urls.orders, waitingFor('relation'))

  await assert.rejects(place(running, 'a'), /HF_DB_LOCK_TIMEOUT/)

  await backup[Symbol.asyncDispose]()
  await migration
})

test('with the protection: work finishes while the migration waits, and on the same connections after it', async () => {
  const urls = await freshUrls()
  await using running = await start(urls)
  await using backup = await holdOpen(urls.orders, 'table hf.job')
  const observed = `do $$ begin assert current_setting('lock_timeout') = '250ms'; end $$; ${add}`
  const migration = upgrade(urls.orders, { observed })
  await waitForRow(urls.orders, waitingFor('PgSleep'))

  await place(running, 'a')
  await waitForRow(urls.orders, 'select from effect having count(*) = 6')

  await backup[Symbol.asyncDispose]()
  assert.equal(await migration, 1)
  await place(running, 'b')
  await waitForRow(urls.orders, 'select from effect having count(*) = 12')
})
