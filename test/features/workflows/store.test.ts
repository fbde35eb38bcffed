/**
 * Tests the statements of the workflow worker on PostgreSQL: how many rows they read, and how checkpoints
 * behave in a group.
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { connectPostgres } from '../../../packages/holdfast/src/adapters/index.ts'
import { type Database, migrate, openDatabase } from '../../../packages/holdfast/src/db/index.ts'
import { HoldfastError } from '../../../packages/holdfast/src/base/errors/index.ts'
import { type Workflow, workflow } from '../../../packages/holdfast/src/model/index.ts'
import { CheckpointWriter } from '../../../packages/holdfast/src/features/workflows/checkpoint-writer.ts'
import { purgeExpired } from '../../../packages/holdfast/src/features/workflows/retention.ts'
import {
  BATCH_ROWS,
  type Checkpoint,
  claim,
  type ClaimedWorkflow,
  findReadyKeys,
  poll,
  readRequests,
  save,
  saveOrAbort,
  saveUnlocked,
} from '../../../packages/holdfast/src/features/workflows/store.ts'
import {
  nodeClock,
  nodeRandom,
  nodeTimers,
} from '../../../packages/holdfast/src/base/world/index.ts'
import { freshPostgresUrl } from '../../support/databases.ts'
import { ALL_FEATURES } from '../../support/all-features.ts'
import { database as declaration, defaults, Gate, trips } from './rig.ts'

/** The number of sleeping workflows, and also of finished ones. A tenth as many are ready. */
const ROWS = 20_000
const LONG = { timeoutMs: 300_000 }

const trip = workflow(trips, declaration, {
  ...defaults,
  steps: (steps) => steps.sleep('rest', '1h'),
})
const limited = workflow(trips, declaration, {
  ...defaults,
  concurrency: { key: ({ id }) => id, maxPerKey: 100 },
  steps: (steps) => steps.sleep('rest', '1h'),
})

function checkpointWith(state: unknown): Checkpoint {
  return {
    status: 'running',
    definition: '',
    progress: { state, version: 1, steps: [] },
    signals: undefined,
    stuckReason: undefined,
    next: { kind: 'keep', forMs: 60_000 },
  }
}

const checkpoint = checkpointWith('saved')

async function open(poolSize: number): Promise<Database & AsyncDisposable> {
  const pool = connectPostgres({ url: await freshPostgresUrl(), poolSize })
  const database = openDatabase(pool, { clock: nodeClock, timers: nodeTimers, random: nodeRandom })
  await migrate(database, [], ALL_FEATURES)
  await database.query('alter table hf.workflow set (autovacuum_enabled = false)')
  return Object.assign(database, { [Symbol.asyncDispose]: () => database.close() })
}

/** Inserts workflows. `values` are for `status`, `is_ready`, `wake_at` and `expires_at`. */
async function insert(database: Database, count: number, values: string): Promise<void> {
  const text = `insert into hf.workflow (name, id, status, is_ready, wake_at, expires_at)
    select 'trip', gen_random_uuid(), ${values} from generate_series(1, $1)`
  await database.transaction(LONG, (tx) => tx.query(text, [count]))
}

const READY = `'running', true, clock_timestamp(), null`
const DUE = `'running', false, now(), null`
const SLEEPING = `'running', false, now() + interval '1 day', null`
const FINISHED = `'completed', false, null, now() + interval '1 day'`
const EXPIRED = `'completed', false, null, now()`

async function claimFour(database: Database, declared: Workflow = trip) {
  const request = { workflow: declared, owner: 'me', keys: [''], limit: 4, definitions: [] }
  const { claimed } = await claim(database, { ...request, max: undefined })
  const [a, b, c, d] = claimed
  assert.ok(a && b && c && d)
  return [a, b, c, d] as const
}

/** Returns the number of rows and index entries that the single connection has read. */
async function countReads(database: Database): Promise<number> {
  await database.query('select pg_stat_force_next_flush()')
  const { rows } = await database.query<{ n: number }>(
    `select (seq_tup_read + (select sum(idx_tup_read) from pg_stat_user_indexes where relid = t.relid))::int as n
     from pg_stat_user_tables as t where relid = 'hf.workflow'::regclass`,
  )
  return rows[0]?.n ?? 0
}

/** Runs each statement of the worker, and checks how much it reads. */
async function runStatements(database: Database): Promise<void> {
  const bounded = async <T>(name: string, max: number, work: () => Promise<T>): Promise<T> => {
    const before = await countReads(database)
    const result = await work()
    const reads = (await countReads(database)) - before
    assert.ok(reads <= max, `${name} read ${reads} rows`)
    return result
  }
  await bounded('poll', 4 * BATCH_ROWS, () => poll(database, ['trip'], 'me'))
  await bounded('purge', 4 * BATCH_ROWS, () => purgeExpired(database))
  await bounded('keys', 50, () => findReadyKeys(database, 'trip', { after: undefined, limit: 32 }))
  await bounded('limited claim', 300, () => claimFour(database, limited))
  const claimed = await bounded('claim', 50, () => claimFour(database))
  const writes = claimed.map((guard) => ({ guard, checkpoint }))
  const after = (saves: number) => ({
    guard: { ...claimed[0], token: claimed[0].token + saves },
    checkpoint,
  })
  assert.equal((await bounded('group', 20, () => saveUnlocked(database, writes))).size, 4)
  assert.ok(await bounded('save', 100, () => save(database, after(1))))
  assert.ok(await bounded('requests', 100, () => readRequests(database, after(2).guard)))
  await bounded('local step', 5, () => database.queryAll([saveOrAbort(after(2))]))
}

