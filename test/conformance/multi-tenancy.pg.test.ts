/**
 * Tests the recipe in `docs/services/multi-tenancy.md` on PostgreSQL, with real ports and tokens.
 */
import assert from 'node:assert/strict'
import { mkdtempDisposableSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import {
  contract,
  serve,
  service as declareService,
  sql,
  system as declareSystem,
} from 'holdfast/services'
import { z } from 'zod'
import { createTestIssuer } from 'holdfast-dev/tokens'
import { connectPostgres } from '../../src/core/db/postgres/pool.ts'
import { confineToTenant, verifyTenancy } from '../../src/services/auth/tenancy.ts'
import type { Database } from '../../src/core/db/database.ts'
import { openDatabase } from '../../src/core/db/create-database.ts'
import { redrive } from '../../src/core/events/dead-letters.ts'
import { newTrace } from '../../src/core/telemetry/trace-context.ts'
import { runInContext } from '../../src/core/telemetry/context.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../src/core/base/world/node.ts'
import { diagnose } from '../../src/cli/doctor/doctor.ts'
import { notesSystem } from '../services/auth/notes-system.ts'
import { freshPostgresUrl } from '../support/databases.ts'
import { eventually } from '../support/eventually.ts'

interface Running {
  readonly environment: Readonly<Record<string, string>>
  /** The database of `notes`, as the user that the service connects with. */
  readonly database: Database
  readonly send: (
    tenant: string,
    path: string,
    note?: { id: string; tenant?: string },
  ) => Promise<[number, unknown]>
}

async function start(t: TestContext, system = notesSystem()): Promise<Running> {
  const issuer = createTestIssuer({ system })
  const url = await freshPostgresUrl()
  const environment = {
    ...issuer.environment,
    PORT: '0',
    DATABASE_URL_NOTES: url,
    DATABASE_URL_AUDIT: await freshPostgresUrl(),
    HOLDFAST_DB_POOL_SIZE: '4',
    HOLDFAST_PUBLIC_TIMEOUT_MS: '60000',
  }
  const running = await serve(system, { environment })
  const world = { clock: nodeClock, timers: nodeTimers, random: nodeRandom }
  const database = openDatabase(connectPostgres({ url, poolSize: 1 }), world)
  t.after(async () => Promise.all([running.drain(), database.close()]))
  const send: Running['send'] = async (org, path, note) => {
    const headers = {
      authorization: `Bearer ${issuer.token({ sub: 'ada', org })}`,
      'content-type': 'application/json',
      'idempotency-key': note?.id ?? 'none',
    }
    const write = note === undefined ? {} : { method: 'POST', body: JSON.stringify(note) }
    const response = await fetch(running.origin + path, { headers, ...write })
    const body: unknown = await response.json()
    // A loaded machine can make the service shed load, and every request here is safe to retry.
    if (response.status > 500) return sleep(100).then(async () => send(org, path, note))
    return [response.status, body]
  }
  return { environment, database, send }
}

const lengthOf = ([, rows]: [number, unknown]): number => (Array.isArray(rows) ? rows.length : -1)

test(
  'handlers-run-as-their-tenant: concurrent tenants see only their rows in commands, queries, calls and subscriptions',
  { timeout: 120_000 },
  async (t) => {
    const { send, database } = await start(t)
    const ids = ['n1', 'n2', 'n3', 'n4']

    await Promise.all(
      ['a', 'b', "c'; --"].map(async (tenant) => {
        await Promise.all(ids.map(async (id) => send(tenant, '/notes', { id })))
        assert.equal((await send(tenant, '/notes', { id: 'reserved' }))[0], 422)
        await eventually(async () => lengthOf(await send(tenant, '/history')) >= ids.length)
        const expected = [200, ids.map((id) => ({ id, author: 'ada', tenant }))]
        assert.deepEqual(await send(tenant, '/notes'), expected)
        assert.deepEqual(await send(tenant, '/history'), expected)
      }),
    )

    assert.equal((await send('a', '/notes', { id: 'planted', tenant: 'b' }))[0], 500)
    assert.equal((await database.query('select from note')).rowCount, 12)
  },
)

test('a dead letter keeps its principal when it is redriven', { timeout: 120_000 }, async (t) => {
  let isBroken = true
  const onEvent = (): void => assert.ok(!isBroken)
  const { send, database } = await start(t, notesSystem({ onEvent }))
  await send('a', '/notes', { id: 'n1' })
  // Skip the remaining attempts, which would take hours.
  const exhaust = `update hf.waiting_event set status = 'parked' where status = 'scheduled'`
  await eventually(async () => (await database.query(exhaust)).rowCount === 1)

  isBroken = false
  await redrive(database)

  await eventually(async () => lengthOf(await send('a', '/history')) === 1)
  assert.deepEqual(await send('a', '/history'), [200, [{ id: 'n1', author: 'ada', tenant: 'a' }]])
})

test('handlers-run-as-their-tenant, tenant-settings-are-transaction-local: savepoints, role changes and a missing tenant do not widen access', async (t) => {
  const { send, database } = await start(t)
  await Promise.all(['a', 'b'].map(async (tenant) => send(tenant, '/notes', { id: 'n1' })))
  const service = { tenancy: { role: 'notes_tenant' } }

  await database.transaction({ timeoutMs: 60_000 }, async (tx) => {
    const confined = confineToTenant(service, tx, { id: 'ada', tenant: 'a' })
    const count = async (executor = confined): Promise<number> =>
      (await executor.query('select from note')).rowCount
    await confined.query('savepoint mine')
    await assert.rejects(confined.query('select from hf.inbox'))
    await confined.query('rollback to savepoint mine')
    assert.deepEqual(
      await Promise.all([count(tx.application), count(), count(tx.application), count()]),
      [2, 1, 2, 1],
    )
    await confined.query('set local role none')
    assert.equal(await count(), 1)
    await assert.rejects(count(confineToTenant(service, tx, undefined)), /without a tenant/)
    const listed = { tenancy: { ...service.tenancy, withoutTenant: ['list'] } }
    const context = { trace: newTrace(nodeRandom), deadline: undefined, operation: 'notes.list' }
    assert.equal(
      await count(runInContext(context, () => confineToTenant(listed, tx, undefined))),
      0,
    )
  })

  const { rows } = await database.query(
    `select current_setting('role') as role, current_setting('holdfast.tenant') as tenant`,
  )
  assert.deepEqual(rows, [{ role: 'none', tenant: '' }])
})

test('unsafe-tenant-role-prevents-start: a role that row-level security does not restrict stops the service from starting', async (t) => {
  const { database } = await start(t)
  const [notes] = notesSystem().services
  assert.ok(notes !== undefined)
  const verify = async (role: string): Promise<unknown> =>
    verifyTenancy({ ...notes, tenancy: { role } }, database)
  const { rows } = await database.query<{ name: string }>('select current_user::text as name')

  await assert.rejects(verify('missing'), /does not exist/)
  await assert.rejects(verify(rows[0]?.name ?? ''), /superuser/)
  await database.query('alter table note owner to notes_tenant')
  await assert.rejects(verify('notes_tenant'), /owns the table note/)
  await database.query('alter table note disable row level security')
  await assert.rejects(verify('notes_tenant'), /does not enable row-level security/)
})

test('unsafe-tenant-role-prevents-start: a service does not start if a cached plan could contain the tenant', async (t) => {
  const { database } = await start(t)
  const [notes] = notesSystem().services
  assert.ok(notes !== undefined)
  const create = (name: string, volatility: string, body: string): Promise<unknown> =>
    database.query(
      `create or replace function ${name}() returns text ${volatility} language sql as $$ select ${body} $$`,
    )

  await create('my_tenant', 'immutable', `current_setting('holdfast.tenant')`)
  await assert.rejects(verifyTenancy(notes, database), /ALTER FUNCTION my_tenant\(\) STABLE/)
  await database.query('alter function my_tenant() stable')
  await create('wrapped', 'immutable', 'my_tenant()')
  await verifyTenancy(notes, database)
  await database.query('create policy second on note as restrictive using (tenant = wrapped())')
  await assert.rejects(verifyTenancy(notes, database), /wrapped\(\) is IMMUTABLE/)
})

test('tenant-leaks-prevent-start: startup and doctor refuse a view that shows the rows of all tenants', async (t) => {
  const { database, environment } = await start(t)
  await database.query('create view all_notes as select * from note')
  await database.query('grant select on all_notes to notes_tenant')

  await assert.rejects(serve(notesSystem(), { environment }), /view all_notes reads note/)
  const results = await diagnose(notesSystem(), environment, {})

  const checks = results.filter(({ check }) => check === 'tenancy')
  assert.deepEqual(checks.map(({ subject, status }) => `${subject} ${status}`).toSorted(), [
    'audit pass',
    'notes fail',
  ])
})

test('leaking-migrations-roll-back: a table without a policy commits only together with its repair', async () => {
  using folder = mkdtempDisposableSync(join(tmpdir(), 'tenancy-'))
  const environment = { PORT: '0', DATABASE_URL: await freshPostgresUrl() }
  const principal = z.object({ id: z.string(), tenant: z.string() })
  const deploy = async (...files: readonly string[]): Promise<void> => {
    using migrations = mkdtempDisposableSync(join(folder.path, 'release-'))
    for (const [index, text] of files.entries())
      writeFileSync(join(migrations.path, `000${index + 1}_step.sql`), text)
    const drafts = declareService(
      contract('drafts', {}, { principal }),
      sql({ migrations: migrations.path }),
      { tenancy: { role: 'drafts_tenant' }, handlers: {} },
    )
    await (await serve(declareSystem('shop', { services: [drafts] }), { environment })).drain()
  }
  const role = `
    do $$ begin create role drafts_tenant; exception when duplicate_object or unique_violation then null; end $$;
    grant drafts_tenant to current_user;`
  const leak = 'create table draft (tenant text); grant select on draft to drafts_tenant'
  const repair = `
    alter table draft enable row level security;
    create policy tenant on draft using (tenant = current_setting('holdfast.tenant'));`
  await deploy(role)

  await assert.rejects(
    deploy(role, leak),
    /table draft does not enable.*0002_step.sql on were rolled back/,
  )

  await deploy(role)
  await deploy(role, leak, repair)
})
