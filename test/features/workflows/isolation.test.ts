/**
 * Tests that a backlog, a slow branch or a crash holds up no other workflow work, on PostgreSQL.
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { z } from 'zod'
import { nodeTimers, type Timers } from '../../../packages/holdfast/src/base/world/index.ts'
import {
  retryWorkflow,
  startWorkflow,
} from '../../../packages/holdfast/src/features/workflows/index.ts'
import { type Workflow, workflow } from '../../../packages/holdfast/src/model/index.ts'
import { postgres } from '../../support/databases.ts'
import {
  database,
  defaults,
  eventually,
  Gate,
  hotel,
  log,
  rooms,
  WorkflowRig,
  trips,
} from './rig.ts'

const input = ({ id }: { readonly id: string }) => ({ item: id })
const approval = {
  id: (event: { readonly tripId: string }) => event.tripId,
  timeout: '1h',
} as const

/** The start of a workflow's ID selects whether it waits for an event or makes a call. */
function declare(options: { readonly name?: string; readonly concurrency?: { max: number } } = {}) {
  return workflow(trips, database, {
    ...defaults,
    ...options,
    steps: (steps) =>
      steps
        .waitFor('review', hotel.approved, { ...approval, if: ({ id }) => id.startsWith('waits') })
        .call('reserve', rooms.reserve, {
          input,
          compensate: rooms.release,
          if: ({ id }) => id.startsWith('slow'),
        })
        .local('record', ({ tx, id }) => log(tx, id)),
  })
}

function slowStates(count: number): { id: string }[] {
  return Array.from({ length: count }, (_, index) => ({ id: `slow${index}` }))
}

/** Holds every call until it is opened or disposed of. */
function holdCalls(rig: WorkflowRig): Disposable & { count: number; open: () => void } {
  const { promise, resolve: open } = Promise.withResolvers<void>()
  const held = { count: 0, open, [Symbol.dispose]: open }
  rig.intercept = (_operation, send) => {
    held.count += 1
    return promise.then(send)
  }
  return held
}

async function insertForTenant(
  rig: WorkflowRig,
  declared: Workflow<{ id: string }>,
  tenant: string,
  states: readonly { id: string }[],
): Promise<void> {
  const withUsers = { ...declared, principal: z.object({ id: z.string(), tenant: z.string() }) }
  await rig.trips.transaction({ timeoutMs: 50_000 }, async (tx) => {
    for (const state of states)
      await startWorkflow(tx, withUsers, state, { principal: { id: 'ann', tenant } })
  })
}

async function countWhere(rig: WorkflowRig, condition: string): Promise<number> {
  return (await rig.trips.query(`select from hf.workflow where ${condition}`)).rowCount
}

describe('a backlog of slow workflows', { concurrency: 3 }, () => {
  test('L1: the backlogs of two tenants leave slots for a third tenant', async () => {
    const declared = declare()
    await using rig = await WorkflowRig.open(postgres, declared)
    using calls = holdCalls(rig)
    await insertForTenant(rig, declared, 'big', slowStates(40))
    await eventually(() => calls.count >= 32)
    await insertForTenant(rig, declared, 'greedy', slowStates(40))
    await eventually(() => calls.count >= 40)

    await insertForTenant(rig, declared, 'small', [{ id: 'quick' }])
    await eventually(() => rig.count('completed') > 0)

    assert.deepEqual([await rig.lines('trips'), calls.count], [['quick'], 32 + 8])
  })

  test('W1, L2: it delays neither another name nor a workflow that an event has woken', async () => {
    const [declared, other] = [declare(), declare({ name: 'other' })]
    await using rig = await WorkflowRig.open(postgres, declared, other)
    using calls = holdCalls(rig)
    await rig.start(declared, { id: 'waits' })
    await rig.untilWaiting('waits', 'review')
    await rig.insert(declared, ...slowStates(40))
    await eventually(() => calls.count >= 32)

    await rig.start(other, { id: 'quick' })
    await eventually(() => rig.count('completed') > 0)
    await rig.deliver('approved', 'waits')
    await eventually(() => rig.count('completed') > 1)

    assert.deepEqual([await rig.lines('trips'), calls.count], [['quick', 'waits'], 32])
  })

  test('W4: under a limit, a woken workflow gets the next slot', async () => {
    const declared = declare({ concurrency: { max: 1 } })
    await using rig = await WorkflowRig.open(postgres, declared)
    using calls = holdCalls(rig)
    await rig.start(declared, { id: 'waits' })
    await rig.untilWaiting('waits', 'review')
    await rig.insert(declared, ...slowStates(3))
    await eventually(() => calls.count > 0)

    await rig.deliver('approved', 'waits')
    calls.open()
    await eventually(() => rig.count('completed') === 4)

    assert.deepEqual(await rig.lines('trips'), ['slow0', 'waits', 'slow1', 'slow2'])
  })
})

