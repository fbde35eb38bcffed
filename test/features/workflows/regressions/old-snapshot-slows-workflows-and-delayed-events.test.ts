/**
 * While an old snapshot existed, each statement of the workflow worker read the index entries of all workflows
 * that had run since. The tests drive these statements on one connection, with a manual clock.
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { Client } from 'pg'
import { connectPostgres } from '../../../../packages/holdfast/src/adapters/index.ts'
import {
  nodeClock,
  nodeRandom,
  nodeTimers,
} from '../../../../packages/holdfast/src/base/world/index.ts'
import { type Database, migrate, openDatabase } from '../../../../packages/holdfast/src/db/index.ts'
import {
  cancelWorkflow,
  retryWorkflow,
} from '../../../../packages/holdfast/src/features/workflows/index.ts'
import { measureWorkflows } from '../../../../packages/holdfast/src/features/workflows/measure.ts'
import { purgeExpired } from '../../../../packages/holdfast/src/features/workflows/retention.ts'
import { ScanBounds } from '../../../../packages/holdfast/src/features/workflows/scan-bounds.ts'
import {
  type Checkpoint,
  claim,
  type ClaimedWorkflow,
  save,
} from '../../../../packages/holdfast/src/features/workflows/store.ts'
import { type Workflow, workflow, service } from '../../../../packages/holdfast/src/model/index.ts'
import { ALL_FEATURES } from '../../../support/all-features.ts'
import { freshPostgresUrl } from '../../../support/databases.ts'
import { database as declaration, defaults, trips } from '../rig.ts'

const FINISHED_WORKFLOWS = 3_000
const LONG = { timeoutMs: 60_000 }

const trip = workflow(trips, declaration, {
  ...defaults,
  steps: (steps) => steps.sleep('rest', '1h'),
})
const limited: Workflow = { ...trip, concurrency: { ...trip.concurrency, maxPerKey: 2 } }
const declared = service(trips, declaration, { workflows: [trip], handlers: { run: () => {} } })

const insertReady = (id: string, key = 'k1', wakeAt = 'clock_timestamp()'): string =>
  `insert into hf.workflow (name, id, key, status, is_ready, wake_at) values ('trip', '${id}', '${key}', 'running', true, ${wakeAt})`

/** Takes workflows through every index. Their times lie in the past, as if they had run an hour ago. */
const runWorkflows = (keys: number): readonly string[] => [
  `insert into hf.workflow (name, id, key, status, is_ready, wake_at)
   select 'trip', n, 'k' || n % ${keys}, 'running', true, now() - interval '1 hour' from generate_series(1, ${FINISHED_WORKFLOWS}) as n`,
  `update hf.workflow set is_woken = true`,
  `update hf.workflow set is_ready = false, owner = 'other/1'`,
  `update hf.workflow set status = 'completed', owner = null, wake_at = null, expires_at = now() - interval '1 hour'`,
  'delete from hf.workflow',
]

async function readCounters(database: Database): Promise<number> {
  await database.query('select pg_stat_force_next_flush()')
  const { rows } = await database.query<{ n: number }>(
    `select (seq_tup_read + idx_tup_fetch + (select sum(idx_tup_read) from pg_stat_user_indexes where relid = t.relid))::int as n
           from pg_stat_user_tables as t where relid = 'hf.workflow'::regclass`,
  )
  return rows[0]?.n ?? 0
}

async function open({ hasSnapshot = true, keys = 2 } = {}) {
  const url = await freshPostgresUrl()
  const world = { clock: nodeClock, timers: nodeTimers, random: nodeRandom }
  const database = openDatabase(connectPostgres({ url, poolSize: 1 }), world)
  await migrate(database, [], ALL_FEATURES)
  const [dump, other] = [new Client(url), new Client(url)]
  await Promise.all([dump.connect(), other.connect()])
  if (hasSnapshot) await dump.query('begin isolation level repeatable read; select 1')
  for (const text of runWorkflows(keys)) await database.query(text, [], LONG)
  let nowMs = 0
  const bounds = new ScanBounds(database, { ...nodeClock, monotonicMs: () => nowMs }, ['trip'])
  const poll = () => bounds.poll('me')
  await poll()
  return {
    database,
    other,
    bounds,
    poll,
    advance: (ms: number) => void (nowMs += ms),
    /** Claims as the worker does. */
    async claim(which: Workflow = trip): Promise<readonly ClaimedWorkflow[]> {
      await bounds.refresh()
      const ready = await bounds.findKeys('trip', { after: undefined, limit: 32 })
      if (ready.length === 0) return []
      const request = {
        workflow: which,
        owner: 'me/1',
        keys: ready,
        limit: 32,
        max: undefined,
        definitions: [],
      }
      const claims = await claim(database, { ...request, ...bounds.forClaim('trip') })
      bounds.recordClaim('trip', ready, claims)
      return claims.claimed
    },
    /** Returns the index entries and heap rows that `work` reads in `hf.workflow`. */
    async countReads(work: () => Promise<unknown>): Promise<number> {
      const before = await readCounters(database)
      await work()
      return (await readCounters(database)) - before
    },
    async [Symbol.asyncDispose]() {
      await Promise.all([dump.end(), other.end(), database.close()])
    },
  }
}

const idsOf = (claimed: readonly ClaimedWorkflow[]): string[] =>
  claimed.map(({ id }) => id).toSorted()

function checkpoint(next: Checkpoint['next'], stuckReason?: string): Checkpoint {
  const progress = { state: {}, version: 1, steps: [] }
  return { status: 'running', definition: '', progress, signals: undefined, stuckReason, next }
}

