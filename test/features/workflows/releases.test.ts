/**
 * Tests how running workflows survive releases that change them.
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import * as v from 'valibot'
import { z } from 'zod'
import { type Workflow, workflow } from '../../../packages/holdfast/src/model/index.ts'
import {
  getWorkflow,
  retryWorkflow,
  setWorkflowPaused,
  showWorkflow,
} from '../../../packages/holdfast/src/features/workflows/index.ts'
import { definitionOf } from '../../../packages/holdfast/src/features/workflows/releases.ts'
import { postgres } from '../../support/databases.ts'
import { database, defaults, eventually, hotel, log, WorkflowRig, trips } from './rig.ts'

const wait = { id: ({ tripId }: { readonly tripId: string }) => tripId, timeout: '1h' } as const
const operator = { actor: 'ann' }

/** Declares a release whose steps log their name and the release. `wait` waits for an event. */
function release(label: string, names: readonly string[], hasCompensations = true) {
  return workflow(trips, database, {
    ...defaults,
    steps: (steps) => {
      for (const name of names) {
        const options = hasCompensations ? { compensate: () => {} } : {}
        if (name === 'wait') steps.waitFor(name, hotel.approved, wait)
        else steps.local(name, ({ tx, id }) => log(tx, `${id} ${name} ${label}`), options)
      }
    },
  })
}

const first = release('v1', ['a', 'wait', 'b'])

/** Opens a rig in which the workflow `t1` of the first release waits for its event. */
async function openWaiting(): Promise<WorkflowRig> {
  const rig = await WorkflowRig.open(postgres, first)
  await rig.start(first, { id: 't1' })
  await rig.untilWaiting('t1', 'wait')
  return rig
}

async function expireHeartbeats(rig: WorkflowRig): Promise<void> {
  await rig.trips.query(
    `update hf.workflow_definition set last_seen_at = now() - interval '1 hour'`,
  )
}

async function replaceFirstRelease(rig: WorkflowRig, next: Workflow) {
  await rig.firstInstance.drain()
  await expireHeartbeats(rig)
  return rig.addInstance([next])
}

function refusal(message: RegExp): object {
  return { code: 'HF_WORKFLOW_RELEASE_REFUSED', message }
}

function withState(state: Workflow['state']): Workflow {
  return { ...first, state }
}

/** The hash of a definition cannot see into a lazy schema. */
function withLazyLines(fields: v.ObjectEntries): Workflow {
  return withState(v.object({ id: v.string(), lines: v.array(v.lazy(() => v.object(fields))) }))
}

const renamedState = {
  ...defaults,
  state: z.object({ id: z.string(), count: z.number() }),
} as const

