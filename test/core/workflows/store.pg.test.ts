/**
 * Tests the statements that save a run on PostgreSQL: how many rows they read, and how saves behave in a group.
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { connectPostgres } from '../../../src/core/db/postgres/pool.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../../src/core/base/world/node.ts'
import type { Database } from '../../../src/core/db/database.ts'
import { migrate } from '../../../src/core/schema/migrate.ts'
import { openDatabase } from '../../../src/core/db/create-database.ts'
import { isFenced } from '../../../src/core/queue/classify-error.ts'
import type { Lease } from '../../../src/core/queue/kind.ts'
import { GroupCommit } from '../../../src/core/queue/group-commit.ts'
import { toJournal } from '../../../src/core/workflows/stored-journal.ts'
import {
  readInbox,
  type Save,
  SAVE_GROUP,
  toGroupWrite,
  type SaveOptions,
  toSave,
  toStatements,
} from '../../../src/core/workflows/store.ts'
import { ALL_FEATURES } from '../../support/all-features.ts'
import { freshPostgresUrl } from '../../support/databases.ts'
import { flushStatistics } from '../../support/statistics.ts'
import { declare } from './planner-rig.ts'
import { Gate } from './rig.ts'

const LONG = { timeoutMs: 300_000 }
const inbox = { wakes: 0, cancelReason: null, events: [] }
const { job } = declare(async () => {})

/** Returns the save of a journal whose only step has this output. */
function saveOf(lease: Lease, options: Partial<SaveOptions> = {}, output = 'saved'): Save {
  const entry = { name: 'a', kind: 'transaction', position: 0, startedAtMs: 0, output } as const
  return toSave(toJournal(JSON.stringify({ cycle: 0, entries: [entry] }), null), {
    lease,
    commits: 0,
    job,
    priority: 0,
    inbox,
    next: { kind: 'continue', wakeAtMs: Infinity },
    dependsOnEvents: false,
    timeoutMs: undefined,
    nowMs: 0,
    parked: { sinceMs: 0, untilMs: 0 },
    ...options,
  })
}

function write(database: Database, save: Save): Promise<unknown> {
  return database.queryAll(toStatements(save), { isAtomic: true })
}

async function open(poolSize: number): Promise<Database & AsyncDisposable> {
  const pool = connectPostgres({ url: await freshPostgresUrl(), poolSize })
  const database = openDatabase(pool, { clock: nodeClock, timers: nodeTimers, random: nodeRandom })
  await migrate(database, [], ALL_FEATURES)
  await database.query('alter table hf.job set (autovacuum_enabled = false)')
  return Object.assign(database, { [Symbol.asyncDispose]: () => database.close() })
}

/** Inserts claimed runs, and returns the leases of four. */
async function insert(database: Database, count = 4) {
  const text = `with added as (insert into hf.job (name, tenant, id, status, owner, wake_at)
      select $1, '', gen_random_uuid(), 'running', 'me', now() from generate_series(1, $2) returning *)
    select name, tenant, id::text, owner, bucket from added limit 4`
  const [a, b, c, d] = (await database.query<Lease>(text, [job.name, count], LONG)).rows
  assert.ok(a && b && c && d)
  return [a, b, c, d] as const
}

/** Returns the number of rows and index entries that the single connection has read. */
async function countReads(database: Database): Promise<number> {
  await flushStatistics(database)
  const { rows } = await database.query<{ n: number }>(
    `select (seq_tup_read + (select sum(idx_tup_read) from pg_stat_user_indexes where relid = t.relid))::int as n
     from pg_stat_user_tables as t where relid = 'hf.job'::regclass`,
  )
  return rows[0]?.n ?? 0
}

/** Runs each statement for new runs, and checks how much it reads. */
async function runStatements(database: Database): Promise<void> {
  const bounded = async <T>(name: string, max: number, work: () => Promise<T>): Promise<T> => {
    const before = await countReads(database)
    const result = await work()
    const reads = (await countReads(database)) - before
    assert.ok(reads <= max, `${name} read ${reads} rows`)
    return result
  }
  const leases = await insert(database)
  const [lease] = leases
  const saves = leases.map((each) => saveOf(each))
  const group = new GroupCommit(database, SAVE_GROUP)
  const saveAll = () => Promise.all(saves.map((each) => group.write(toGroupWrite(each))))
  assert.deepEqual(await bounded('group', 20, saveAll), [true, true, true, true])
  await bounded('save', 5, () => write(database, saveOf(lease, { commits: 1 })))
  assert.ok(await bounded('inbox', 5, () => readInbox(database, lease, 2, inbox)))
  const next = {
    kind: 'again',
    input: { text: '{}', passedText: '{}', parsed: {} },
    wakeAtMs: 0,
  } as const
  await bounded('again', 100, () => write(database, saveOf(lease, { commits: 2, next })))
}

