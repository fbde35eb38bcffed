/** PostgreSQL reports the error of a COMMIT a moment before it marks the transaction as aborted. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job, startWorker } from 'holdfast'
import { Pool } from 'pg'
import { freshPostgresUrl } from '../../support/databases.ts'

/** The first commit has a conflict, and the first read of its status comes too early. */
const SCHEMA = `
  create table orders (call int);
  create function conflict() returns trigger language plpgsql as 'begin raise serialization_failure; end';
  create constraint trigger conflict after insert on orders initially deferred
    for each row when (new.call = 1) execute function conflict();
  create sequence reads;
  create function public.pg_xact_status(id xid8) returns text
    return case when nextval('reads') = 1 then 'in progress' else pg_catalog.pg_xact_status(id) end;
  do $$ begin
    execute format('alter database %I set search_path = public, pg_catalog', current_database());
  end $$`

test('a conflict at the commit is retried although the server is slow to abort', async () => {
  const url = await freshPostgresUrl()
  const db = new Pool({ connectionString: url })
  await db.query(SCHEMA)
  let calls = 0
  const place = job({
    name: 'place',
    db,
    retry: { maxAttempts: 1 },
    async run({ transaction }) {
      await transaction(({ tx }) => tx.query('insert into orders values ($1)', [(calls += 1)]))
    },
  })
  const environment = { DATABASE_URL: url, HOLDFAST_LOG_OUTPUT: 'none' }
  const worker = await startWorker({ jobs: [place], environment })
  try {
    await worker.jobs.enqueue(place, undefined)
    await worker.settle()

    assert.deepEqual((await db.query('table orders')).rows, [{ call: 2 }])
    assert.equal((await db.query('select from reads where last_value > 2')).rowCount, 1)
  } finally {
    await Promise.all([worker.drain(), db.end()])
  }
})
