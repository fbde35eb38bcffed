/**
 * Tests the invariants of `core/queue/claim.sql`, with workers and by calling the function directly.
 */
import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { Client } from 'pg'
import { jobDriver } from '../../core/jobs/driver.ts'
import { freshPostgresUrl, postgres } from '../../support/databases.ts'
import { eventually } from '../../support/eventually.ts'
import type { Item, User } from './driver.ts'
import { assertCovered, keyed, range, tenant, WorkRig } from './rig.ts'

const BACKLOGS: Readonly<Record<string, [(n: number) => Partial<Item>, Partial<Item>, User]>> = {
  'one lane': [() => ({}), {}, tenant('small')],
  'a key per job': [(n) => ({ key: `${n}` }), { key: 'k' }, tenant('small')],
  'a higher priority': [() => ({ priority: 100 }), {}, tenant('small')],
  'another key of its own': [() => ({ key: 'big' }), { key: 'small' }, tenant('big')],
}

for (const [shape, [options, own, user]] of Object.entries(BACKLOGS))
  test(`a backlog in ${shape} delays a small tenant by at most one turn`, async () => {
    await using rig = await WorkRig.open(postgres, jobDriver(), { concurrency: { perInstance: 1 } })
    const backlog = range(200).map((n) => Object.assign({ label: `${n}` }, options(n)))
    await rig.enqueue(backlog, tenant('big'))
    await rig.enqueue([{ label: 'small', ...own }], user)

    for (const label of ['0', '1']) await rig.end(label)

    rig.assertStarted('0 1 small')
  })

for (const concurrency of [{ perInstance: 1 }, { perInstance: 5, maxPerKey: 1 }])
  test(`priority, and then age, decide within a key under ${Object.keys(concurrency).join(' and ')}`, async () => {
    await using rig = await WorkRig.open(
      postgres,
      jobDriver(),
      { concurrency, run: () => 'done' },
      0,
    )
    await rig.enqueue(range(9).map((n) => ({ label: `${n}`, key: 'k', priority: n % 3 })))
    await rig.addWorker()
    rig.assertStarted('2 5 8 1 4 7 0 3 6')
  })

test('the slots that one key leaves go to another key before a lower priority', async () => {
  await using rig = await WorkRig.open(
    postgres,
    jobDriver(),
    { concurrency: { perInstance: 4 } },
    0,
  )
  await rig.enqueue([...keyed('a1 a2 a3 b1'), { label: 'low', key: 'c', priority: -1 }])
  await rig.addWorker()
  rig.assertStarted('a1 a2 b1 a3')
})

test('a completion that the database rejects fails neither the others nor the claim', async () => {
  await using rig = await WorkRig.open(postgres, jobDriver(), { concurrency: { perInstance: 2 } })
  await rig.enqueue('a b c')
  await rig.db.query(
    `alter table hf.job add check (status <> 'completed' or id <> '${rig.idOf('a')}')`,
  )

  await Promise.all([rig.end('a'), rig.end('b')])

  await rig.assertItem('a', 'scheduled', { failures: 1 })
  await rig.assertItem('b', 'completed', { failures: 0 })
  rig.assertStarted('a b c')
})

test('a claim does not complete a job that another attempt has', async () => {
  await using rig = await WorkRig.open(postgres, jobDriver())
  await rig.enqueue('a')
  await rig.db.query(`update hf.job set owner = 'other/1'`)
  await rig.end('a')
  await rig.assertItem('a', 'running')
})

test('one transaction completes a job and claims the next', async () => {
  await using rig = await WorkRig.open(postgres, jobDriver(), { concurrency: { perInstance: 1 } })
  await rig.enqueue('a b')
  await rig.end('a')
  const { rows } = await rig.db.query('select distinct xmin::text from hf.job')
  assert.equal(rows.length, 1)
  rig.assertStarted('a b')
})

/** A database without workers, and two connections to it. */
async function connect(context: TestContext): Promise<[Client, Client]> {
  const url = await freshPostgresUrl('jobs')
  const clients: [Client, Client] = [new Client(url), new Client(url)]
  context.after(() => Promise.all(clients.map((each) => each.end())))
  await Promise.all(clients.map((each) => each.connect()))
  return clients
}

/** Adds ready jobs with one statement. The options are SQL, in which `n` counts the jobs. */
async function fill(
  db: Client,
  count: number,
  { name = 'main', account = `''`, key = `''`, version = 1, priority = '0' } = {},
): Promise<void> {
  await db.query(`
    insert into hf.job (name, id, tenant, account, key, version, priority, status, wake_at)
    select '${name}', gen_random_uuid(), ${account}, ${account}, ${key}, ${version}, ${priority},
      'ready', clock_timestamp()
    from generate_series(1, ${count}) as n`)
}

