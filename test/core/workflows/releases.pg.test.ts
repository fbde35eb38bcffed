/**
 * Tests how runs survive deploys, on PostgreSQL. `deploy-changes.test.ts` tests which changes fit a run.
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { z } from 'zod'
import { workflow, type Workflow } from '../../../src/core/model/workflows/workflow.ts'
import { postgres } from '../../support/databases.ts'
import { holdfast } from '../../support/holdfast.ts'
import { database, decisions, defaults, log, type Steps, trips, WorkflowRig } from './rig.ts'

/** Logs its name and the release. */
const step = (w: Steps, name: string, label: string) =>
  w.transaction(name, ({ tx }) => log(tx, `${w.id} ${name} ${label}`), { compensate: () => {} })
const wait = (w: Steps) => w.wait('wait', 'approved', { timeout: '1h' })
const waitTwice = (options: object) => async (w: Steps) => {
  await wait(w)
  await w.wait('second', 'approved', { timeout: '1h', ...options })
}

function release(run: (w: Steps) => Promise<unknown>, options: object = {}) {
  return workflow(trips, database, {
    ...defaults,
    events: decisions,
    deadline: '24h',
    ...options,
    run,
  })
}

const first = release(async (w) => {
  await step(w, 'a', 'v1')
  await wait(w)
  await step(w, 'b', 'v1')
})

/** It adds `new` and removes `a`. */
const guarded = release(async (w) => {
  if (w.since('add-new')) await step(w, 'new', 'v2')
  if (!w.since('remove-a')) await step(w, 'a', 'v2')
  await wait(w)
  await step(w, 'b', 'v2')
})

/** Opens a rig in which the run `t1` of the first release waits for its event. */
async function openWaiting(): Promise<WorkflowRig> {
  const rig = await WorkflowRig.open(postgres, first)
  await rig.start(first, { id: 't1' })
  await rig.untilWaiting('t1', 'wait')
  return rig
}

async function replaceFirstRelease(rig: WorkflowRig, next: Workflow) {
  await rig.stop()
  return rig.addInstance([next])
}

function untilParked(rig: WorkflowRig, id: string): Promise<string> {
  return rig.time.advanceUntil(async () => {
    const { status, error } = await rig.show(id)
    return status === 'parked' && (error ?? '')
  })
}

const renamedInput = { input: z.object({ id: z.string(), count: z.number() }) }

