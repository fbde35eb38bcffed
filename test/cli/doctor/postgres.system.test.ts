/**
 * Tests the database checks of `holdfast doctor`, in passing and failing states of real servers.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { Client } from 'pg'
import { diagnose } from '../../../src/cli/doctor/doctor.ts'
import { nodeClock } from '../../../src/core/base/world/node.ts'
import { runCli } from '../../support/command-line.ts'
import { eventually } from '../../support/eventually.ts'
import { freePorts } from '../../support/free-ports.ts'
import { startPgBouncer } from '../../support/pgbouncer.ts'
import { queryOnce, startCluster } from '../../support/postgres-cluster.ts'
import { setStandbyNames, untilReplicating } from '../../support/replication.ts'
import { createVault } from '../../support/vault/vault.ts'

const FOLDER = 'test/support/vault'
const PASSWORD = 'hunter2-secret'

const cluster = await startCluster()
after(() => cluster[Symbol.asyncDispose]())
const { primary, standby } = cluster
await queryOnce(primary.url, 'create role app login')
const appUrl = primary.url.replace('postgres@', `app:${PASSWORD}@`)

const environmentOf = (url: string) => ({
  HOLDFAST_SERVICES: 'vault',
  HOLDFAST_ALLOW_PLAINTEXT: 'true',
  HOLDFAST_URL_MIRROR: 'http://mirror:4001',
  DATABASE_URL_VAULT: url,
})

/** Returns one check as `status: detail`, followed by its fix. */
async function check(
  name: string,
  url = primary.url,
  overrides: Parameters<typeof diagnose>[2] = {},
  system = createVault('quorum'),
): Promise<string> {
  const results = await diagnose(system, environmentOf(url), overrides)
  const found = results.find((each) => each.check === name)
  assert.ok(found, `${name} is missing from ${JSON.stringify(results)}`)
  return `${found.status}: ${found.detail} ${'fix' in found ? found.fix : ''}`
}

test('pending migrations fail, and the command does not apply them', async () => {
  const { code, out } = await runCli(['doctor', FOLDER], environmentOf(primary.url))

  assert.equal(code, 1)
  assert.match(out, /fail +vault +migrations .*0001_item\.sql\n +fix: Run `holdfast migrate`/)
  assert.deepEqual(
    await queryOnce(primary.url, `select from pg_namespace where nspname = 'hf'`),
    [],
  )
})

test('a healthy deployment passes every check', async () => {
  await untilReplicating(primary.url)
  await eventually(async () => {
    return (await runCli(['migrate', FOLDER], environmentOf(primary.url))).code === 0
  }, 'the migration succeeds')

  const { code, out } = await runCli(['doctor', FOLDER, '--json'], environmentOf(primary.url))

  const report: { ok: boolean; checks: { check: string; status: string }[] } = JSON.parse(out)
  // A loaded machine can be too slow for a measurement of the clocks.
  const others = report.checks.filter((each) => each.check !== 'clock-skew')
  assert.deepEqual(others.map((each) => `${each.check} ${each.status}`).toSorted(), [
    'addresses pass',
    'atomic-commit pass',
    'certificate pass',
    'connection-budget pass',
    'database pass',
    'exposure pass',
    'inbox pass',
    'long-transactions pass',
    'migrations pass',
    'orphaned-work pass',
    'pooler pass',
    'postgres-version pass',
    'privileges pass',
    'restore pass',
    'standbys pass',
    'workflows pass',
  ])
  assert.deepEqual([code, report.ok], [0, true])
})

test('missing privileges fail, and the printed statements repair them', async () => {
  const result = await check('privileges', appUrl)
  assert.match(result, /^fail: /)

  await queryOnce(primary.url, result.slice(result.indexOf('Run: ') + 'Run: '.length))

  assert.match(await check('privileges', appUrl), /^pass: /)
})

test('a role that cannot see the standbys gets unknown, which fails only with --strict', async () => {
  const { code, out } = await runCli(['doctor', FOLDER, '--strict'], environmentOf(appUrl))

  assert.match(out, /unknown +vault +standbys .*\n.*pg_read_all_stats/)
  assert.match(out, / 0 failed/)
  assert.equal(code, 1)
})

test("the connection budget does not count Holdfast's connections twice if they have a pool's name", async () => {
  await using stack = new AsyncDisposableStack()
  const before = await check('connection-budget', primary.url, { instances: 50 })
  const named = new Client({ connectionString: primary.url, application_name: 'shop' })
  await named.connect()
  stack.defer(() => named.end())

  await named.query('select from hf.restore')

  assert.match(before, /^fail: .*server/)
  assert.equal(await check('connection-budget', primary.url, { instances: 50 }), before)
})

test('the connection budget counts instances, and the limit of the role', async () => {
  assert.match(
    await check('connection-budget', appUrl, { instances: 8 }),
    /^fail: up to 104 .*server/,
  )
  await queryOnce(primary.url, 'alter role app connection limit 4')
  assert.match(await check('connection-budget', appUrl), /^fail: up to \d+ .*role allows 4/)
  await queryOnce(primary.url, 'alter role app connection limit -1')
})

test('a pooler is reported, and its connection limits are unknown', async () => {
  await using pooler = await startPgBouncer([appUrl], 'transaction')

  assert.match(await check('pooler', pooler.through(appUrl)), /^pass: .*transaction mode/)
  assert.match(await check('connection-budget', pooler.through(appUrl)), /^unknown: /)
})

