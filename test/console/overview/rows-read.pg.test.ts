/**
 * Counts the rows that each read of the console costs, with two million jobs and 100 names in a full run. The bounds
 * depend only on the number of names, and each is below the size of the table at both levels.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job, workflow } from 'holdfast'
import { z } from 'zod'
import { ROUTES, type WorkRoutes } from '../../../src/console/route-table.ts'
import { OPTIMIZATION_FENCE } from '../../../src/core/db/planner-hints.ts'
import { eventually } from '../../support/eventually.ts'
import { byLevel, isFull } from '../../support/level.ts'
import { AWAIT_COLLECTOR } from '../../support/statistics.ts'
import { callConsole, openRig } from './rig.ts'

const {
  jobs: JOBS,
  names: NAMES,
  cycle: CYCLE,
} = byLevel({
  push: { jobs: 100_000, names: 4, cycle: 17 },
  full: { jobs: 2_000_000, names: 100, cycle: 101 },
})

const EVENTS = 30_000

/**
 * A week of work for 1,000 tenants, during an incident. One job and one workflow have half of it. Of every `CYCLE`
 * items, 4 have failed, 4 are ready and 2 are retrying. No worker has taken a sample, and the planner's statistics are
 * those of an empty table.
 */
const FILL = `
  analyze;
  alter table hf.job set (autovacuum_enabled = false);
  -- Building the indexes afterward, without a log, takes a fraction of the time.
  set maintenance_work_mem = '256MB';
  create temporary table dropped on commit drop as
    select * from pg_indexes where tablename = 'job' and indexname <> 'job_pkey';
  alter table hf.job disable trigger user, drop constraint job_pkey, set (fillfactor = 100), set unlogged;
  do $$ begin execute (select string_agg('drop index hf.' || indexname, ';') from dropped); end $$;
  insert into hf.job (
    name, tenant, account, id, run_id, status, input, enqueued_at, wake_at, retention_ms, expires_at,
    error, failures, started_at, retrying_since, setback_at, checkpoint)
  select case when is_run then 'workflow:flow' else 'job' end || number, tenant, tenant, lpad(to_hex(n), 32, '0')::uuid,
    case when is_run then '@' || tenant || '/run-' || n end,
    case when state = 'failed' and is_run then 'completed' else state end,
    json_build_object('n', n), at,
    case state when 'ready' then at when 'scheduled' then now() + interval '1 hour' end,
    30 * 86400000::float8, case when state in ('completed', 'failed') then at + interval '720 hours' end,
    case when error_at is not null then 'Error: the vendor has answered request ' || n || ' with status 503' end,
    (error_at is not null)::int, error_at, error_at, error_at,
    case when is_run and state = 'failed' then '{"cycle":0,"hasUndone":false,"failure":{"reason":"failed"}}'::json end
  from generate_series(0, ${JOBS - 1}) as n,
    lateral (
      select n % 2 = 1 as is_run, 'tenant-' || n % 997 as tenant,
        case when n % 4 < 2 then 0 else n / 4 % ${NAMES / 2} end as number,
        now() - interval '7 days' * (1 - n / ${JOBS}::float8) as at,
        case when n % ${CYCLE} < 4 then 'failed' when n % ${CYCLE} < 8 then 'ready' when n % ${CYCLE} < 10 then 'scheduled'
          else 'completed'
        end as state
      ${OPTIMIZATION_FENCE}
    ) as item,
    lateral (select case when state in ('failed', 'scheduled') then at end as error_at) as setback;
  alter table hf.job add primary key (name, tenant, id);
  do $$ begin execute (select string_agg(indexdef, ';') from dropped); end $$;
  insert into hf.job_schedule (name, tenant, id, cron, time_zone, slot_at, next_at)
  select 'job0', 'tenant-' || n, 'daily', '0 0 * * *', 'UTC', now() + interval '1 day', now() + interval '1 day'
  from generate_series(1, ${JOBS / 20}) as n;
  insert into hf.job_statistic (name, width_ms, at, counts, waits, durations)
  select name, width_ms, date_bin(width, now() - n * width, 'epoch'), '{"completed": 1}', '{"9": 1}', '{"9": 1}'
  from (select distinct name from hf.job) as queue, generate_series(0, 96) as n,
    (select *, width_ms * interval '1 ms' as width from unnest('{60000,900000,7200000}'::int[]) as width_ms) as period;
  delete from hf.job_sample`

/** One subscription during an incident. A third of its events are unsent, and the others have failed. */
const FILL_EVENTS = `
  insert into hf.outbox (edge, partition, id, payload, headers, due_at)
  select 'orders>billing', n % 4, n, '{}', '{"event": "orders.placed"}', case when n % 3 = 0 then now() end
  from generate_series(1, ${EVENTS / 3}) as n;
  insert into hf.waiting_event (
    name, tenant, id, event_id, ordering_key, payload, headers, status, wake_at, error, failures,
    error_code, error_pattern)
  select 'orders>billing', '', gen_random_uuid(), n, '', '{}', '{"event": "orders.placed"}',
    (array['parked', 'scheduled'])[1 + n % 2], now(), 'HF_HANDLER_FAILED: no order o' || n, 1,
    'HF_HANDLER_FAILED', 'HF_HANDLER_FAILED: no order #'
  from generate_series(1, ${(2 * EVENTS) / 3}) as n`

/** A connection reports its counters at the latest when it ends. */
const OTHER_CONNECTIONS = `
  select
  from pg_stat_activity
  where datname = current_database()
    and backend_type = 'client backend'
    and pid <> pg_backend_pid()`

