/**
 * Batches whose entries belong to several tenants.
 */
import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { Client } from 'pg'
import { freshPostgresUrl } from '../../support/databases.ts'
import { eventually } from '../../support/eventually.ts'
import { autocommit, holdfast } from '../../support/holdfast.ts'
import { queryOnce } from '../../support/postgres-cluster.ts'
import { latest, mail } from './producer-rig.ts'

const forTenants = (...tenants: (string | null)[]) =>
  tenants.map((tenant, input) => ({ input, tenant }))

const enqueueFor = (client: Client, ...tenants: string[]) =>
  holdfast.in(autocommit(client)).jobs.enqueueMany(
    mail,
    tenants.map((tenant) => ({ input: 1, tenant, uniqueKey: 'k' })),
  )

async function connectTo(t: TestContext, url: string): Promise<Client> {
  const client = new Client(url)
  await client.connect()
  t.after(() => client.end())
  return client
}

test('each job of a batch has its own tenant, account and unique key', async (t) => {
  const client = await connectTo(t, await freshPostgresUrl('jobs'))
  const { jobs } = holdfast.in(autocommit(client))
  const entries = forTenants('bolt', null, 'acme', 'bolt')
  const unique = entries.map((each) => ({ ...each, uniqueKey: 'k' }))
  const earlier = await jobs.enqueue(latest, 9, { tenant: 'acme', uniqueKey: 'k' })

  await jobs.enqueueMany(mail, entries)
  await client.query('begin isolation level repeatable read')
  const [bolt, , acme, again] = await jobs.enqueueMany(latest, unique)
  await client.query('commit')

  assert.deepEqual([acme?.id, again?.id], [earlier.id, bolt?.id])
  const { rows } = await client.query<{ job: string }>(`
    select concat_ws(':', name, tenant, account, input) as job from hf.job order by name desc, input::text`)
  assert.equal(
    rows.map((row) => row.job).join(' '),
    'mail:bolt:bolt:0 mail:::1 mail:acme:acme:2 mail:bolt:bolt:3 latest:::1 latest:acme:acme:2 latest:bolt:bolt:3',
  )
})

test('batches with the same keys of several tenants in opposite orders do not deadlock', async (t) => {
  const url = await freshPostgresUrl('jobs')
  const [holder, one, two] = await Promise.all([
    connectTo(t, url),
    connectTo(t, url),
    connectTo(t, url),
  ])
  const waiting = `select from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'`
  await holder.query('begin')
  await enqueueFor(holder, 'b')

  const batches = Promise.all([enqueueFor(one, 'a', 'b', 'c'), enqueueFor(two, 'c', 'b', 'a')])
  await eventually(async () => (await queryOnce(url, waiting)).length === 2)
  await holder.query('commit')

  assert.equal((await batches).flat().filter(({ isNew }) => isNew).length, 2)
})

test('a function that ignores the tenants of entries, as in version 0.4, stores no batch of several', async (t) => {
  const client = await connectTo(t, await freshPostgresUrl('jobs'))
  await client.query(`do $$ begin
    execute replace(pg_get_functiondef('hf.enqueue_jobs'::regproc), 'coalesce(job_tenant, tenant)', 'job_tenant');
  end $$`)
  const { jobs } = holdfast.in(autocommit(client))

  await jobs.enqueueMany(mail, forTenants('acme', 'acme'))
  await assert.rejects(jobs.enqueueMany(mail, forTenants('acme', 'bolt')), {
    fix: /holdfast migrate/,
  })
})
