import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Database } from '../../../src/core/db/database.ts'
import { migrate } from '../../../src/core/schema/migrate.ts'
import { openDatabase } from '../../../src/core/db/create-database.ts'
import { measureDatabase } from '../../../src/core/metrics/measure-database.ts'
import { nodeClock, nodeRandom, nodeTimers } from '../../../src/core/base/world/node.ts'
import { engines, postgres } from '../../support/databases.ts'
import { ManualNetwork } from '../../support/manual-world.ts'
import { ALL_FEATURES } from '../../support/all-features.ts'
import { notebook, notesService } from './notes.ts'
import { workOf } from '../../../src/services/context/service-work.ts'

const world = {
  clock: nodeClock,
  timers: nodeTimers,
  random: nodeRandom,
  network: new ManualNetwork(),
}
const SLOW = { timeoutMs: 120_000 }

async function insertEvents(
  database: Database,
  count: number,
  { age = '0 s', due = 'null', edge = 'notes>archive' } = {},
): Promise<void> {
  await database.query(
    `insert into hf.outbox (edge, partition, id, payload, headers, created_at, due_at)
     select $1, 0, n, '{}', '{"event":"notes.saved"}', now() - interval '${age}', ${due}::timestamptz
     from generate_series(1, ${count}) as n`,
    [edge],
    SLOW,
  )
}

async function insertWaiting(
  database: Database,
  count: number,
  status: string,
  age: string,
): Promise<void> {
  await database.query(
    `insert into hf.waiting_event (name, tenant, id, event_id, ordering_key, payload, headers, status, wake_at, enqueued_at)
     select 'notes>archive', '', gen_random_uuid(), n, '', '{}', '{"event":"notes.saved"}', $1, now(), now() - interval '${age}'
     from generate_series(1, ${count}) as n`,
    [status],
    SLOW,
  )
}

for (const engine of engines) {
  test(`${engine.name}: events and leases are counted by state`, async () => {
    await using fresh = await engine.fresh()
    const database = openDatabase(fresh, world)
    await migrate(database, [], ALL_FEATURES)
    await insertEvents(database, 1, { age: '-1 h' })
    await insertEvents(database, 2, { age: '1 h' })
    await insertEvents(database, 4, { age: '9 h', due: `(now() + interval '1 h')` })
    await insertEvents(database, 8, { age: '9 h', due: `(now() - interval '2 h')` })
    for (const status of ['ready', 'scheduled', 'running', 'blocked'])
      await insertWaiting(database, 4, status, '1 h')
    for (const status of ['parked', 'failed']) await insertWaiting(database, 16, status, '9 h')
    await insertEvents(database, 64, { edge: 'notes>undeclared' })
    await database.query(
      `insert into hf.lease values ('leader:a', 7, 'me', now() + interval '1 h'), ('leader:b', 1, 'me', '-infinity')`,
    )

    const { outbox, leases } = await measureDatabase(
      database,
      workOf(notebook, notesService),
      SLOW.timeoutMs,
    )

    assert.deepEqual(
      outbox.map((row) => [row.edge, row.pending, row.deadLetters, row.overdue?.events]),
      [['notes>archive', 1 + 2 + 8 + 16, 32, 2 + 8 + 16 + 32]],
    )
    assert.equal(Math.round((outbox[0]?.lagMs ?? 0) / 3_600_000), 2)
    assert.deepEqual(
      leases.map(({ name, token }) => [name, token]),
      [['leader:a', '7']],
    )
  })
}

if (engines.includes(postgres)) {
  test('measured-rows-are-bounded: the rows read are bounded, and delayed events do not hide a stall', async () => {
    await using fresh = await postgres.fresh()
    const database = openDatabase(fresh, world)
    await migrate(database, [], ALL_FEATURES)
    await insertEvents(database, 60_000, { due: `(now() + interval '1 h')` })
    await insertEvents(database, 5, { age: '1 h' })
    let rowsRead = Number.NaN
    const READ = `select sum(seq_tup_read + idx_tup_fetch)::int as rows from pg_stat_xact_user_tables
      where relname = 'outbox'`
    // The statistics of a transaction can only be read inside it.
    const queryAll: Database['queryAll'] = async (statements) =>
      database.transaction(SLOW, async (tx) => {
        const read = async (): Promise<number> =>
          (await tx.query<{ rows: number }>(READ, [])).rows[0]?.rows ?? Number.NaN
        const before = await read()
        const results = await tx.queryAll(statements)
        rowsRead = (await read()) - before
        return results
      })

    const counting = { queryAll } as Database // Measuring uses only `queryAll`.
    const { outbox } = await measureDatabase(
      counting,
      workOf(notebook, notesService),
      SLOW.timeoutMs,
    )

    assert.equal(outbox[0]?.overdue?.events, 5)
    assert.ok(rowsRead > 10_000 && rowsRead < 25_000, `${rowsRead} rows`)
  })
}
