/**
 * Tests periodic maintenance: inbox rows that are retained for a year must not slow down the purge
 * of rows that are retained for a week, and orphaned events must be reported.
 *
 * Each delete runs under `EXPLAIN ANALYZE` on a real PostgreSQL server, to count the inbox blocks
 * that it scans.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import type { Database } from '../../../src/core/db/database.ts'
import { Maintenance } from '../../../src/core/events/relay/maintenance.ts'
import { eventOrphans } from '../../../src/core/events/relay/orphans.ts'
import { findOrphanedWork } from '../../../src/core/queue/orphans.ts'
import { postgres } from '../../support/databases.ts'
import {
  eventDatabase,
  eventSystem,
  manualWorld,
  createTestContext,
  until,
} from '../../support/event-world.ts'

interface Plan {
  readonly 'Node Type': string
  readonly 'Shared Hit Blocks': number
  readonly 'Shared Read Blocks': number
  readonly 'Actual Rows': number
  readonly Plans?: readonly Plan[]
}

const database = await eventDatabase(await postgres.fresh('core'))
after(() => database.close())

async function queryNumber(text: string): Promise<number> {
  const { rows } = await database.query<{ n: number }>(`select (${text})::int as n`)
  return rows[0]?.n ?? 0
}

/** Wraps the database and passes the plan of each delete to `onPlan`. */
function explainDeletes(onPlan: (plan: Plan) => void): Database {
  const query = async (text: string, params?: readonly unknown[]) => {
    if (!text.startsWith('delete')) return database.query(text, params)
    const { rows } = await database.query<{ 'QUERY PLAN': readonly [{ Plan: Plan }] }>(
      `explain (analyze, buffers, format json) ${text}`,
      params,
    )
    const [{ Plan: plan } = assert.fail('no plan')] = rows[0]?.['QUERY PLAN'] ?? []
    onPlan(plan)
    return { rows: [], rowCount: plan.Plans?.at(-1)?.['Actual Rows'] ?? 0 }
  }
  return { ...database, query: query as Database['query'] }
}

/**
 * Counts the blocks that were scanned for expired rows, excluding the second visit that deletes
 * them.
 */
function blocksSearched({ Plans = [], ...node }: Plan): number {
  const isSearch = /^(?:Seq|Bitmap Heap|Tid Range) Scan$/.test(node['Node Type'])
  const own = isSearch ? node['Shared Hit Blocks'] + node['Shared Read Blocks'] : 0
  return Plans.reduce((sum, each) => sum + blocksSearched(each), own)
}

test('a maintenance run scans each inbox block once, however many rows are retained', async () => {
  await database.query(
    `insert into hf.inbox (kind, id, created_at)
     select hf.inbox_kind(case when n <= 30000 then 'call:orders.pay' when n = 35000 then 'dead' else 'event' end),
       gen_random_uuid(), clock_timestamp() - case when n < 35000 then interval '8 days' else interval '2 years' end
     from generate_series(1, 35000) as n`,
  )
  const blocks = await queryNumber(`pg_relation_size('hf.inbox') / 8192`)
  const world = manualWorld()
  const { system, orders: service } = eventSystem()
  let searched = 0
  const explaining = explainDeletes((plan) => (searched += blocksSearched(plan)))
  const serviceContext = createTestContext({ system, service }, { world, database: explaining })
  const maintenance = new Maintenance(serviceContext, {
    onError: (error) => assert.ifError(error),
    onIncomingEvents: () => {},
  })

  maintenance.start()
  world.advance(1_200_000)
  await until(world, async () => (await queryNumber('select count(*) from hf.inbox')) === 30_000)
  await maintenance.stop()

  assert.ok(searched <= blocks, `the run scanned ${searched} blocks, but the inbox has ${blocks}`)
})

/** Runs one round on an inbox that seems to have 3,000 ranges, and returns how many it scanned. */
async function purgeRanges(deletedPerRange: number): Promise<number> {
  let ranges = 0
  const query = async (text: string, params?: readonly unknown[]) => {
    if (text.includes('pg_relation_size')) return { rows: [{ blocks: 3_000 * 128 }], rowCount: 1 }
    if (!text.startsWith('delete from hf.inbox')) return database.query(text, params)
    ranges += 1
    return { rows: [], rowCount: deletedPerRange }
  }
  const world = manualWorld()
  const { system, orders: service } = eventSystem()
  const large = { ...database, query: query as Database['query'] }
  const serviceContext = createTestContext({ system, service }, { world, database: large })
  const maintenance = new Maintenance(serviceContext, {
    onError: (error) => assert.ifError(error),
    onIncomingEvents: () => {},
  })
  maintenance.start()
  world.advance(1_200_000)
  await until(world, async () => (await queryNumber('1')) === 1 && ranges > 0)
  await maintenance.stop()
  return ranges
}

test('cleanup-keeps-up-with-writes: a round continues past its limit while the ranges have many expired rows', async () => {
  assert.deepEqual([await purgeRanges(10), await purgeRanges(5_000)], [1_000, 3_000])
})

test('due events are orphaned unless this release or a live instance declares their subscription', async () => {
  await database.query(
    `insert into hf.subscription (edge, event, declared_at) values ('orders>canary', 'orders.placed', 'infinity'),
       ('orders>inventory', 'orders.gone', '-infinity'), ('orders>stock', 'orders.placed', '-infinity')`,
  )
  await database.query(
    `insert into hf.outbox (edge, partition, id, payload, headers, created_at)
     select edge, n % 4, n, '{}', '{"event":"orders.placed"}', clock_timestamp() - interval '1 hour' * hours
     from generate_series(1, 3) as n, (values ('orders>inventory', 2), ('orders>stock', 2), ('orders>canary', 2),
       ('aaa>mail', 1), ('zzz>mail', 0)) as old(edge, hours)`,
  )
  await database.query(
    `insert into hf.waiting_event (name, tenant, id, event_id, ordering_key, key, status, payload, headers, enqueued_at)
     select 'orders>inventory', '', gen_random_uuid(), type, '', type || ' retry', 'failed', '{}', '{}', now() - interval '1 hour'
     from unnest(array['orders.placed', 'orders.gone']) as type`,
  )

  const orphans = await findOrphanedWork(database, [eventOrphans(eventSystem().system)])

  assert.deepEqual(
    orphans.map(({ detail }) => /subscription of (.+) due/.exec(detail)?.[1]),
    [
      "'aaa>mail' to orders.placed (3",
      "'orders>inventory' to orders.gone (1",
      "'orders>stock' to orders.placed (3",
    ],
  )
})