test('the URL for LISTEN must lead directly to the same database', async () => {
  await using pooler = await startPgBouncer([appUrl], 'transaction')
  const url = pooler.through(appUrl)
  const checkListen = async (listenUrl: string): Promise<string> => {
    const environment = { ...environmentOf(url), DATABASE_LISTEN_URL_VAULT: listenUrl }
    const results = await diagnose(createVault('quorum'), environment, {})
    assert.doesNotMatch(JSON.stringify(results), new RegExp(`${PASSWORD}|Set DATABASE_LISTEN_URL`))
    const found = results.find((each) => each.check === 'listen-url')
    return `${found?.status}: ${found?.detail}`
  }

  assert.match(await check('pooler', url), /^pass: .*Set DATABASE_LISTEN_URL/)
  assert.match(await checkListen(appUrl), /^pass: /)
  assert.match(await checkListen(url), /^fail: .*pooler in transaction mode/)
  assert.match(await checkListen(standby.url), /^fail: DATABASE_LISTEN_URL cannot be used/)
  const unreachable = Object.assign(new URL(appUrl), { port: 1 }).href
  assert.match(await checkListen(unreachable), /^fail: .*the connection was refused/)
})

test("the budget behind a pooler is judged by the pooler's limit, if it is given", async () => {
  await using pooler = await startPgBouncer([appUrl], 'transaction')
  const budget = (poolerMaxClients: number) =>
    check('connection-budget', pooler.through(appUrl), { instances: 8, poolerMaxClients })

  assert.match(await budget(104), /^pass: up to 104 .*the pooler allows 104 $/)
  assert.match(await budget(103), /^fail: .*the pooler allows 103/)
})

test('a skewed clock fails', async () => {
  const clock = { ...nodeClock, wallMs: () => nodeClock.wallMs() + 600_000 }

  assert.match(await check('clock-skew', primary.url, { clock }), /^fail: .* behind/)
  await eventually(async () => (await check('clock-skew')).startsWith('pass'), 'it passes')
})

test('a long transaction fails without showing its text, and is unknown to another role', async () => {
  const client = new Client({ connectionString: primary.url })
  await client.connect()
  await using stack = new AsyncDisposableStack()
  stack.defer(() => client.end())
  await client.query(`begin; select pg_current_xact_id(), '${PASSWORD}'`)

  const seen = await check('long-transactions', primary.url, { transactionAgeMsMax: 1 })
  const hidden = await check('long-transactions', appUrl)

  assert.match(seen, /^fail: process \d+ has been open/)
  assert.ok(!seen.includes(PASSWORD))
  assert.match(hidden, /^unknown: /)
})

test('an unreachable database fails without showing the password', async () => {
  const url = `postgres://app:${PASSWORD}@127.0.0.1:${await freePorts(1)}/shop`

  const { code, out, errors } = await runCli(['doctor', FOLDER, '--json'], environmentOf(url))

  assert.equal(code, 1)
  assert.match(out, /"check":"database","subject":"vault","status":"fail"/)
  assert.ok(!`${out}${errors}`.includes(PASSWORD))
})

const fillInbox = (age: string): Promise<unknown> =>
  queryOnce(
    primary.url,
    `truncate hf.inbox; insert into hf.inbox (id, kind, created_at)
       select gen_random_uuid(), hf.inbox_kind('event'), now() - interval '${age}' from generate_series(1, 10000)`,
  )

test('an inbox whose cleanup is behind fails, and one that is growing shows its final size', async () => {
  await fillInbox('9 days')
  assert.match(await check('inbox'), /^fail: cleanup is behind: 100% of the rows/)

  await fillInbox('1 hour')
  const young = await check('inbox')
  const [now = 0, later = 0] = young.match(/[\d.]+(?= MB)/g)?.map(Number) ?? []
  assert.match(young, /at the rate of the last 6\d min/)
  assert.ok(Math.abs(later / now / (7 * 24) - 1) < 0.15, young)
})

test('a restore without its constraints fails', async () => {
  await queryOnce(
    primary.url,
    `update hf.restore set identity = 'other'; alter table hf.inbox drop constraint inbox_pkey`,
  )

  assert.match(await check('restore'), /^fail: .*primary key of hf\.inbox/)
})

test('the address of a standby fails', async () => {
  assert.match(await check('database', standby.url), /^fail: the server is a standby/)
})

test('missing standbys fail, also for a role that cannot see their state', async () => {
  await setStandbyNames(primary.url, 'ANY 2 (*)')
  assert.match(await check('standbys', appUrl), /^fail: .*1 connected, 2 required/)
  await setStandbyNames(primary.url, 'other')
  assert.match(await check('standbys'), /^fail: .*0 connected, 1 required/)
  await setStandbyNames(primary.url, '')
  assert.match(await check('standbys'), /^fail: .*is empty/)
  assert.match(await check('standbys', primary.url, {}, createVault('server')), /^pass: /)
  await queryOnce(primary.url, 'alter role app set synchronous_commit = off')
  assert.match(await check('standbys', appUrl, {}, createVault('server')), /^fail: .*is off/)
})

test("a table that Supabase's anon role can reach fails, unless it has row-level security", async () => {
  await queryOnce(
    primary.url,
    'create role anon; create table prices (cents int); grant update on prices to anon',
  )
  assert.match(await check('exposure', primary.url), /^fail: 'anon' can reach public\.prices/)
  await queryOnce(primary.url, 'alter table prices enable row level security')
  assert.match(await check('exposure', primary.url), /^pass/)
  await queryOnce(primary.url, 'drop table prices')
})