const ROWS_READ = `
  select ((select sum(seq_tup_read) from pg_stat_user_tables)
    + (select sum(idx_tup_read) from pg_stat_user_indexes))::float8 as count`

const service = 'worker'
const JOB = { service, name: 'job0' }
const FLOW = { service, name: 'flow0' }

type Request = readonly [parameters: object, rowsMax: number, rowsMaxPerName?: number]

/** The bounds of a list whose filter matches few rows, so that it stops early. */
const RARE = [94_000, 1_000] as const

const REQUESTS: Record<keyof WorkRoutes & `GET ${string}`, readonly Request[]> = {
  'GET /api/status': [[{}, 100]],
  'GET /api/overview': [
    [{}, 60_000, 5_500],
    [JOB, 60_000, 5_500],
  ],
  'GET /api/charts': [
    [JOB, 41_000],
    [{ ...JOB, period: 'week' }, 41_000],
  ],
  'GET /api/errors': [
    [{}, 5_100, 100],
    [JOB, 5_200],
  ],
  'GET /api/jobs': [
    [{}, 500, 300],
    [JOB, 1_000],
    [{ status: 'failed' }, 500, 100],
    [{ status: 'retrying' }, 21_000, 100],
    [{ tenant: 'nobody' }, ...RARE],
    [{ error: 'never' }, ...RARE],
  ],
  'GET /api/jobs/counts': [
    [{}, 21_000, 300],
    [JOB, 7_000],
    [{ createdBefore: '2020-01-01T00:00Z' }, 11_000, 300],
  ],
  'GET /api/workflows/counts': [
    [{}, 21_000, 300],
    [FLOW, 7_000],
  ],
  'GET /api/errors/count': [[{}, 200, 20]],
  'GET /api/job': [
    [{ ...JOB, id: '00000000-0000-0000-0000-000000000004', tenant: 'tenant-4' }, 1_500],
  ],
  'GET /api/workflows': [
    [{}, 500, 300],
    [FLOW, 1_000],
    [{ status: 'failed' }, ...RARE],
    [{ status: 'parked' }, ...RARE],
    [{ status: 'compensated' }, ...RARE],
  ],
  'GET /api/workflow': [[{ ...FLOW, id: '@tenant-5/run-5' }, 1_500]],
  // No page repeats a search, and one may read more rows than a push has.
  'GET /api/search': isFull ? [[{ q: crypto.randomUUID() }, 2 * RARE[0], 2 * RARE[1]]] : [],
  'GET /api/schedules': [
    [{}, 25_000],
    [{ status: 'failing' }, 25_000],
  ],
  'GET /api/dead-letters': [[{}, 100]],
  'GET /api/dead-letters/preview': [[{ service, edge: 'worker>worker' }, 100]],
  'GET /api/overrides': [[{}, 100]],
  'GET /api/audit': [[{}, 100]],
}

/** Returns the rows that the connections which have ended have read. */
async function countRowsRead(rig: Awaited<ReturnType<typeof openRig>>): Promise<number> {
  await eventually(async () => (await rig.sql(OTHER_CONNECTIONS)).length === 0)
  await rig.sql(AWAIT_COLLECTOR)
  return (await rig.sql<{ count: number }>(ROWS_READ))[0]?.count ?? assert.fail()
}

test('the overview and the groups of errors do not grow with the waiting events', async (t) => {
  const rig = await openRig(t)
  await (await rig.start({ jobs: [job({ name: 'job0', run() {} })] })).drain()
  await rig.sql(FILL_EVENTS)

  const before = await countRowsRead(rig)
  assert.deepEqual(await rig.problems(), [
    'billing<orders.placed failed 1000+',
    'billing<orders.placed retrying 1000+',
  ])
  assert.partialDeepStrictEqual(await rig.groups(), [{ failed: 1_000, isCapped: true }])

  const rows = (await countRowsRead(rig)) - before
  assert.ok(rows < 7_500, `${rows} rows were read`)
})

test('no read of the console grows with the retained work', { timeout: 900_000 }, async (t) => {
  const reads = Object.keys(ROUTES).filter((route) => route.startsWith('GET '))
  assert.deepEqual(Object.keys(REQUESTS).toSorted(), reads.toSorted())
  const rig = await openRig(t)
  const numbers = Array.from({ length: NAMES / 2 }, (_, index) => index)
  const worker = await rig.start({
    jobs: numbers.map((each) => job({ name: `job${each}`, run() {} })),
    workflows: numbers.map((each) =>
      workflow({ name: `flow${each}`, input: z.string(), id: (id) => id, async run() {} }),
    ),
  })
  await worker.drain()
  await rig.sql(FILL)

  const excessive: string[] = []
  for (const statistics of byLevel({ push: ['stale'], full: ['stale', 'fresh'] })) {
    if (statistics === 'fresh') await rig.sql('analyze')
    let total = await countRowsRead(rig)
    for (const [route, requests] of Object.entries(REQUESTS))
      for (const [parameters, rowsMax, rowsMaxPerName = 0] of requests) {
        // `Object.entries` loses the type of the keys.
        await callConsole(rig.url, route as keyof WorkRoutes, parameters)
        // Every request reads rows. PostgreSQL 14 can count them after their connection has gone.
        let rows = 0
        await eventually(async () => (rows = (await countRowsRead(rig)) - total) > 0)
        total += rows
        const bound = rowsMax + rowsMaxPerName * NAMES
        const line = `${route} ${JSON.stringify(parameters)}, ${statistics} statistics: ${rows} rows of ${bound}`
        t.diagnostic(line)
        assert.ok(bound < JOBS, line)
        if (rows > bound) excessive.push(line)
      }
  }
  assert.deepEqual(excessive, [])
})
