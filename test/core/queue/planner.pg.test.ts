/**
 * The worker's statements read neither a backlog nor what an old snapshot keeps, whatever the statistics say.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { test } from 'node:test'
import { job } from 'holdfast'
import { connectPostgres } from '../../../src/core/db/postgres/pool.ts'
import { httpNetwork } from '../../../src/calls/http/network.ts'
import { nodeWorld } from '../../../src/core/base/world/node.ts'
import { Client } from 'pg'
import { migrate } from '../../../src/core/schema/migrate.ts'
import { openDatabase } from '../../../src/core/db/create-database.ts'
import { claim } from '../../../src/core/queue/claim.ts'
import { renew } from '../../../src/core/queue/heartbeat.ts'
import type { ClaimedItem } from '../../../src/core/queue/kind.ts'
import { measureQueues } from '../../../src/core/queue/measure.ts'
import { release } from '../../../src/core/queue/transitions.ts'
import { poll } from '../../../src/core/queue/poll.ts'
import { fence, toCompletion } from '../../../src/core/jobs/lease.ts'
import { withFenceSettings } from '../../../src/core/jobs/lock-waits.ts'
import { JOB_TABLE } from '../../../src/core/jobs/worker.ts'
import { ALL_FEATURES } from '../../support/all-features.ts'
import { freshPostgresUrl } from '../../support/databases.ts'
import { byLevel } from '../../support/level.ts'
import { flushStatistics } from '../../support/statistics.ts'
import { database, defaults, entries, media } from '../jobs/rig.ts'
import { holdfast } from '../../support/holdfast.ts'

const encode = job(media, database, { ...defaults, concurrency: { max: 2 }, run() {} })
const SWEEP = {
  queues: [{ name: 'encode', version: 1 }],
  fromMs: -Infinity,
  worker: 'me',
  running: [],
  mayTakeOver: true,
}
const LONG = { timeoutMs: 60_000 }

const insert = (status: string, offset: string, account = `''`, key = `''`): string => `
  insert into hf.job (name, tenant, id, status, wake_at, account, key)
  select 'encode', '', gen_random_uuid(), '${status}', now() + interval '${offset}', ${account}, ${key} from generate_series(1, 2000) as n`

const INSERT_NEWER = `
  insert into hf.job (name, tenant, id, status, wake_at, version)
  select 'encode', '', gen_random_uuid(), 'ready', clock_timestamp(), 2 from generate_series(1, 1500)`

const READS = `select sum(seq_tup_read + (select sum(idx_tup_read) from pg_stat_user_indexes where relid = t.relid))::int as n
  from pg_stat_user_tables as t where relname like 'job%'`

for (const isAnalyzed of [false, true]) {
  test(`each statement reads few rows with the plan for an empty table${isAnalyzed ? ' that was analyzed' : ''}`, async (t) => {
    const url = await freshPostgresUrl()
    const db = openDatabase(connectPostgres({ url, poolSize: 1 }), nodeWorld(httpNetwork()))
    const dump = new Client(url)
    t.after(() => Promise.all([db.close(), dump.end()]))
    await Promise.all([migrate(db, [], ALL_FEATURES), dump.connect()])
    for (const table of ['job', 'job_turn']) {
      await db.query(`alter table hf.${table} set (autovacuum_enabled = off)`)
      if (isAnalyzed) await db.query(`analyze hf.${table}`)
    }
    const excessive: string[] = []
    const countReads = async (): Promise<number> => {
      await flushStatistics(db)
      return (await db.query<{ n: number }>(READS)).rows[0]?.n ?? 0
    }
    const measure = async <T>(name: string, work: () => Promise<T>): Promise<T> => {
      const before = await countReads()
      const value = await work()
      const reads = (await countReads()) - before
      if (reads > 200) excessive.push(`${name} read ${reads}`)
      return value
    }
    const claimJobs = (slots: number, request: object, completions: readonly string[] = []) => {
      const line = { line: 'encode', name: 'encode', version: 1, slots, free: 20, is_shared: true }
      const lines = [{ ...line, max: 100, max_per_key: 100, breaker_failures: 5, ...request }]
      const shared = { owner: randomUUID(), leaseMs: 15_000, mayStartSuspect: true }
      return claim<ClaimedItem>(db, JOB_TABLE, { ...shared, slots, lines, completions })
    }
    const runJobs = async (): Promise<void> => {
      const { timersFromMs, firstTurns, nowMs } = await poll(db, JOB_TABLE, SWEEP)
      const cursors = { from_ms: firstTurns[0]?.firstMs ?? nowMs, leases_from_ms: timersFromMs }
      await measure('enqueue', () => holdfast.in(db).jobs.enqueueMany(encode, entries(3)))
      await db.query(insert('scheduled', '0').replace('2000', '1'))
      await measure('poll', () => poll(db, JOB_TABLE, { ...SWEEP, fromMs: timersFromMs }))
      const { items } = await measure('claim', () => claimJobs(3, cursors))
      const [one, other, third] = items.map((each) =>
        'owner' in each ? { ...each, progress: null, commits: 0, leaseMs: 15_000 } : undefined,
      )
      assert.ok(one && other && third)
      assert.deepEqual(await measure('renew', () => renew(db, JOB_TABLE, [one], 1)), [
        { state: 'held', wakes: 0 },
      ])
      // PostgreSQL keeps the plan of the sixth execution.
      const commit = withFenceSettings([fence(one, ['commit'], 'update')], 5_000)
      for (let count = 0; count < 6; count += 1) await measure('commit', () => db.queryAll(commit))
      await measure('complete', () => db.queryAll([fence(one, ['complete', null])]))
      await measure('release', () => release(db, 'job', other, { status: 'failed' }))
      const ended = [{ scope: '', has_succeeded: true, failures: 0 }]
      const { completed } = await measure('complete and wake', () =>
        claimJobs(0, { ...cursors, ended }, [toCompletion(third, null)]),
      )
      assert.deepEqual(completed, [1])
    }

    await runJobs()
    // A backlog of a newer version is not read.
    await db.query(`update hf.job set status = 'completed' where status = 'ready'`)
    await db.query('delete from hf.job_turn')
    await db.query(INSERT_NEWER, [], LONG)
    await runJobs()
    await db.query('delete from hf.job where version = 2')
    for (const status of ['ready', 'scheduled']) await db.query(insert(status, '1 hour'), [], LONG)
    await db.query(insert('ready', '1 hour', 'n'), [], LONG)
    await db.query(insert('ready', '1 hour', `''`, 'n'), [], LONG)
    await measure('sweep', () => poll(db, JOB_TABLE, SWEEP))
    await runJobs()
    await dump.query('begin isolation level repeatable read; select 1')
    await db.query(insert('scheduled', '-1 hour'), [], LONG)
    for (const status of ['ready', 'running', 'completed'])
      await db.query('update hf.job set status = $1 where wake_at < now()', [status], LONG)
    // The snapshot also keeps the turns, which have been taken before the margin for commits.
    await db.query('delete from hf.job_turn')
    await db.query('select pg_sleep(2)')
    await runJobs()

    assert.deepEqual(excessive, [])
  })
}

test('a measurement finds a stuck job without reading the delayed ones', async (t) => {
  const url = await freshPostgresUrl()
  const db = openDatabase(connectPostgres({ url, poolSize: 1 }), nodeWorld(httpNetwork()))
  t.after(() => db.close())
  await migrate(db, [], ALL_FEATURES)
  await measureQueues(db, 'job', [encode], LONG.timeoutMs)
  await db.query(
    `insert into hf.job (name, tenant, id, status, wake_at, retrying_since, setback_at)
     select 'encode', '', gen_random_uuid(), 'scheduled', now() + n * interval '1 second', now(), now() + (n / $1) * interval '1 hour'
     from generate_series(1, $1::int) as n`,
    [byLevel({ push: 5_000, full: 200_000 })],
    LONG,
  )

  const [counts] = await measureQueues(db, 'job', [encode], LONG.timeoutMs)

  await flushStatistics(db)
  const reads = (await db.query<{ n: number }>(READS)).rows[0]?.n ?? 0
  assert.equal(counts?.stuck, 1)
  assert.ok(reads >= 1_000 && reads < 1_200, `read ${reads}`)
})
