/**
 * Lets the suites of the work queue run on workflows. An item is a run with one step, and a transaction if it commits.
 */
import { quota, workflow } from 'holdfast'
import { contract, service, sql } from 'holdfast/services'
import { z } from 'zod'
import type { Executor } from '../../../src/core/db/connection.ts'
import { CANCEL_SQL } from '../../../src/core/queue/transitions.ts'
import { retryRun } from '../../../src/core/operate/repairs/retry-run.ts'
import { insertRuns, toRunRow } from '../../../src/core/workflows/insert-runs.ts'
import { durationMs } from '../../../src/core/base/time/duration.ts'
import { operatorStore } from '../../../src/core/jobs/store.ts'
import type { Driver, Work } from '../../conformance/work-queue/driver.ts'

const principal = z.object({ id: z.string(), tenant: z.string().optional() })
const media = contract('media', {}, { principal })
const database = sql({ migrations: new URL('./', import.meta.url) })
const Input = z.object({ label: z.string(), key: z.string() })

type Entry = z.infer<typeof Input>

/** A step returns an index in this list, because any worker can continue its run. */
const commits: ((tx: Executor) => Promise<unknown>)[] = []

const STEP_PREFIX = "^Step '[^']+'[^:]*: "

const common = { input: Input, id: ({ label }: Entry) => label, retention: '7d' } as const

function referTo(name: string, hasKey: boolean) {
  return workflow(media, database, {
    ...common,
    name,
    ...(hasKey && { key: ({ key }: Entry) => key }),
    async run() {},
  })
}

function declareWorkflow(
  name: string,
  { run, onFailed, unreadable, timeout, rate, ...options }: Work,
) {
  const shared = rate && ('perMs' in rate ? rate : quota({ name, ...rate }))
  return workflow(media, database, {
    ...common,
    ...options,
    name,
    // The tests of the queue let days pass between attempts.
    keyRetention: '365d',
    ...(unreadable !== undefined && {
      version: 2,
      upcast: { 1: (old: unknown) => (Input.parse(old).label === unreadable ? {} : old) },
    }),
    ...(onFailed && {
      onCompensated: (context: { tx: Executor; id: string; failure: { message: string } }) =>
        onFailed(context.tx, context.id, context.failure.message.replace(RegExp(STEP_PREFIX), '')),
    }),
    async run(w, { label }) {
      const index = await w.step(
        'run',
        async (context) => {
          const ending = await run({
            label,
            checkpoint: undefined,
            saveCheckpoint: async () => {},
            useSignal: () => context.signal,
          })
          if (ending instanceof Error) throw ending
          return typeof ending === 'object' && 'commit' in ending
            ? commits.push(ending.commit) - 1
            : undefined
        },
        { compensate: false, ...(timeout && { timeout }), ...(shared && { rate: shared }) },
      )
      if (index !== undefined)
        await w.transaction('commit', async ({ tx }) => void (await commits[index]?.(tx)))
    },
  })
}

// A run has no options for these columns, but the engine sets them, and the queue has to follow them.
const SET_COLUMNS = `
  update hf.job set priority = given.priority, wake_at = wake_at + ms * interval '1 millisecond',
    status = case when ms > 0 then 'scheduled' else status end
  from json_to_recordset($1::text::json) as given(id uuid, priority int, ms float8)
  where job.id = given.id and (given.priority <> 0 or ms > 0)`

/** A compensated run counts as failed, and an abandoned one as canceled. */
export const workflowDriver: Driver = {
  name: 'workflows',
  table: 'job',
  overrideTarget: 'media:main',
  hasJobFeatures: false,
  columnsSql: `case when status = 'completed' and error is not null then 'failed' else status end as status,
    coalesce(substring(error from 'after attempt (\\d+)')::int, failures) as failures,
    regexp_replace(error, $$${STEP_PREFIX}$$, '') as error`,
  declare: (work) =>
    service(media, database, {
      handlers: {},
      workflows: ['main', 'other'].map((name) => declareWorkflow(name, work)),
    }),
  async enqueue(executor, items, user, name) {
    const access = {
      workflow: referTo(name ?? 'main', items[0]?.key !== undefined),
      executor,
      principal: user && { ...user },
      place: undefined,
      keyring: undefined,
      onChange() {},
    }
    const rows = await Promise.all(
      items.map(({ label, key = '' }) => toRunRow(access, { label, key })),
    )
    await insertRuns(access, rows)
    const columns = items.map(({ priority = 0, delay }, index) => ({
      id: rows[index]?.id,
      priority,
      ms: typeof delay === 'string' ? durationMs(delay) : 0,
    }))
    await executor.query(SET_COLUMNS, [JSON.stringify(columns)])
    return rows.map(({ id }) => id)
  },
  cancel: (tx, id) =>
    tx.query(`update hf.job set ${CANCEL_SQL} where id = $1 and expires_at is null`, [id]),
  async retry(db, id) {
    const { rows } = await db.query<{ id: string }>(
      'select run_id as id from hf.job where id = $1',
      [id],
    )
    return retryRun(operatorStore(db), { name: 'main', id: rows[0]?.id ?? '' }, { actor: 'test' })
  },
}
