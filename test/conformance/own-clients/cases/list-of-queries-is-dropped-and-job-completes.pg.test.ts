/** A callback returned a list of queries, which run only when they are awaited. The job completed without them. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { event, job, startWorker, subscribe, workflow } from 'holdfast'
import { contract } from 'holdfast/services'
import postgres from 'postgres'
import { z } from 'zod'
import { freshPostgresUrl } from '../../../support/databases.ts'

const transfer = (tx: postgres.TransactionSql, way: string): never =>
  // The types expect most of these callbacks to return nothing.
  [-100, 100].map((cents) => tx`insert into ledger values (${way}, ${cents})`) as never

test('each kind of transaction runs the list', async (t) => {
  const url = await freshPostgresUrl()
  const db = postgres(url)
  await db`create table ledger (way text, cents int)`
  const { moved } = contract('bank', { moved: event({ payload: z.string() }) })
  const move = job({
    name: 'move',
    db,
    async run({ transaction, complete }) {
      await transaction(({ tx }) => transfer(tx, 'transaction'))
      return complete(({ tx }) => transfer(tx, 'complete'))
    },
  })
  const failing = job({
    name: 'failing',
    db,
    run: ({ fail }) => fail('no'),
    onFailed: ({ tx }) => transfer(tx, 'onFailed'),
  })
  const flow = workflow({
    name: 'flow',
    db,
    id: String,
    run: (w) => w.transaction('move', ({ tx }) => transfer(tx, 'step')),
  })
  const listener = subscribe(moved, ({ tx }) => transfer(tx, 'event'), {
    subscriber: 'listener',
    db,
  })
  const worker = await startWorker({
    jobs: [move, failing],
    workflows: [flow],
    subscriptions: [listener],
    environment: { DATABASE_URL: url, HOLDFAST_LOG_OUTPUT: 'none' },
  })
  t.after(() => worker.drain().then(() => db.end()))

  for (const each of [move, failing]) await worker.jobs.enqueue(each, undefined)
  await worker.workflows.start(flow, 'a')
  await worker.emit(moved, 'a')
  await worker.settle()

  const rows = await db`select way from ledger group by way having count(*) = 2`
  assert.deepEqual(
    new Set(rows.map(({ way }) => way)),
    new Set(['transaction', 'complete', 'onFailed', 'step', 'event']),
  )
})