describe('releases', { concurrency: 4 }, () => {
  test('an added step runs unless the workflow has passed it', async () => {
    await using rig = await openWaiting()
    const next = release('v2', ['early', 'a', 'wait', 'late', 'b'])
    await rig.deliver('approved', 't1', await replaceFirstRelease(rig, next))
    await rig.until(next, 't1')

    assert.deepEqual(await rig.lines('trips'), ['t1 a v1', 't1 late v2', 't1 b v2'])
  })

  test('an added step runs if it follows the wait, even if a finished step now follows it', async () => {
    await using rig = await openWaiting()
    const next = release('v2', ['wait', 'late', 'a', 'b'])
    await rig.deliver('approved', 't1', await replaceFirstRelease(rig, next))
    await rig.until(next, 't1')

    assert.deepEqual(await rig.lines('trips'), ['t1 a v1', 't1 late v2', 't1 b v2'])
  })

  test('a release with a shorter timeout does not compensate a workflow that started before it', async () => {
    await using rig = await WorkflowRig.openWithoutWorker(postgres)
    await rig.insert(first, { id: 't1' })
    await rig.trips.query(`update hf.workflow set started_at = now() - interval '3 hours'`)
    await rig.deliver('approved', 't1', await rig.addInstance([{ ...first, timeoutMs: 7_200_000 }]))

    assert.equal((await rig.until(first, 't1')).status, 'completed')
  })

  test('V2: a release that running workflows cannot continue on is refused, with the reason', async () => {
    await using rig = await openWaiting()
    const steps = ['a', 'wait', 'b']
    for (const [workflows, reason] of [
      [[release('v2', ['wait', 'b'])], /step 'a' was removed or renamed .*'t1'/],
      [[release('v2', steps, false)], /step 'a' was changed/],
      [[release('v2', ['a', 'c', 'wait'])], /ID 't1'.*'b' was removed, or renamed to 'c'/],
      [[], /does not declare it/],
      [[{ ...first, version: 2 }], /no upcaster for state version 1/],
      [[{ ...first, state: renamedState.state }], /ID 't1'.*does not match its schema/],
      [[withState(z.object({ id: z.string() }))], /the field 'n', which the schema would drop/],
    ] as const)
      await assert.rejects(rig.addInstance(workflows), refusal(reason))

    await rig.deliver('approved', 't1')
    assert.equal((await rig.until(first, 't1')).status, 'completed')
    await rig.addInstance([])
  })

  test('V3, V4: releases run side by side, and the older one hands a workflow over at a removed step', async () => {
    await using rig = await openWaiting()
    const next = release('v2', ['a', 'wait', 'c'])
    const second = await rig.addInstance([next])
    await rig.start(next, { id: 't2' }, second)
    await rig.deliver('approved', 't1', second)
    await rig.deliver('approved', 't2', rig.firstInstance)
    await Promise.all([rig.until(first, 't1'), rig.until(next, 't2')])

    const lines = (await rig.lines('trips')).toSorted()
    assert.deepEqual(lines, ['t1 a v1', 't1 c v2', 't2 a v2', 't2 c v2'])
  })

  const withNewStep = release('v2', ['a', 'new', 'wait', 'b'])

  for (const [lacks, workflows, reason] of [
    ['a step', [first], /cannot continue the workflow: step 'new' was removed/],
    ['the workflow', [], /cannot continue the workflow: it does not declare it/],
  ] as const) {
    test(`an accepted rollback that lacks ${lacks} lists a waiting workflow as stuck, and can restart`, async () => {
      await using rig = await WorkflowRig.open(postgres, ...workflows)
      await rig.firstInstance.drain()
      const second = await rig.addInstance([withNewStep])
      await rig.start(withNewStep, { id: 't2' }, second)
      await rig.untilWaiting('t2', 'wait')
      const rollback = await rig.addInstance(workflows)
      await second.drain()
      await expireHeartbeats(rig)

      const { stuckReason } = await rig.until(
        first,
        't2',
        (found) => found.stuckReason !== undefined,
      )
      assert.match(stuckReason ?? '', reason)
      await rollback.drain()
      await expireHeartbeats(rig)
      await (await rig.addInstance(workflows)).drain()

      await rig.deliver('approved', 't2', await rig.addInstance([withNewStep]))
      assert.equal((await rig.until(first, 't2')).stuckReason, undefined)
    })
  }

  test('V2: the previous release can start after the newer release has stopped', async () => {
    await using rig = await WorkflowRig.open(postgres, first)
    const second = await rig.addInstance([withNewStep])
    await rig.firstInstance.drain()
    await rig.start(withNewStep, { id: 't2' }, second)
    await rig.untilWaiting('t2', 'wait')
    await second.drain()
    await expireHeartbeats(rig)

    await rig.addInstance([first])
    await rig.until(first, 't2', ({ stuckReason }) => stuckReason !== undefined)
  })

  const line = { cents: v.number() }
  const lineWithDiscount = { ...line, discount: v.optional(v.number()) }

  test('schemas without a JSON Schema have different definitions if their fields differ', () => {
    const hashes = [line, { ...line }, lineWithDiscount].map(
      (fields) => definitionOf(withState(v.object({ lines: v.array(v.object(fields)) }))).hash,
    )

    assert.deepEqual([hashes[0] === hashes[1], hashes[0] === hashes[2]], [true, false])
  })

  test('a release leaves a workflow alone whose nested field it would drop', async () => {
    const [older, newer] = [withLazyLines(line), withLazyLines(lineWithDiscount)]
    const state = { id: 't1', lines: [{ cents: 100, discount: 30 }] }
    await using rig = await WorkflowRig.open(postgres, older)
    await rig.insert(newer as Workflow<unknown>, state)
    await rig.deliver('approved', 't1')

    const { stuckReason } = await rig.until(newer, 't1', (found) => found.stuckReason !== undefined)
    assert.match(stuckReason ?? '', /the field 'lines.0.discount'/)
    await replaceFirstRelease(rig, newer)
    assert.deepEqual((await rig.until(newer, 't1')).state, state)
  })

  test('V1: a paused workflow lets a release start, and continues after the rollback', async () => {
    await using rig = await openWaiting()
    const target = { name: 'trip', id: 't1' }
    await setWorkflowPaused(rig.trips, target, { isPaused: true }, operator)
    const second = await replaceFirstRelease(rig, release('v2', ['wait', 'b']))
    await setWorkflowPaused(rig.trips, target, { isPaused: false }, operator)
    await rig.deliver('approved', 't1', second)
    await rig.until(first, 't1', ({ stuckReason }) => stuckReason !== undefined)
    await second.drain()
    await retryWorkflow(rig.trips, target, operator)
    await rig.addInstance([first])

    assert.equal((await rig.until(first, 't1')).stuckReason, undefined)
    assert.deepEqual(await rig.lines('trips'), ['t1 a v1', 't1 b v1'])
  })

  test('an upcaster converts the state of a running workflow', async () => {
    await using rig = await openWaiting()
    const next = workflow(trips, database, {
      ...renamedState,
      version: 2,
      upcast: { 1: (old) => ({ id: 't1', count: defaults.state.parse(old).n + 10 }) },
      steps: (steps) =>
        steps
          .local('a', () => {}, { compensate: () => {} })
          .waitFor('wait', hotel.approved, wait)
          .local('b', ({ state }) => ({ count: state.count + 1 })),
    })
    await rig.deliver('approved', 't1', await replaceFirstRelease(rig, next))

    assert.deepEqual((await rig.until(next, 't1')).state, { id: 't1', count: 11 })
  })

  test('a stored state that does not fit is kept, and the workflow says why it is stuck', async () => {
    await using rig = await openWaiting()
    const store = (json: string) =>
      rig.trips.query(
        `update hf.workflow set progress = jsonb_set(progress, '{state,n}', '${json}')`,
      )
    await store('"seven"')
    await rig.deliver('approved', 't1')
    const reason = await eventually(
      async () => (await showWorkflow(rig.trips, 'trip', 't1')).stuckReason ?? undefined,
    )
    const { progress, unconsumedEvents } = await showWorkflow(rig.trips, 'trip', 't1')

    assert.match(reason, /stored state of 'trip' does not match its schema: .*n/)
    assert.deepEqual([progress?.state, unconsumedEvents], [{ id: 't1', n: 'seven' }, 1])
    const found = await getWorkflow(rig.trips, first, 't1')
    assert.equal(found?.status, 'running')
    assert.throws(() => found.state, { code: 'HF_WORKFLOW_INVALID' })
    await store('7')
    await retryWorkflow(rig.trips, { name: 'trip', id: 't1' }, operator)
    assert.equal((await rig.until(first, 't1')).status, 'completed')
  })
})
