/**
 * A workflow kept the record and the input of every step in its row, and rewrote them all after each step.
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { abandonWorkflow } from '../../../../packages/holdfast/src/features/workflows/admin.ts'
import { showWorkflow } from '../../../../packages/holdfast/src/features/workflows/index.ts'
import { purgeExpired } from '../../../../packages/holdfast/src/features/workflows/retention.ts'
import { type Workflow, workflow } from '../../../../packages/holdfast/src/model/index.ts'
import { engines } from '../../../support/databases.ts'
import { database, defaults, hotel, log, rooms, WorkflowRig, trips } from '../rig.ts'

const INPUT_BYTES = 5_000
const wait = { id: ({ tripId }: { readonly tripId: string }) => tripId, timeout: '1h' } as const
const range = (length: number): number[] => Array.from({ length }, (_, index) => index)
const large = (label: unknown) => ({ item: `${String(label)} `.padEnd(INPUT_BYTES, 'x') })

/** Records the size of every version of the workflow's row, and of every archived step. */
const MEASURE = `
  create table written (bytes int);
  create function measure() returns trigger language plpgsql as $$
  begin insert into written values (length(to_jsonb(new)::text)); return null; end $$;
  create trigger measure after insert or update on hf.workflow for each row execute function measure();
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

async function countArchived(rig: WorkflowRig, condition = 'true'): Promise<number> {
  return (await rig.trips.query(`select 1 from hf.workflow_step where ${condition}`)).rowCount
}

/** Declares a release with a long loop. `off` is a step that is skipped. */
function release(names: readonly string[]) {
  return workflow(trips, database, {
    ...defaults,
    steps: (steps) => {
      for (const name of names) {
        if (name === 'wait') steps.waitFor(name, hotel.approved, wait)
        else if (name === 'loop')
          steps.each(name, { items: () => range(30), max: 30 }, (loop) =>
            loop.local('turn', () => {}),
          )
        else
          steps.local(name, ({ tx }) => log(tx, name), {
            if: () => name !== 'off' || names[0] !== 'off',
          })
      }
    },
  })
}

for (const engine of engines) {
  describe(engine.name, () => {
    test('inputs that a compensation needs are written once, and come back in reverse order', async () => {
      const trip = workflow(trips, database, {
        ...defaults,
        steps: (steps) => {
          for (const n of range(8)) {
            steps.call(`reserve-${n}`, rooms.reserve, {
              input: () => large(n),
              compensate: rooms.release,
            })
            steps.call(`charge-${n}`, rooms.charge, {
              input: () => large(n),
              compensate: { call: rooms.refund, input: () => large(n) },
            })
          }
          steps.local('give-up', ({ abort }) => abort('no'))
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
      assert.equal(await countArchived(rig, 'inputs is not null'), 0)
    })

    test('inputs are not kept after the pivot, and the history is complete until the workflow is deleted', async () => {
      const trip = workflow(trips, database, {
        ...defaults,
        steps: (steps) =>
          steps
            .localPivot('begin', () => {})
            .each('turns', { items: () => range(12), max: 12 }, (turn) =>
              turn.call('think', rooms.confirm, { input: ({ item }) => large(item) }),
            ),
      })
      await using rig = await WorkflowRig.open(engine, trip)
      await start(rig, trip)
      await rig.until(trip, 't1')

      await assertLargestWrite(rig, INPUT_BYTES + 3_000)
      assert.equal(await countArchived(rig, 'inputs is not null'), 0)
      const { progress } = await showWorkflow(rig.trips, 'trip', 't1')
      assert.deepEqual(
        progress?.steps.map(({ path, status }) => `${path} ${status}`),
        ['begin', 'turns', ...range(12).map((n) => `think[${n}]`)].map((path) => `${path} done`),
      )
      await rig.trips.query('update hf.workflow set expires_at = now()')
      await purgeExpired(rig.trips)
      assert.equal(await countArchived(rig), 0)
    })

    test('a long loop keeps a small row, and is compensated in order with a slower branch', async () => {
      const trip = workflow(trips, database, {
        ...defaults,
        steps: (steps) =>
          steps.parallel('both', [
            (branch) =>
              branch.call('slow', rooms.reserve, {
                input: () => ({ item: 'a' }),
                compensate: rooms.release,
              }),
            (branch) =>
              branch
                .each('loop', { items: () => range(60), max: 60 }, (loop) =>
                  loop.local('do', ({ tx, item }) => log(tx, `do ${item}`), {
                    compensate: ({ tx, item }) => log(tx, `undo ${item}`),
                  }),
                )
                .local('last', () => gate.open())
                .waitFor('wait', hotel.approved, wait),
          ]),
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
      await assertLargestWrite(rig, 5_000)
    })

    test('deploys and operators see the archived steps', async () => {
      const first = release(['off', 'a', 'loop', 'wait', 'b'])
      await using rig = await WorkflowRig.open(engine, first)
      for (const id of ['t1', 't2']) {
        await rig.start(first, { id })
        await rig.untilWaiting(id, 'wait')
      }
      await rig.firstInstance.drain()
      await rig.trips.query(
        `update hf.workflow_definition set last_seen_at = now() - interval '1 hour'`,
      )

      const target = { name: 'trip', id: 't2', retentionMs: 60_000 }
      assert.equal((await abandonWorkflow(rig.trips, target, { actor: 'ann' })).length, 31)
      await assert.rejects(
        rig.addInstance([release(['off', 'loop', 'wait', 'b'])]),
        /step 'a' was removed/,
      )
      const next = release(['early', 'loop', 'wait', 'off', 'a', 'b'])
      await rig.deliver('approved', 't1', await rig.addInstance([next]))
      await rig.until(next, 't1')
      assert.deepEqual(await rig.lines('trips'), ['a', 'a', 'off', 'b'])
    })
  })
}