/** Starts seven workflows, of which six get a connection and keep it until `released` resolves. */
async function startSeven(rig: WorkflowRig, released: Promise<void>, timers = nodeTimers) {
  const declared = workflow(trips, database, {
    ...defaults,
    retry: { maxAttempts: 1 },
    steps: (steps) => steps.local('hold', () => released, { timeout: '60s' }),
  })
  await rig.insert(declared, ...slowStates(7))
  await rig.addInstance([declared], { world: { timers } })
}

describe('a local step that waits for a connection', { concurrency: 2 }, () => {
  test('T1: renews its claim', async () => {
    await using rig = await WorkflowRig.openWithoutWorker(postgres)
    const { promise, resolve } = Promise.withResolvers<void>()
    await startSeven(rig, promise)

    // A checkpoint extends the claim by the step's timeout and 2 seconds.
    const isRenewed = `wake_at > updated_at + interval '63 seconds'`
    await eventually(async () => (await countWhere(rig, isRenewed)) > 0).finally(resolve)
    await eventually(() => rig.count('completed') === 7)

    assert.equal(rig.count('claim-lost'), 0)
  })

  test('O1: is delayed, and uses up no attempt, if the wait is too long', async () => {
    await using rig = await WorkflowRig.openWithoutWorker(postgres)
    const { promise, resolve } = Promise.withResolvers<void>()
    const timers: Timers = { after: (ms, run) => nodeTimers.after(ms === 10_000 ? 10 : ms, run) }
    await startSeven(rig, promise, timers)

    await eventually(() => rig.count('step-delayed') + rig.count('compensated') > 0).finally(
      resolve,
    )
    await eventually(() => rig.count('completed') + rig.count('compensated') === 7)

    assert.equal(rig.count('compensated'), 0)
  })
})

/** Starts a workflow as if that many processes had died while they ran it. */
async function openAfterCrashes(declared: Workflow<{ id: string }>, crashes: number) {
  const rig = await WorkflowRig.openWithoutWorker(postgres)
  await rig.insert(declared, { id: 't1' })
  await rig.trips.query('update hf.workflow set crashes = $1', [crashes])
  await rig.addInstance([declared])
  return rig
}

describe('a workflow that has crashed its process', { concurrency: 3 }, () => {
  test('keeps its count when another branch fails first, and loses it when a step completes', async () => {
    const [suspected, next] = [new Gate(), new Gate()]
    const declared = workflow(trips, database, {
      ...defaults,
      steps: (steps) =>
        steps.parallel('both', [
          (branch) =>
            branch.local('fails', () => assert.fail('a bug'), { retry: { maxDelay: '1m' } }),
          (branch) =>
            branch
              .local('suspected', () => suspected.pass(), { timeout: '60s' })
              .local('next', () => next.pass(), { timeout: '60s' }),
        ]),
    })
    await using rig = await openAfterCrashes(declared, 1)
    const counts: unknown[] = []

    for (const gate of [suspected, next]) {
      using _ = gate
      await gate.reached
      counts.push(...(await rig.trips.query('select crashes from hf.workflow')).rows)
    }

    assert.deepEqual(counts, [{ crashes: 1 }, { crashes: 0 }])
  })

  test('stays parked until an operator retries it', async () => {
    const declared = declare()
    await using rig = await openAfterCrashes(declared, 6)
    await rig.until(declared, 't1', ({ stuckReason }) => stuckReason !== undefined)
    assert.equal(rig.count('step-started'), 0)

    await retryWorkflow(rig.trips, { name: 'trip', id: 't1' }, { actor: 'ann' })

    const { status, stuckReason } = await rig.until(declared, 't1')
    assert.deepEqual([status, stuckReason], ['completed', undefined])
  })

  test('is compensated at its timeout while it is parked, without planning a step', async () => {
    let plans = 0
    const declared = workflow(trips, database, {
      ...defaults,
      timeout: '100ms',
      steps: (steps) => steps.local('work', () => {}, { if: () => (plans += 1) > 0 }),
    })
    await using rig = await openAfterCrashes(declared, 6)

    assert.deepEqual([(await rig.until(declared, 't1')).failure?.reason, plans], ['timeout', 0])
  })
})

