/**
 * Tests that a deferred statement fails a local step as an awaited one does, although it is sent with COMMIT.
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { showWorkflow } from '../../../packages/holdfast/src/features/workflows/index.ts'
import {
  type HandlerExecutor,
  type Workflow,
  workflow,
} from '../../../packages/holdfast/src/model/index.ts'
import { type DatabaseEngine, engines, postgres } from '../../support/databases.ts'
import { database, defaults, eventually, log, WorkflowRig, trips } from './rig.ts'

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
    const failures = await eventually(async () => {
      const { progress, status } = await showWorkflow(rig.trips, 'trip', id)
      const found = progress?.steps[0]?.failures
      if (status === 'compensated') return progress?.failure?.message
      return (found?.count ?? 0) >= 2 && found?.error
    })
    assert.match(failures, error)
  }
  assert.deepEqual(await rig.lines('trips'), [])
}

for (const engine of engines) {
  describe(engine.name, () => {
    test('it uses up the attempts of a step, even if the step aborts the workflow', async () => {
      for (const isAborting of [false, true]) {
        const trip = workflow(trips, database, {
          ...defaults,
          steps: (steps) =>
            steps.local(
              'a',
              async ({ tx, id, abort }) => {
                await send(tx, id, FAILING)
                return isAborting ? abort('no') : undefined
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
        steps: (steps) =>
          steps
            .local('a', () => {}, { compensate: ({ tx, id }) => send(tx, id, FAILING) })
            .local('b', ({ abort }) => abort('no')),
      })
      await assertFails(engine, trip, /^HF_DB_STATEMENT_FAILED/)
    })
  })
}

if (engines.includes(postgres)) {
  test("a slow one counts as the step's timeout", async () => {
    const trip = workflow(trips, database, {
      ...defaults,
      steps: (steps) =>
        steps.local('a', ({ tx, id }) => send(tx, id, 'select pg_sleep(5)'), {
          retry,
          timeout: '300ms',
        }),
    })
    await assertFails(postgres, trip, /gave up after attempt 2: HF_WORKFLOW_STEP_TIMEOUT/)
  })
}
