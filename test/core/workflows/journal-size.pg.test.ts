/**
 * A run moves its finished steps out of its row, so each write stays small. Compensations, deploys and operators
 * still see those steps.
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { abandonRun } from '../../../src/core/operate/workflows/end-run.ts'
import { workflow, type Workflow } from '../../../src/core/model/workflows/workflow.ts'
import { engines } from '../../support/databases.ts'
import { operatorStore } from '../../../src/core/jobs/store.ts'
import { database, decisions, defaults, log, rooms, undoable, WorkflowRig, trips } from './rig.ts'

const INPUT_BYTES = 5_000
const range = (length: number): number[] => Array.from({ length }, (_, index) => index)
const large = (label: unknown) => ({ item: `${String(label)} `.padEnd(INPUT_BYTES, 'x') })

/** Records the size of every version of the run's row, and of every archived step. */
const MEASURE = `
  create table written (bytes int);
  create function measure() returns trigger language plpgsql as $$
  begin insert into public.written values (length(jsonb_strip_nulls(to_jsonb(new))::text)); return null; end $$;
  create trigger measure after insert or update on hf.job for each row execute function measure();
  create trigger measure after insert or update on hf.workflow_step for each row execute function measure()`

async function assertLargestWrite(rig: WorkflowRig, bytesMax: number): Promise<void> {
  const { rows } = await rig.trips.query<{ bytes: number }>(
    'select max(bytes) as bytes from written',
  )
  assert.ok(
    rows[0] !== undefined && rows[0].bytes <= bytesMax,
    `a write had ${rows[0]?.bytes} bytes`,
  )
}

async function start(rig: WorkflowRig, trip: Workflow<{ id: string }>): Promise<void> {
  await rig.trips.transaction({ timeoutMs: 30_000 }, (tx) => tx.script(MEASURE))
  await rig.start(trip, { id: 't1' })
}

/** Declares a release with a long loop, whose steps before the wait have these names. */
function release(names: readonly string[]) {
  return workflow(trips, database, {
    ...defaults,
    events: decisions,
    async run(w) {
      for (const name of [...names, ...range(60).map((n) => `turn:${n}`)])
        await w.transaction(name, () => {})
      await w.wait('wait', 'approved', { timeout: '1h' })
    },
  })
}

for (const engine of engines) {
  describe(engine.name, () => {
    test('inputs that a compensation needs leave the row, and come back in reverse order', async () => {
      const trip = workflow(trips, database, {
        ...defaults,
        async run(w) {
          for (const n of range(8)) {
            await w.call(`reserve:${n}`, rooms.reserve, large(n), undoable)
            await w.call(
              `charge:${n}`,
              rooms.charge,
              { item: 'a' },
              {
                compensate: { call: rooms.refund, input: () => large(n) },
              },
            )
          }
          w.abort('no')
        },
      })
      await using rig = await WorkflowRig.open(engine, trip)
      await start(rig, trip)

      assert.equal((await rig.until(trip, 't1')).status, 'compensated')
      const undone = range(8).flatMap((n) => [
        `release ${large(n).item}`,
        `refund ${large(n).item}`,
      ])
      assert.deepEqual((await rig.lines('hotel')).slice(16), undone.toReversed())
      await assertLargestWrite(rig, 2 * INPUT_BYTES + 3_000)
      const { entries } = await rig.show('t1')
      assert.equal(entries.filter(({ undo }) => undo?.state === 'succeeded').length, 16)
    })

    test('a long loop keeps a small row, and is compensated in order with a slower branch', async () => {
      const trip = workflow(trips, database, {
        ...defaults,
        events: decisions,
        async run(w): Promise<void> {
          const loop = async (): Promise<void> => {
            for (const n of range(60))
              await w.transaction(`do:${n}`, ({ tx }) => log(tx, `do ${n}`), {
                compensate: ({ tx }) => log(tx, `undo ${n}`),
              })
            await w.transaction('last', () => gate.open())
            await w.wait('wait', 'approved', { timeout: '1h' })
          }
          await Promise.all([w.call('slow', rooms.reserve, { item: 'a' }, undoable), loop()])
        },
      })
      await using rig = await WorkflowRig.open(engine, trip)
      using gate = rig.hold('reserve')
      await start(rig, trip)
      await rig.untilWaiting('t1', 'wait')
      await rig.cancel(trip, 't1')
      await rig.until(trip, 't1')

      const done = range(60).map((n) => `do ${n}`)
      assert.deepEqual(await rig.lines('trips'), [
        ...done,
        ...done.toReversed().map((line) => `un${line}`),
      ])
      const compensated = rig.telemetry.flatMap((each) =>
        each.type === 'workflow' && each.change === 'step-compensated' ? each.step : [],
      )
      assert.equal(compensated.indexOf('slow'), 60)
      await assertLargestWrite(rig, 7_500)
    })

    test('deploys and operators see the archived steps', async () => {
      const first = release(['a'])
      await using rig = await WorkflowRig.open(engine, first)
      await rig.start(first, { id: 't1' })
      await rig.untilWaiting('t1', 'wait')
      assert.equal(
        (await rig.trips.query(`select from hf.workflow_step where name = 'a'`)).rowCount,
        1,
      )

      const next = release([])
      // A release is recognized by the text of its function.
      const changed = { ...next, run: (w: never, input: never) => next.run?.(w, input) }
      await assert.rejects(rig.addInstance([changed]), /has the step 'a'/)
      assert.equal(
        (await abandonRun(operatorStore(rig.trips), { name: 'trip', id: 't1' }, { actor: 'ann' }))
          .steps.length,
        61,
      )
    })
  })
}