describe('Q1: the statements of the worker do not read a backlog', () => {
  for (const statistics of ['missing', 'from a small table', 'from before the backlog', 'fresh']) {
    test(`with statistics that are ${statistics}`, async () => {
      await using database = await open(1)
      const analyzeIf = async (when: string): Promise<void> => {
        if (statistics === when)
          await database.transaction(LONG, (tx) => tx.query('analyze hf.workflow'))
      }
      // PostgreSQL caches a plan after five executions, here while the table is small.
      for (let round = 0; round < 7; round += 1) {
        await insert(database, 8, READY)
        if (round === 0) await analyzeIf('from a small table')
        await runStatements(database)
      }
      await insert(database, ROWS, SLEEPING)
      await insert(database, ROWS, FINISHED)
      await analyzeIf('from before the backlog')
      for (const values of [READY, DUE, EXPIRED]) await insert(database, ROWS / 10, values)
      await analyzeIf('fresh')

      await runStatements(database)
    })
  }
})

async function openClaimed() {
  const database = await open(4)
  await insert(database, 4, READY)
  return { database, claimed: await claimFour(database) }
}

async function findSaved(
  database: Database,
  claimed: readonly ClaimedWorkflow[],
): Promise<boolean[]> {
  const { rows } = await database.query(
    `select id from hf.workflow where progress->>'state' = 'saved'`,
  )
  return claimed.map(({ id }) => rows.some((row) => row['id'] === id))
}

describe('a group of checkpoints', () => {
  test('G1: it shares a commit, and each row is compared with its own claim', async () => {
    const { database, claimed } = await openClaimed()
    await using _ = database
    const [a, b, c, d] = claimed
    const stale = [
      { ...a, token: 0 },
      { ...a, owner: 'other' },
      { ...a, changes: 1 },
    ]
    const writer = new CheckpointWriter(database)

    const results = await Promise.all(
      [b, ...stale, c, d].map((each) => writer.save(each, checkpoint)),
    )

    assert.deepEqual(results, [true, false, false, false, true, true])
    assert.deepEqual(await findSaved(database, claimed), [false, true, true, true])
    const commits = 'select distinct xmin::text from hf.workflow where id in ($1, $2)'
    assert.equal((await database.query(commits, [c.id, d.id])).rowCount, 1)
  })

  test('G2: a locked row waits alone, and a rejected checkpoint fails alone', async () => {
    const { database, claimed } = await openClaimed()
    await using _ = database
    const [a, b, c, d] = claimed
    using gate = new Gate()
    const lock = database.transaction(LONG, async (tx) => {
      await tx.query('select from hf.workflow where id = $1 for update', [a.id])
      await gate.pass()
    })
    await gate.reached
    const writer = new CheckpointWriter(database)

    const locked = writer.save(a, checkpoint)
    const others = [writer.save(b, checkpoint), writer.save(d, checkpoint)]
    await assert.rejects(writer.save(c, checkpointWith('\0')), { code: 'HF_DB_STATEMENT_FAILED' })

    assert.deepEqual(await Promise.all(others), [true, true])
    assert.deepEqual(await findSaved(database, claimed), [false, true, false, true])
    gate.open()
    await lock
    assert.equal(await locked, true)
  })

  test('G3: it is not written again if its outcome is unknown', async (t) => {
    const { database, claimed } = await openClaimed()
    await using _ = database
    const lost = new HoldfastError('HF_DB_UNREACHABLE', { detail: 'lost', effect: 'unknown' })
    const queryAll = t.mock.method(database, 'queryAll', () => Promise.reject(lost))
    const writer = new CheckpointWriter(database)

    await Promise.all(claimed.map((each) => assert.rejects(writer.save(each, checkpoint), lost)))

    assert.equal(queryAll.mock.callCount(), 2)
  })

  test('R5: a worker that missed the commit of a local step cannot overwrite it', async () => {
    const { database, claimed } = await openClaimed()
    await using _ = database
    const [guard] = claimed
    await database.queryAll([saveOrAbort({ guard, checkpoint })])

    assert.equal(await new CheckpointWriter(database).save(guard, checkpointWith('stale')), false)
    assert.equal(await readRequests(database, guard), undefined)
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

  test('a local step cannot save a workflow that has been deleted', async () => {
    const { database, claimed } = await openClaimed()
    await using _ = database
    await database.query('delete from hf.workflow')

    const statement = saveOrAbort({ guard: claimed[0], checkpoint })
    await assert.rejects(database.queryAll([statement]), /HF0S1/)

    assert.equal((await database.query('select from hf.workflow')).rowCount, 0)
  })
})