describe('the statements of a run do not read a backlog', () => {
  for (const statistics of ['missing', 'from a small table', 'fresh']) {
    test(`with statistics that are ${statistics}`, async () => {
      await using database = await open(1)
      const analyzeIf = async (when: string): Promise<void> => {
        if (statistics === when) await database.query('analyze hf.job', [], LONG)
      }
      await insert(database)
      await analyzeIf('from a small table')
      // PostgreSQL caches a plan after five executions, here while the table is small.
      for (let round = 0; round < 7; round += 1) await runStatements(database)
      await insert(database, 10_000)
      await analyzeIf('fresh')

      await runStatements(database)
    })
  }
})

async function findSaved(database: Database, leases: readonly Lease[]): Promise<boolean[]> {
  const { rows } = await database.query(`select id::text from hf.job where commits > 0`)
  return leases.map(({ id }) => rows.some((row) => row['id'] === id))
}

describe('a save', () => {
  test('shares a commit in a group, and is compared with its own row', async () => {
    await using database = await open(4)
    const leases = await insert(database)
    const [a, b, c, d] = leases
    const stale = [
      saveOf(a, { commits: 1 }),
      saveOf({ ...a, owner: 'other' }),
      saveOf(a, { inbox: { ...inbox, cancelReason: 'canceled' } }),
      saveOf(a, { inbox: { ...inbox, wakes: 1 }, dependsOnEvents: true }),
    ]
    const group = new GroupCommit(database, SAVE_GROUP)

    const results = await Promise.all(
      [saveOf(b), ...stale, saveOf(c), saveOf(d)].map((each) => group.write(toGroupWrite(each))),
    )

    assert.deepEqual(results, [true, false, false, false, false, true, true])
    assert.deepEqual(await findSaved(database, leases), [false, true, true, true])
    const commits = 'select distinct xmin::text from hf.job where id in ($1, $2)'
    assert.equal((await database.query(commits, [c.id, d.id])).rowCount, 1)
  })

  test('whose row is locked, or that is rejected, neither blocks nor fails later ones', async () => {
    await using database = await open(4)
    const leases = await insert(database)
    const [a, b, c, d] = leases
    using gate = new Gate()
    const lock = database.transaction(LONG, async (tx) => {
      await tx.query('select from hf.job where id = $1 for update', [a.id])
      await gate.pass()
    })
    await gate.reached
    const group = new GroupCommit(database, SAVE_GROUP)
    const rejected = saveOf(c, { next: { kind: 'finish', result: 'not JSON' } })

    assert.equal(await group.write(toGroupWrite(rejected)), false)
    const results = await Promise.all(
      [saveOf(a), saveOf(b), saveOf(d)].map((each) => group.write(toGroupWrite(each))),
    )

    assert.deepEqual(results, [false, true, true])
    assert.deepEqual(await findSaved(database, leases), [false, true, false, true])
    gate.open()
    await lock
  })

  for (const [where, padding] of [
    ['in the row', ''],
    ['archived', 'x'.repeat(9_000)],
  ]) {
    test(`saves-are-fenced: can be repeated, but cannot overwrite a commit that the worker has missed (${where})`, async () => {
      await using database = await open(1)
      const [lease] = await insert(database)
      for (let times = 0; times < 2; times += 1)
        await write(database, saveOf(lease, {}, `saved${padding}`))

      await assert.rejects(write(database, saveOf(lease, {}, `stale${padding}`)), isFenced)
      assert.equal(await readInbox(database, lease, 0, inbox), undefined)
    })
  }

  test('fails for a run that has been deleted', async () => {
    await using database = await open(1)
    const [lease] = await insert(database)
    await database.query('delete from hf.job')

    await assert.rejects(write(database, saveOf(lease)), isFenced)

    assert.equal((await database.query('select from hf.job')).rowCount, 0)
  })
})

test('a callback that throws does not turn a commit into a failure', async () => {
  await using database = await open(1)
  let calls = 0
  const result = await database.transaction(LONG, async (tx) => {
    await tx.query('select 1')
    tx.afterCommit(() => assert.fail('a bug'))
    tx.afterCommit(() => (calls += 1))
    return 'committed'
  })

  assert.deepEqual([result, calls], ['committed', 1])
})