for (const variant of [{ hasSnapshot: false }, { keys: 2 }, { keys: FINISHED_WORKFLOWS }]) {
  test(`no statement reads the entries of finished workflows: ${JSON.stringify(variant)}`, async () => {
    await using rig = await open(variant)
    const { database, bounds } = rig
    // The first count of claims after a full scan has no bounds.
    await database.query(insertReady('first'))
    await rig.claim(limited)
    const statements = {
      claim: async () => assert.equal((await rig.claim()).length, 1),
      'limited claim': async () => assert.equal((await rig.claim(limited)).length, 1),
      poll: rig.poll,
      purge: () => purgeExpired(database, bounds.times.expiredFromMs),
      metrics: () => measureWorkflows(database, declared, LONG.timeoutMs, bounds),
    }

    for (const [index, [name, run]] of Object.entries(statements).entries()) {
      await database.query(insertReady(name, `k${index}`))
      const reads = await rig.countReads(run)
      assert.ok(reads <= 40, `${name} read ${reads} entries and rows`)
    }
    await rig.poll()
    assert.deepEqual(await statements.metrics(), {
      workflows: [{ workflow: 'trip', running: 6, compensating: 0, stuck: 0 }],
    })
  })
}

describe('the bounds hide no workflow', () => {
  test('B1: a start that commits late, or whose clock is behind, is claimed at once', async () => {
    await using rig = await open()
    await rig.other.query(`begin; ${insertReady('late')}`)
    await rig.database.query(insertReady('early'))
    assert.deepEqual(idsOf(await rig.claim()), ['early'])
    await rig.poll()

    await rig.other.query(`commit; ${insertReady('behind', 'k1', `now() - interval '1 day'`)}`)

    assert.deepEqual(idsOf(await rig.claim()), ['behind', 'late'])
  })

  test('B1: so is a workflow that is released, retried, canceled or due', async () => {
    await using rig = await open()
    const { database } = rig
    for (const id of ['a', 'b', 'c', 'd']) await database.query(insertReady(id))
    const [a, b, c, d] = await rig.claim()
    assert.ok(a && b && c && d)
    await save(database, { guard: a, checkpoint: checkpoint({ kind: 'release', wakeAtMs: 0 }) })
    for (const guard of [b, c])
      await save(database, {
        guard,
        checkpoint: checkpoint({ kind: 'release', wakeAtMs: undefined }, 'stuck'),
      })
    assert.deepEqual(idsOf(await rig.claim()), [a.id])

    await retryWorkflow(database, b, { actor: 'ann' })
    await cancelWorkflow(database, c, 'canceled')
    await database.query('update hf.workflow set wake_at = now() where id = $1', [d.id])
    await rig.poll()

    assert.deepEqual(idsOf(await rig.claim()), idsOf([b, c, d]))
  })

  test('B2: a workflow that was locked during a claim is claimed later', async () => {
    await using rig = await open()
    for (const id of ['locked', 'next']) await rig.database.query(insertReady(id))
    await rig.other.query(`begin; select from hf.workflow where id = 'locked' for update`)
    assert.deepEqual(idsOf(await rig.claim()), ['next'])
    await rig.poll()
    await rig.other.query('commit')

    assert.deepEqual(idsOf(await rig.claim()), ['locked'])
  })

  test('B3: copied workflows are found with a change of ownership, and others within a minute', async () => {
    await using rig = await open()
    const copy = (id: string) =>
      rig.database.query(`insert into hf.workflow (name, id, status, is_ready, wake_at, xid)
        values ('trip', '${id}-ready', 'running', true, '2020-01-01', '3'), ('trip', '${id}-timer', 'running', false, '2020-01-01', '3')`)
    const pollAndClaim = async (): Promise<string[]> =>
      idsOf(await rig.poll().then(() => rig.claim()))
    await copy('moved')
    assert.deepEqual(await pollAndClaim(), [])

    await rig.database.query(`insert into hf.shard_bucket values (1, 'owned', 1)`)
    assert.deepEqual(await pollAndClaim(), ['moved-ready', 'moved-timer'])
    await copy('edited')
    rig.advance(60_000)
    assert.deepEqual(await pollAndClaim(), ['edited-ready', 'edited-timer'])
  })

  test('R4: a limit counts old claims, and those of other instances', async () => {
    await using rig = await open()
    await rig.database.query(insertReady('old'))
    assert.deepEqual(idsOf(await rig.claim(limited)), ['old'])
    await rig.database.query(insertReady('unrelated', 'k2'))
    await rig.claim(limited)
    await rig.database.query(insertReady('elsewhere'))
    const request = { workflow: limited, owner: 'other/2', keys: ['k1'], limit: 1, definitions: [] }
    await claim(rig.database, { ...request, max: undefined })
    await rig.database.query(insertReady('waiting'))

    for (let round = 0; round < 3; round += 1) assert.deepEqual(await rig.claim(limited), [])
    await rig.database.query(`delete from hf.workflow where id = 'old'`)
    assert.deepEqual(idsOf(await rig.claim(limited)), ['waiting'])
  })

  test('a backlog of more keys than have bounds is claimed completely', async () => {
    await using rig = await open()
    await rig.database.query(`insert into hf.workflow (name, id, key, status, is_ready, wake_at)
      select 'trip', n, n, 'running', true, clock_timestamp() from generate_series(1, 1100) as n`)
    let claimed = 0
    for (let round = 0; round < 40; round += 1) claimed += (await rig.claim()).length
    await rig.poll()

    assert.deepEqual([claimed, rig.bounds.allKeys], [1_100, []])
  })
})
