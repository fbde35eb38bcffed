/**
 * A canceled child waits for its parent while its sibling may have paid: what an operator sees, and how the wait ends.
 * `unknown-outcomes.slow.test.ts` has the trees in which a child waits.
 */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { type Workflow, workflow } from 'holdfast'
import { operatorStore } from '../../../src/core/jobs/store.ts'
import { showRun } from '../../../src/core/operate/workflows/show-runs.ts'
import { abandonRun } from '../../../src/core/operate/workflows/end-run.ts'
import { retryRun } from '../../../src/core/operate/repairs/retry-run.ts'
import { explainRun } from '../../../src/core/operate/workflows/explanations.ts'
import { explainSteps, timelineOf } from '../../../src/core/operate/workflows/timeline.ts'
import { type DatabaseEngine, engines } from '../../support/databases.ts'
import { holdfast } from '../../support/holdfast.ts'
import { JobRig, media } from '../jobs/rig.ts'
import { database, defaults, log } from './rig.ts'

const OPERATOR = { actor: 'test' }
const PAYOUT = { name: 'payout', id: 'a' }
const HOLD = { name: 'hold', id: 'a' }
const MINUTE_MS = 60_000

const hold = workflow(media, database, {
  ...defaults,
  name: 'hold',
  async run(w) {
    await w.transaction('debit', ({ tx }) => log(tx, 'debit'), {
      compensate: ({ tx }) => log(tx, 'refund'),
    })
    await w.sleep('expiry', '1d')
  },
})

const wire = workflow(media, database, {
  ...defaults,
  name: 'wire',
  run: (w) => w.step('pay', () => assert.fail('The bank responded with 504.'), { retry: ['1h'] }),
})

/** With `n: 1`, it starts only the first child. */
const payout = workflow(media, database, {
  ...defaults,
  name: 'payout',
  run: (w, input) =>
    Promise.all([w.child('hold', hold, input), input.n === 1 || w.child('wire', wire, input)]),
})

function until(rig: JobRig, flow: Workflow, status: string): Promise<unknown> {
  return rig.time.advanceUntil(
    async () => (await holdfast.in(rig.db).workflows.get(flow, 'a'))?.status === status,
  )
}

const cancel = (rig: JobRig, flow: Workflow): Promise<unknown> =>
  rig.handle(({ workflows }) => workflows.cancel(flow, 'a'))

async function openParked(engine: DatabaseEngine): Promise<JobRig> {
  const rig = await JobRig.open(engine, { workflows: [payout, hold, wire] })
  await rig.handle(({ workflows }) => workflows.start(payout, { id: 'a' }))
  await until(rig, hold, 'waiting')
  await until(rig, wire, 'retrying')
  await cancel(rig, payout)
  await until(rig, payout, 'parked')
  return rig
}

function assumeFailed(rig: JobRig): Promise<unknown> {
  const assumption = { outcome: 'failed', result: undefined, step: undefined } as const
  return retryRun(operatorStore(rig.db), { ...PAYOUT, assumption }, OPERATOR)
}

for (const engine of engines)
  suite(`children on hold on ${engine.name}`, () => {
    test('both runs say why they wait, even after a cancellation of the child', async () => {
      await using rig = await openParked(engine)

      await cancel(rig, hold)
      await rig.time.advance(MINUTE_MS, 3)

      const [parent, child] = [await showRun(rig.db, PAYOUT), await showRun(rig.db, HOLD)]
      assert.match(
        parent.error ?? '',
        /^Step 'wire' needs an operator: one of its children may have taken effect/,
      )
      assert.partialDeepStrictEqual(timelineOf(parent).at(-1), {
        name: 'hold',
        isCompensation: true,
        status: 'waiting',
      })
      assert.match(explainRun(child), /Its compensation waits for its parent.* in effect: 'debit'/)
      assert.deepEqual(
        [child.remark, explainSteps(child)[0]?.kind],
        ['waits for its parent', 'parent'],
      )
      assert.deepEqual(await rig.lines(), ['debit'])
    })

    test('the child is undone once the outcome is recorded, and is held again after a repair', async () => {
      await using rig = await openParked(engine)

      await assumeFailed(rig)
      await until(rig, payout, 'compensated')
      assert.deepEqual(await rig.lines(), ['debit', 'refund'])

      await retryRun(
        operatorStore(rig.db),
        { ...PAYOUT, allow: ['canceled', 'compensated'] },
        OPERATOR,
      )
      await until(rig, hold, 'waiting')
      await until(rig, wire, 'retrying')
      await cancel(rig, payout)
      await until(rig, payout, 'parked')
      assert.deepEqual(await rig.lines(), ['debit', 'refund', 'debit'])
    })

    test('the child ends with a parent that is abandoned, and keeps its effect', async () => {
      await using rig = await openParked(engine)

      const abandoned = await abandonRun(operatorStore(rig.db), PAYOUT, OPERATOR)

      assert.deepEqual(abandoned, { steps: ['hold', 'wire'], children: 1 })
      assert.deepEqual(
        [(await showRun(rig.db, HOLD)).status, await rig.lines()],
        ['abandoned', ['debit']],
      )
    })

    test('the child stops waiting for a parent that version 0.4 has saved', async () => {
      await using rig = await openParked(engine)

      // That version counts its save, and keeps the header as it is.
      await rig.db.query(`update hf.job set commits = commits + 1 where name like '%payout'`)
      await rig.time.advance(MINUTE_MS)

      await until(rig, hold, 'compensated')
    })

    test('an only child is undone without waiting for its parent', async () => {
      await using rig = await JobRig.open(engine, { workflows: [payout, hold, wire] })
      await rig.handle(({ workflows }) => workflows.start(payout, { id: 'a', n: 1 }))
      await until(rig, hold, 'waiting')

      await cancel(rig, payout)
      await until(rig, payout, 'compensated')

      const { rows } = await rig.db.query(
        `select checkpoint->>'stoppedAtMs' as at, wakes from hf.job where parent is not null`,
      )
      assert.deepEqual(rows, [{ at: null, wakes: 1 }])
    })
  })