describe('releases', () => {
  test("a release can change a step's body, and add steps ahead of a run", async () => {
    await using rig = await openWaiting()
    const next = release(async (w) => {
      await step(w, 'a', 'v2')
      await wait(w)
      await step(w, 'late', 'v2')
      await step(w, 'b', 'v2')
    })
    await rig.deliver('approved', 't1', await replaceFirstRelease(rig, next))
    await rig.until(next, 't1')

    assert.deepEqual(await rig.lines('trips'), ['t1 a v1', 't1 late v2', 't1 b v2'])
  })

  test('a release that expects another shape of a saved result is refused, until the step has a schema', async () => {
    const quoting = release(async (w) => {
      const quote = await w.step('quote', () => ({ rebate: 400 }))
      await wait(w)
      return quote.rebate
    })
    const renamed = (options: { result?: z.ZodType<{ discount: number }> }) =>
      release(async (w) => {
        const quote = await w.step('quote', () => ({ discount: 400 }), options)
        await wait(w)
        return quote.discount
      })
    await using rig = await WorkflowRig.open(postgres, quoting)
    await rig.start(quoting, { id: 't1' })
    await rig.untilWaiting('t1', 'wait')

    await assert.rejects(rig.addInstance([renamed({})]), {
      code: 'HF_WORKFLOW_RELEASE_REFUSED',
      message: /Step 'quote': its saved result lacks `discount`.*`result` schema/,
    })
    const old = z.object({ rebate: z.int() }).transform(({ rebate }) => ({ discount: rebate }))
    const next = renamed({ result: z.union([z.object({ discount: z.int() }), old]) })
    await rig.deliver('approved', 't1', await replaceFirstRelease(rig, next))
    assert.equal((await rig.until(next, 't1')).result, 400)
  })

  test('a release with a shorter timeout does not compensate a run that started before it', async () => {
    await using rig = await WorkflowRig.open(postgres)
    await rig.insert(first, { id: 't1' })
    await rig.trips.query(`update hf.job set enqueued_at = now() - interval '3 hours'`)
    await rig.deliver('approved', 't1', await rig.addInstance([{ ...first, timeoutMs: 7_200_000 }]))

    assert.equal((await rig.until(first, 't1')).status, 'completed')
  })

  test('further-waits-need-match: the checks name a run that is at such a wait', async () => {
    const matching = release(waitTwice({ match: () => true }))
    await using rig = await WorkflowRig.open(postgres, matching)
    await rig.start(matching, { id: 't1' })
    await rig.deliver('approved', 't1')
    await rig.untilWaiting('t1', 'second')

    await assert.rejects(
      replaceFirstRelease(rig, release(waitTwice({}))),
      /1 of 1 checked runs do not fit.*Step 'second' waits for .* add `match: \(\) => true`/s,
    )
  })

  test('new-code-must-fit-runs: a new release that a run does not fit is refused with the reason, until the run has ended', async () => {
    await using rig = await openWaiting()
    const withoutA = release(wait)
    const same = (w: Steps) => step(w, 'a', 'v2').then(() => wait(w))
    const result = z.object({ room: z.string() })
    for (const [next, message] of [
      [withoutA, /1 of 1 checked runs .* ID 't1'. The run has the step 'a'/],
      [
        release((w) => w.transaction('a', () => {}).then(() => wait(w))),
        /'a' has lost or changed its `compensate`/,
      ],
      [
        release((w) => w.transaction('a', () => ({ room: '' }), { result, compensate() {} })),
        /does not match `result`/,
      ],
      [release(same, renamedInput), /ID 't1'.*does not match its schema/],
    ] as const)
      await assert.rejects(rig.addInstance([next]), {
        code: 'HF_WORKFLOW_RELEASE_REFUSED',
        message,
      })

    await rig.deliver('approved', 't1')
    assert.equal((await rig.until(first, 't1')).status, 'completed')
    await rig.addInstance([withoutA])
  })

  test('with `since`, releases run side by side, and each run keeps the steps that it began with', async () => {
    await using rig = await openWaiting()
    const second = await rig.addInstance([guarded])
    const ids = ['t1', 't2', 't3', 't4', 't5']
    const instanceOf = (index: number) => (index % 2 === 0 ? second : rig.firstInstance)
    for (const [index, id] of ids.entries()) {
      if (index > 0) await rig.start(index % 2 === 0 ? guarded : first, { id }, instanceOf(index))
      await rig.untilWaiting(id, 'wait')
    }
    for (const id of ids)
      await rig.deliver('approved', id, id === 't1' ? second : rig.firstInstance)
    for (const id of ids) await rig.until(first, id)

    const lines = await rig.lines('trips')
    for (const id of ids)
      assert.match(
        lines
          .filter((line) => line.startsWith(id))
          .join()
          .replaceAll(`${id} `, ''),
        /^(a v1,b v[12]|new v2,b v2)$/,
      )
  })

  test('unfit-code-parks-the-run, known-code-can-start-again: a rollback that lacks a step starts, and parks a run until a release fits', async () => {
    await using rig = await WorkflowRig.open(postgres, first)
    const second = await replaceFirstRelease(rig, guarded)
    await rig.start(guarded, { id: 't2' }, second)
    await rig.untilWaiting('t2', 'wait')
    await rig.stop(second)

    const rollback = await rig.addInstance([first])
    assert.match(
      await untilParked(rig, 't2'),
      /cannot continue the run. The run has the step 'new'/,
    )
    await rig.stop(rollback)
    await rig.stop(await rig.addInstance([first]))

    await rig.deliver('approved', 't2', await rig.addInstance([guarded]))
    assert.equal((await rig.until(guarded, 't2')).error, undefined)
    assert.deepEqual(await rig.lines('trips'), ['t2 new v2', 't2 b v2'])
  })

  test('an upcaster converts the input of a run', async () => {
    await using rig = await openWaiting()
    const next = workflow(trips, database, {
      ...defaults,
      ...renamedInput,
      events: decisions,
      version: 2,
      upcast: { 1: (old) => ({ id: 't1', count: defaults.input.parse(old).n + 10 }) },
      async run(w, { count }) {
        await w.transaction('a', () => {}, { compensate: () => {} })
        await w.wait('wait', 'approved', { timeout: '1h' })
        return count
      },
    })
    await rig.deliver('approved', 't1', await replaceFirstRelease(rig, next))

    assert.equal((await rig.until(next, 't1')).result, 10)
  })

  test('a stored input that does not fit is kept, and the run says why it is parked', async () => {
    await using rig = await openWaiting()
    const store = (n: unknown) =>
      rig.trips.query('update hf.job set input = $1::text::json', [JSON.stringify({ id: 't1', n })])
    await store('seven')
    await rig.deliver('approved', 't1')

    assert.match(await untilParked(rig, 't1'), /stored input does not match its schema: .*n/)
    const { input, events, status } = await rig.show('t1')
    assert.deepEqual([input, events, status], ['{"id":"t1","n":"seven"}', 1, 'parked'])
    await store(7)
    assert.equal((await rig.until(first, 't1')).status, 'completed')
  })
})