const LIMITED = { is_shared: true, max_per_key: 1, leases_from_ms: 0 }

/** Claims up to five jobs for each request, and returns their keys and the reports. */
async function claim(db: Client, ...requests: readonly object[]) {
  const main = { line: 'main', name: 'main', version: 1, from_ms: 0, slots: 5, free: 20 }
  const { rows } = await db.query<{ keys: string[]; lines: unknown[] }>(
    `select array(select key from unnest(items)) as keys, lines
    from hf.job_claim(gen_random_uuid()::text, 60000, 100, false, $1, null)`,
    [JSON.stringify(requests.map((each) => ({ ...main, ...each })))],
  )
  return rows[0] ?? assert.fail()
}

for (const key of [`''`, `'k'`, 'n'])
  test(`with the key ${key}, a claim takes other jobs while an earlier one has not committed`, async (context) => {
    const [one, other] = await connect(context)
    await fill(one, 12, { key })
    await one.query('begin')
    await other.query(`set lock_timeout = '10s'`)

    const counts = [(await claim(one, {})).keys.length, (await claim(other, {})).keys.length]
    await assertCovered(other, 'job')
    await one.query('rollback')
    await assertCovered(other, 'job')

    assert.deepEqual(counts, [5, 5])
    assert.equal((await claim(other, { slots: 20 })).keys.length, 7)
  })

test('a job that arrives during a claim does not pass the backlog whose turn that has locked', async (context) => {
  const [one, other] = await connect(context)
  await fill(one, 10, { key: `'urgent'`, priority: '1' })
  await one.query('begin')
  await claim(one, {})
  await fill(other, 1, { key: `'new'` })

  assert.deepEqual(new Set((await claim(other, {})).keys), new Set(['urgent']))
})

test('a claim that moves the turn of a key covers it, although the turn of its account is locked', async (context) => {
  const [one, other] = await connect(context)
  await fill(one, 10, { key: `'k'` })
  await one.query('begin; delete from hf.job_turn where has_keys')

  await claim(other, {})
  await one.query('commit')

  await assertCovered(other, 'job')
})

test('an account that has its part of a shared limit on other workers is not postponed', async (context) => {
  const [db] = await connect(context)
  await fill(db, 10, { account: `'big'` })
  const request = { is_shared: true, max: 4, leases_from_ms: 0 }
  assert.equal((await claim(db, request)).keys.length, 3)
  assert.equal((await claim(db, request)).keys.length, 0)

  await db.query(`update hf.job set status = 'completed' where status = 'running'`)

  assert.equal((await claim(db, request)).keys.length, 3)
})

test('many turns of accounts that have their part do not make a worker claim again', async (context) => {
  const [db] = await connect(context)
  await fill(db, 1_200, { account: 'n % 6', priority: 'n / 6 - 100' })
  const running = Object.fromEntries(range(6).map((n) => [n, 3]))

  const result = await claim(db, { running, free: 2, slots: 2 })

  assert.partialDeepStrictEqual(result, { lines: [{ taken: 0, hasMore: false }] })
})

test('the jobs without a key take turns with those that have one', async (context) => {
  const [db] = await connect(context)
  await fill(db, 20)
  await fill(db, 20, { key: `'k'` })
  const keys = []
  for (const _ of range(4)) keys.push(...(await claim(db, { slots: 1 })).keys)
  assert.deepEqual(keys, ['', 'k', '', 'k'])
})

test('a claim counts the jobs of a concurrent claim against the limit', async (context) => {
  const [one, other] = await connect(context)
  await fill(one, 2, { key: `'k'` })
  await one.query('begin')
  assert.deepEqual((await claim(one, LIMITED)).keys, ['k'])
  await fill(other, 1, { key: `'k'` })

  const second = claim(other, LIMITED)
  const isWaiting = `select from pg_locks where pid = $1 and not granted`
  await eventually(
    async () => (await one.query(isWaiting, [Object(other).processID])).rowCount === 1,
  )
  await one.query('commit')

  assert.deepEqual((await second).keys, [])
})

test('a claim of several lines leaves out one whose name is locked', async (context) => {
  const [one, other] = await connect(context)
  await fill(one, 2, { key: 'n' })
  await fill(one, 1, { name: 'free', key: `'free'` })
  await one.query('begin')
  await claim(one, { ...LIMITED, slots: 1 })

  const { keys, lines } = await claim(other, LIMITED, { line: 'free', name: 'free' })

  assert.deepEqual([keys, lines[0]], [['free'], null])
})

test('a claim that meets a key twice stays within the limit', async (context) => {
  const [db] = await connect(context)
  // Users without a tenant share their keys.
  await fill(db, 3, { account: 'n', key: `'k'` })
  await db.query(`update hf.job set tenant = ''`)
  assert.deepEqual((await claim(db, { ...LIMITED, max_per_key: 2 })).keys, ['k', 'k'])
})

