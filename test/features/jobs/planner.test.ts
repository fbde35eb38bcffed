/**
 * The worker's statements read neither a backlog nor what an old snapshot keeps, whatever the statistics say.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job } from 'holdfast'
import { connectPostgres, httpNetwork, jobsIn, nodeWorld } from 'holdfast/node'
import { Client } from 'pg'
import { migrate, openDatabase } from '../../../packages/holdfast/src/db/index.ts'
import { claim } from '../../../packages/holdfast/src/features/jobs/claim.ts'
import { fence, release, renew } from '../../../packages/holdfast/src/features/jobs/lease.ts'
import { limitsOf } from '../../../packages/holdfast/src/features/jobs/limits.ts'
import {
  discover,
  listLanes,
  listTenants,
  poll,
} from '../../../packages/holdfast/src/features/jobs/poll.ts'
import { ALL_FEATURES } from '../../support/all-features.ts'
import { freshPostgresUrl } from '../../support/databases.ts'
import { database, defaults, entries, media } from './rig.ts'

const encode = job(media, database, { ...defaults, concurrency: { max: 2 }, run() {} })
const LONG = { timeoutMs: 60_000 }

const insert = (status: string, offset: string): string => `
  insert into hf.job (name, tenant, id, status, wake_at)
  select 'encode', '', gen_random_uuid(), '${status}', now() + interval '${offset}' from generate_series(1, 2000)`

const READS = `select (seq_tup_read + (select sum(idx_tup_read) from pg_stat_user_indexes where relid = t.relid))::int as n
  from pg_stat_user_tables as t where relid = 'hf.job'::regclass`

for (const isAnalyzed of [false, true]) {
  test(`each statement reads few rows with the plan for an empty table${isAnalyzed ? ' that was analyzed' : ''}`, async (t) => {
    const url = await freshPostgresUrl()
    const db = openDatabase(connectPostgres({ url, poolSize: 1 }), nodeWorld(httpNetwork()))
    const dump = new Client(url)
    t.after(() => Promise.all([db.close(), dump.end()]))
    await Promise.all([migrate(db, [], ALL_FEATURES), dump.connect()])
    await db.query('alter table hf.job set (autovacuum_enabled = off)')
    if (isAnalyzed) await db.query('analyze hf.job')
    const excessive: string[] = []
    const countReads = async (): Promise<number> => {
      await db.query('select pg_stat_force_next_flush()')
      return (await db.query<{ n: number }>(READS)).rows[0]?.n ?? 0
    }
    const measure = async <T>(name: string, work: () => Promise<T>): Promise<T> => {
      const before = await countReads()
      const value = await work()
      const reads = (await countReads()) - before
      if (reads > 200) excessive.push(`${name} read ${reads}`)
      return value
    }
    const runTwoJobs = async (): Promise<void> => {
      const worker = { id: 'me', running: [] }
      const { timersFromMs } = await poll(db, ['encode'], -Infinity, worker)
      const seen = await discover(db, undefined)
      await jobsIn(db).enqueueMany(encode, entries(2))
      await db.query(insert('scheduled', '0').replace('2000', '1'))
      await measure('poll', () => poll(db, ['encode'], timersFromMs, worker))
      const { lanes } = await measure('discover', () => discover(db, seen))
      const request = {
        job: encode,
        limits: limitsOf(encode, 1),
        owner: 'me/1',
        lanes,
        local: [],
        timersFromMs,
      }
      const { taken } = await measure('claim', () => claim(db, request))
      const [one, other] = taken
        .flatMap(({ jobs }) => jobs)
        .map((each) => Object.assign(each, { progress: null }))
      assert.ok(one && other)
      assert.deepEqual(await measure('renew', () => renew(db, [one], 50_000)), ['held'])
      await measure('complete', () => db.queryAll([fence(one, { kind: 'complete', json: null })]))
      await measure('release', () => release(db, other, { status: 'failed' }))
    }
    const sweep = async (): Promise<void> => {
      await measure('sweep', () => poll(db, ['encode'], -Infinity, { id: 'me', running: [] }))
      await measure('tenants', () => listTenants(db, 'encode', ''))
      await measure('lanes', () => listLanes(db, 'encode', [{ tenant: '', rank: -1_000, key: '' }]))
    }

    await sweep()
    await runTwoJobs()
    for (const status of ['ready', 'scheduled']) await db.query(insert(status, '1 hour'), [], LONG)
    await sweep()
    await dump.query('begin isolation level repeatable read; select 1')
    await db.query(insert('scheduled', '-1 hour'), [], LONG)
    for (const status of ['ready', 'running', 'completed'])
      await db.query('update hf.job set status = $1 where wake_at < now()', [status], LONG)
    await runTwoJobs()

    assert.deepEqual(excessive, [])
  })
}
