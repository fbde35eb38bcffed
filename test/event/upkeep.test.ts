/**
 * Goal: what the inbox must keep for a year does not stand in the way of forgetting what it keeps for a week,
 * and events whose subscriber was renamed are not forgotten by everybody.
 *
 * Method: a real PostgreSQL, asked by `explain` how many blocks of the inbox each statement of a round looked
 * at, while it executes it.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import type { Database } from '../../packages/holdfast/src/db/index.ts'
import { Upkeep } from '../../packages/holdfast/src/messaging/relay/maintenance.ts'
import { postgres } from '../support/databases.ts'
import { eventDatabase, eventSystem, manualWorld, siteOf, until } from '../support/event-world.ts'

interface Plan {
  readonly 'Node Type': string
  readonly 'Shared Hit Blocks': number
  readonly 'Shared Read Blocks': number
  readonly 'Actual Rows': number
  readonly Plans?: readonly Plan[]
}

const database = await eventDatabase(await postgres.fresh())
after(() => database.close())

async function numberOf(text: string): Promise<number> {
  const { rows } = await database.query<{ n: number }>(`select (${text})::int as n`)
  return rows[0]?.n ?? 0
}

/** The database, which tells `see` how each deletion was executed. */
function explained(see: (plan: Plan) => void): Database {
  const query = async (text: string, params?: readonly unknown[]) => {
    if (!text.startsWith('delete')) return database.query(text, params)
    const { rows } = await database.query<{ 'QUERY PLAN': readonly [{ Plan: Plan }] }>(
      `explain (analyze, buffers, format json) ${text}`,
      params,
    )
    const [{ Plan: plan } = assert.fail('no plan')] = rows[0]?.['QUERY PLAN'] ?? []
    see(plan)
    return { rows: [], rowCount: plan.Plans?.at(-1)?.['Actual Rows'] ?? 0 }
  }
  return { ...database, query: query as Database['query'] }
}

/** Blocks that were looked at for what may go; to take it out, they are visited again. */
function blocksSearched({ Plans = [], ...node }: Plan): number {
  const isSearch = /^(?:Seq|Bitmap Heap|Tid Range) Scan$/.test(node['Node Type'])
  const own = isSearch ? node['Shared Hit Blocks'] + node['Shared Read Blocks'] : 0
  return Plans.reduce((sum, each) => sum + blocksSearched(each), own)
}

test('a round looks at each block of the inbox once, however much must be kept', async () => {
  await database.query(
    `insert into hf.inbox (scope, id, at)
     select case when n <= 30000 then 'call:orders.pay:web' when n = 35000 then 'dead:orders>inventory'
         else 'event:orders>inventory' end,
       n, clock_timestamp() - case when n < 35000 then interval '8 days' else interval '2 years' end
     from generate_series(1, 35000) as n`,
  )
  const blocks = await numberOf(`pg_relation_size('hf.inbox') / 8192`)
  const world = manualWorld()
  const { system, orders: service } = eventSystem()
  let searched = 0
  const seeing = explained((plan) => (searched += blocksSearched(plan)))
  const site = siteOf({ system, service }, { world, database: seeing })
  const upkeep = new Upkeep(site, { fail: (error) => assert.ifError(error), carry: () => {} })

  upkeep.start()
  world.advance(1_200_000)
  await until(world, async () => (await numberOf('select count(*) from hf.inbox')) === 30_000)
  await upkeep.stop()

  assert.ok(searched <= blocks, `it looked at ${searched} blocks, the inbox has ${blocks}`)
})

test('events whose subscriber the system has no more are stated with their edge and their number', async () => {
  await database.query(
    `insert into hf.outbox (edge, part, id, body, at)
     select edge, n % 4, n, '{}', clock_timestamp() - interval '1 hour' * hours
     from generate_series(1, 3) as n, (values ('orders>inventory', 2), ('orders>stock', 2),
       ('aaa>mail', 1), ('zzz>mail', 0)) as old(edge, hours)`,
  )
  const world = manualWorld()
  const { system, orders: service } = eventSystem()
  const stated: string[] = []
  const upkeep = new Upkeep(siteOf({ system, service }, { world, database }), {
    fail: (error) => stated.push(String(error)),
    carry: () => {},
  })

  upkeep.start()
  world.advance(1_200_000)
  await until(world, () => stated.length >= 2)
  await upkeep.stop()

  const said = stated.map((each) => /^HoldfastError: (.+?): .+: (.+?), the oldest/.exec(each))
  assert.deepEqual(
    said.map((each) => each?.slice(1)),
    [
      ['aaa>mail', '3 events'],
      ['orders>stock', '3 events'],
    ],
  )
})