test('more turns than one claim merges delay the account behind them by one claim', async (context) => {
  const [db] = await connect(context)
  await fill(db, 15_000, { account: `'paused'` })
  await db.query('update hf.job set priority = 0')
  await fill(db, 1, { account: `'small'`, key: `'small'` })
  const request = { room: { paused: 0 } }

  const [first, second] = [await claim(db, request), await claim(db, request)]

  assert.partialDeepStrictEqual(first, { keys: [], lines: [{ hasMore: true }] })
  assert.deepEqual(second.keys, ['small'])
})

test('a claim does not read what a limit, a pause or a newer version holds back', async (context) => {
  const [db] = await connect(context)
  await fill(db, 1_000, { key: `'full'` })
  await fill(db, 1_000, { account: `'paused'`, key: 'n' })
  await fill(db, 1_000, { version: 2 })
  const request = { ...LIMITED, room: { paused: 0 } }
  assert.deepEqual((await claim(db, request)).keys, ['full'])
  await fill(db, 1, { key: `'free'` })
  const countReads = async (): Promise<number> =>
    (
      await db.query(`
        select sum(idx_tup_fetch + seq_tup_read)::int as rows
        from pg_stat_xact_user_tables
        where relname in ('job', 'job_turn')`)
    ).rows[0].rows

  await db.query('begin')
  const before = await countReads()
  assert.deepEqual((await claim(db, request)).keys, ['free'])
  const rows = (await countReads()) - before

  assert.ok(rows < 50, `${rows} rows`)
  assert.equal((await claim(db, { version: 2 })).keys.length, 5)
})

/** Counts the entries that the open transaction has read in the indexes of jobs, including those of dead rows. */
async function countEntries(db: Client): Promise<number> {
  const { rows } = await db.query(`
    select sum(pg_stat_get_xact_tuples_returned(indexrelid))::int as entries
    from pg_index
    where indrelid = 'hf.job'::regclass`)
  return rows[0].entries
}

const LOCKED_LANES = {
  'without a key': [`''`, {}],
  'with a key': [`'k'`, {}],
  'whose key is at its limit': [
    `'k'`,
    // The earlier jobs count as ended.
    { ...LIMITED, max_per_key: 5, leases_from_ms: 1e15, ended: [{ scope: '["main","","k"]' }] },
  ],
} as const

for (const [name, [key, request]] of Object.entries(LOCKED_LANES))
  test(`a locked job ${name} makes no claim read the jobs that have started since`, async (context) => {
    const [db, application] = await connect(context)
    await fill(db, 200, { key })
    await application.query('begin; select from hf.job order by wake_at limit 1 for update')
    for (const _ of range(30)) assert.equal((await claim(db, request)).keys.length, 5)

    await db.query('begin')
    const before = await countEntries(db)
    assert.equal((await claim(db, request)).keys.length, 5)
    const entries = (await countEntries(db)) - before
    await db.query('commit')

    assert.ok(entries < 30, `${entries} entries`)
    await assertCovered(db, 'job')
    await application.query('commit')
    await db.query(
      'update hf.job_turn set turn_at = least(turn_at, now()), from_at = least(from_at, now())',
    )
    await claim(db, { ...request, slots: 1 })
    const first = await db.query('select status from hf.job order by enqueued_at limit 1')
    assert.deepEqual(first.rows, [{ status: 'running' }])
  })

test('a claim chooses a job once, although two of its turns lead to it', async (context) => {
  const [db] = await connect(context)
  await fill(db, 2)
  await db.query(`
    insert into hf.job_turn (turn_at, from_at, until_at, rank, version, has_keys, line, account, tenant, key)
    select now(), wake_at, wake_at, 0, 1, false, name, '', '', '' from hf.job`)

  assert.partialDeepStrictEqual(await claim(db, {}), { lines: [{ taken: 2 }] })
})

test('a claim does not wait for a circuit breaker that a transaction has locked', async (context) => {
  const [db, application] = await connect(context)
  const scopes = ['a', 'b', 'c'].map((key) => JSON.stringify(['main', '', key]))
  await db.query(
    `insert into hf.job_breaker select unnest($1::text[]), 5, now(), now() + interval '1 day'`,
    [scopes],
  )
  await fill(db, 1, { key: `'c'` })
  await application.query('begin; update hf.job_breaker set retry_at = now()')
  await db.query(`set lock_timeout = '2s'`)
  const ended = [
    { scope: scopes[0], has_succeeded: true, failures: 0 },
    { scope: scopes[1], has_succeeded: false, failures: 1 },
  ]

  const { keys } = await claim(db, {
    ...LIMITED,
    breaker_failures: 5,
    breaker_cooldown_ms: 1,
    ended,
  })

  assert.deepEqual(keys, ['c'])
})
