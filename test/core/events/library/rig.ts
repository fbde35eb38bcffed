/** An application with its own database, whose workers record the events that they handle. */
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { connect, startWorker } from 'holdfast'
import pg from 'pg'
import { freshPostgresUrl } from '../../../support/databases.ts'
import { eventually } from '../../../support/eventually.ts'
import { SEEN_TABLE } from './orders.ts'

export async function openApplication(t: TestContext) {
  const url = await freshPostgresUrl('workflows')
  const environment = { DATABASE_URL: url, HOLDFAST_LOG_OUTPUT: 'none' }
  const pool = new pg.Pool({ connectionString: url })
  await pool.query(SEEN_TABLE)
  const web = connect({ environment })
  const cleanups: (() => Promise<unknown>)[] = [() => pool.end(), () => web.close()]
  t.after(async () => {
    for (const cleanup of cleanups.toReversed()) await cleanup()
  })
  const column = async (text: string): Promise<unknown[]> =>
    (await pool.query({ text, rowMode: 'array' })).rows.flat()
  const seen = (by: string) => column(`select what from seen where by = '${by}' order by position`)
  return {
    url,
    environment,
    pool,
    web,
    column,
    seen,
    defer: (cleanup: () => Promise<unknown>) => void cleanups.push(cleanup),
    async start(options: Parameters<typeof startWorker>[0]) {
      const worker = await startWorker({ environment, ...options })
      cleanups.push(() => worker.drain())
      return worker
    },
    async transact(end: 'commit' | 'rollback', work: (tx: pg.PoolClient) => Promise<unknown>) {
      const client = await pool.connect()
      try {
        await client.query('begin')
        await work(client)
        await client.query(end)
      } finally {
        client.release()
      }
    },
    waitFor: (by: string, wanted: readonly string[]) =>
      eventually(async () => assert.deepEqual(await seen(by), wanted)),
    /** Waits until every event has been acknowledged. */
    waitUntilEmpty: () =>
      eventually(async () =>
        assert.deepEqual(
          await column('select id from hf.outbox union all select event_id from hf.waiting_event'),
          [],
        ),
      ),
  }
}