const Hold = z.object({ reason: z.string() })

const declarePayout = (hold: z.ZodType, match = (): boolean => true) =>
  workflow(trips, database, {
    ...defaults,
    events: { due: z.object({}), hold },
    async run(w) {
      await w.wait('coolingOff', 'due', { timeout: '7d', match })
      if (await w.wait('anyHold', 'hold', { timeout: '1ms' })) w.abort('held')
      await w.transaction('pay', ({ tx }) => log(tx, 'paid'), { pivot: true })
    },
  })

test('a release that cannot read or match a stored event is refused, and one that can takes it', async () => {
  const original = declarePayout(Hold, () => false)
  await using rig = await WorkflowRig.open(postgres, original)
  await holdfast.in(rig.trips).workflows.send(original, 'p1', 'hold', { reason: 'fraud' })
  await holdfast.in(rig.trips).workflows.send(original, 'p1', 'due', {})
  await rig.start(original, { id: 'p1' })
  await rig.untilWaiting('p1', 'coolingOff')
  await rig.stop()

  const code = 'HF_WORKFLOW_RELEASE_REFUSED'
  await assert.rejects(rig.addInstance([declarePayout(Hold.extend({ analyst: z.string() }))]), {
    code,
    message: /'hold' does not match its schema: .*analyst/,
  })
  await assert.rejects(rig.addInstance([declarePayout(Hold, () => assert.fail('a bug'))]), {
    code,
    message: /Step 'coolingOff': its `match` threw/,
  })
  await holdfast.in(rig.trips).workflows.send(original, 'p1', 'due', {})
  await rig.addInstance([declarePayout(Hold.extend({ analyst: z.string().default('unknown') }))])

  assert.equal((await rig.until(original, 'p1')).failure?.code, 'held')
  assert.deepEqual(await rig.lines('trips'), [])
})

test('the status and the result of a finished run stay readable when its input no longer fits', async () => {
  const declared = workflow(trips, database, {
    ...defaults,
    run: async () => 'done',
  })
  await using rig = await WorkflowRig.open(postgres, declared)
  await rig.start(declared, { id: 't1' })
  await rig.until(declared, 't1')
  const found = await rig.until(
    { ...declared, job: { ...declared.job, input: z.object({ currency: z.string() }) } },
    't1',
  )

  assert.deepEqual([found.status, found.result], ['completed', 'done'])
})
