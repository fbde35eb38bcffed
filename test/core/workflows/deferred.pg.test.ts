/**
 * Tests that a deferred statement fails a transaction as an awaited one does, although it is sent with COMMIT.
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import type { HandlerExecutor } from '../../../src/core/model/executor.ts'
import { workflow, type Workflow } from '../../../src/core/model/workflows/workflow.ts'
import { type DatabaseEngine, engines, postgres } from '../../support/databases.ts'
import { database, defaults, log, WorkflowRig, trips } from './rig.ts'
import { readLog } from '../../conformance/work-queue/rig.ts'
import { eventually } from '../../support/eventually.ts'
import { startRealTimeWorker } from '../jobs/real-time-worker.ts'
import { media } from '../jobs/rig.ts'

const FAILING = 'select 1 / 0'
const retry = { maxAttempts: 2, maxDelay: '10ms' } as const

async function send(tx: HandlerExecutor, id: string, text: string): Promise<void> {
  await log(tx, 'rolled back')
  if (id === 'deferred') tx.defer(text)
  else await tx.query(text)
}

/** Runs a workflow in both ways, and checks that its first step fails twice with the error. */
async function assertFails(
  engine: DatabaseEngine,
  trip: Workflow<{ id: string }>,
  error: RegExp,
): Promise<void> {
  await using rig = await WorkflowRig.open(engine, trip)
  for (const id of ['awaited', 'deferred']) {
    await rig.start(trip, { id })
    const failures = await rig.time.advanceUntil(async () => {
      const { entries, status, failure } = await rig.show(id)
      const found = (entries[0]?.undo ?? entries[0]?.step)?.setback
      if (status === 'failed') return failure?.message
      return (found?.failures ?? 0) >= 2 && found?.error
    })
    assert.match(failures, error)
  }
  assert.deepEqual(await rig.lines('trips'), [])
}

for (const engine of engines) {
  describe(engine.name, () => {
    test('it uses up the attempts of a step, even if the step aborts the run', async () => {
      for (const isAborting of [false, true]) {
        const trip = workflow(trips, database, {
          ...defaults,
          run: (w, { id }) =>
            w.transaction(
              'a',
              async ({ tx }) => {
                await send(tx, id, FAILING)
                return isAborting ? w.abort('no') : undefined
              },
              { retry },
            ),
        })
        await assertFails(engine, trip, /gave up after attempt 2: HF_DB_STATEMENT_FAILED/)
      }
    })

    test('it is a failed attempt of a compensation', async () => {
      const trip = workflow(trips, database, {
        ...defaults,
        async run(w, { id }) {
          await w.transaction('a', () => {}, { compensate: ({ tx }) => send(tx, id, FAILING) })
          w.abort('no')
        },
      })
      await assertFails(engine, trip, /^HF_DB_STATEMENT_FAILED/)
    })
  })
}

if (engines.includes(postgres)) {
  test("a slow one counts as the step's timeout", async () => {
    const trip = workflow(media, database, {
      ...defaults,
      run: (w, { id }) =>
        w.transaction('a', ({ tx }) => send(tx, id, 'select pg_sleep(60)'), {
          retry,
          timeout: '300ms',
        }),
    })
    await using rig = await startRealTimeWorker({ workflows: [trip] })
    const ids = ['awaited', 'deferred']
    for (const id of ids) await rig.workflows.start(trip, { id })

    for (const id of ids) {
      const { message } = await eventually(
        async () => (await rig.workflows.get(trip, id))?.failure ?? false,
      )
      assert.match(message, /gave up after attempt 2: HF_ATTEMPT_TIMEOUT/)
    }
    assert.deepEqual(await readLog(rig.db), [])
  })
}