/** Starts a worker on workflows with these crash counts. Each ID is a tenant's name and one digit. */
async function openWithCrashes(crashesById: Record<string, number>, claimedByDeadProcess = '') {
  const rig = await WorkflowRig.openWithoutWorker(postgres)
  const declared = declare({ concurrency: { max: 2 } })
  for (const [id, crashes] of Object.entries(crashesById)) {
    await insertForTenant(rig, declared, id.slice(0, -1), [{ id }])
    await rig.trips.query(`update hf.workflow set crashes = $2 where id like '%' || $1`, [
      id,
      crashes,
    ])
  }
  await rig.trips.query(
    `update hf.workflow set owner = 'dead/1', is_ready = false, wake_at = now() + interval '1 hour'
     where progress->'state'->>'id' = $1`,
    [claimedByDeadProcess],
  )
  await rig.addInstance([declared])
  return rig
}

describe('a tenant whose workflows crash the process', { concurrency: 3 }, () => {
  test('K3: goes last, and the other tenants take turns', async () => {
    await using rig = await openWithCrashes({ a1: 3, a2: 4, b1: 3, b2: 3, c1: 3, c2: 3 })
    await eventually(() => rig.count('completed') === 6)

    assert.deepEqual(await rig.lines('trips'), ['b1', 'c1', 'b2', 'c2', 'a2', 'a1'])
  })

  test('K4: runs nothing else until the claim of its last suspect has expired', async () => {
    await using rig = await openWithCrashes({ a1: 3, a2: 2, a3: 0, b1: 4, b2: 0 }, 'a1')
    await eventually(() => rig.count('completed') >= 2)
    assert.deepEqual(await rig.lines('trips'), ['b1', 'b2'])

    await rig.trips.query(`update hf.workflow set wake_at = now() where owner = 'dead/1'`)
    await eventually(() => rig.count('completed') === 5)
  })

  test('K5: is stopped while three of its workflows are parked', async () => {
    await using rig = await openWithCrashes({ a1: 6, a2: 6, a3: 6, a4: 2, a5: 0, b1: 6, b2: 0 })
    await eventually(() => rig.count('stuck') === 4 && rig.count('completed') > 0)
    assert.deepEqual(await rig.lines('trips'), ['b2'])

    const { rows } = await rig.trips.query<{ id: string }>('select min(id) as id from hf.workflow')
    await retryWorkflow(rig.trips, { name: 'trip', id: rows[0]?.id ?? '' }, { actor: 'ann' })
    await eventually(() => rig.count('completed') === 4)
  })
})

test('an event ends a wait while another branch has a call in flight', async () => {
  const declared = workflow(trips, database, {
    ...defaults,
    steps: (steps) =>
      steps.parallel('both', [
        (branch) => branch.call('reserve', rooms.reserve, { input, compensate: rooms.release }),
        (branch) =>
          branch.waitFor('review', hotel.approved, { ...approval, save: () => ({ n: 1 }) }),
      ]),
  })
  await using rig = await WorkflowRig.open(postgres, declared)
  using call = rig.hold('reserve')
  await rig.start(declared, { id: 't1' })
  await call.reached

  await rig.deliver('approved', 't1')

  await rig.until(declared, 't1', ({ state }) => state.n === 1)
  assert.equal(rig.count('step-failed'), 0)
})
