/**
 * Tests that a backlog, a slow branch or a crash holds up no other run or step, on PostgreSQL.
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { workflow } from '../../../src/core/model/workflows/workflow.ts'
import { connectPostgres } from '../../../src/core/db/postgres/pool.ts'
import { postgres } from '../../support/databases.ts'
import {
  database,
  decisions,
  defaults,
  Gate,
  log,
  rooms,
  trips,
  undoable,
  WorkflowRig,
} from './rig.ts'

/** The start of a run's ID selects whether it waits for an event or makes a call. */
function declare(options: { readonly name?: string; readonly concurrency?: { max: number } } = {}) {
  return workflow(trips, database, {
    ...defaults,
    ...options,
    events: decisions,
    async run(w, { id }) {
      if (id.startsWith('waits')) await w.wait('review', 'approved', { timeout: '1h' })
      if (id.startsWith('slow')) await w.call('reserve', rooms.reserve, { item: id }, undoable)
      await w.transaction('record', ({ tx }) => log(tx, id))
    },
  })
}

function slowInputs(count: number): { id: string }[] {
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

describe('a backlog of slow runs', () => {
  test('delays no other workflow', async () => {
    const [declared, other] = [declare(), declare({ name: 'other' })]
    await using rig = await WorkflowRig.open(postgres, declared, other)
    using calls = holdCalls(rig)
    await rig.insert(declared, ...slowInputs(30))
    await rig.time.advanceUntil(() => calls.count >= 20)

    await rig.start(other, { id: 'quick' })
    await rig.time.advanceUntil(() => rig.count('completed') > 0)

    assert.deepEqual([await rig.lines('trips'), calls.count], [['quick'], 20])
  })

  test('leaves the next slot to a run that an event has woken', async () => {
    const declared = declare({ concurrency: { max: 1 } })
    await using rig = await WorkflowRig.open(postgres, declared)
    using calls = holdCalls(rig)
    await rig.start(declared, { id: 'waits' })
    await rig.untilWaiting('waits', 'review')
    await rig.insert(declared, ...slowInputs(3))
    await rig.time.advanceUntil(() => calls.count > 0)

    await rig.deliver('approved', 'waits')
    calls.open()
    await rig.time.advanceUntil(() => rig.count('completed') === 4)

    assert.deepEqual(await rig.lines('trips'), ['slow0', 'waits', 'slow1', 'slow2'])
  })
})

/** Starts seven runs, of which six get a connection and keep it until `released` resolves. */
async function startSeven(rig: WorkflowRig, released: Promise<void>) {
  const declared = workflow(trips, database, {
    ...defaults,
    retry: { maxAttempts: 1 },
    run: (w) => w.transaction('hold', () => released, { timeout: '60s' }),
  })
  await rig.insert(declared, ...slowInputs(7))
  await rig.addInstance([declared])
}

test('a transaction is delayed, and uses up no attempt, if it waits too long for a connection', async () => {
  await using rig = await WorkflowRig.open(postgres)
  const { promise, resolve } = Promise.withResolvers<void>()
  await startSeven(rig, promise)

  await rig.time
    .advanceUntil(() => rig.count('step-delayed') + rig.count('compensated') > 0)
    .finally(resolve)
  await rig.time.advanceUntil(() => rig.count('completed') + rig.count('compensated') === 7)

  assert.equal(rig.count('compensated'), 0)
})

test('a run keeps its count of crashes when another branch fails, and loses it when a step completes', async () => {
  const [suspected, next] = [new Gate(), new Gate()]
  const declared = workflow(trips, database, {
    ...defaults,
    async run(w) {
      const branch = async (): Promise<void> => {
        await w.transaction('suspected', () => suspected.pass(), { timeout: '60s' })
        await w.transaction('next', () => next.pass(), { timeout: '60s' })
      }
      await Promise.all([
        w.transaction('fails', () => assert.fail('a bug'), { retry: ['1m'] }),
        branch(),
      ])
    },
  })
  await using rig = await WorkflowRig.open(postgres)
  await rig.insert(declared, { id: 't1' })
  await rig.trips.query('update hf.job set crashes = 1')
  await rig.addInstance([declared])
  const counts: unknown[] = []

  for (const gate of [suspected, next]) {
    using _ = gate
    await rig.time.advanceThrough(gate.reached)
    counts.push(...(await rig.trips.query('select crashes from hf.job')).rows)
  }

  assert.deepEqual(counts, [{ crashes: 1 }, { crashes: 0 }])
})

test('an event ends a wait while another branch has a call in flight', async () => {
  const declared = workflow(trips, database, {
    ...defaults,
    events: decisions,
    run: (w, { id }) =>
      Promise.all([
        w.call('reserve', rooms.reserve, { item: id }, undoable),
        w.wait('review', 'approved', { timeout: '1h' }),
      ]),
  })
  await using rig = await WorkflowRig.open(postgres, declared)
  using call = rig.hold('reserve')
  await rig.start(declared, { id: 't1' })
  await rig.time.advanceThrough(call.reached)

  await rig.deliver('approved', 't1')

  await rig.until(declared, 't1', ({ steps }) => steps.join() === 'reserve')
  assert.equal(rig.count('step-failed'), 0)
})

test('a timer fires while a call is in flight', async () => {
  const declared = workflow(trips, database, {
    ...defaults,
    run: (w) =>
      Promise.all([
        w.call('c', rooms.confirm, { item: 'a' }, { compensate: false }),
        w.sleep('s', '50ms').then(() => w.transaction('l', () => {})),
      ]),
  })
  await using rig = await WorkflowRig.open(postgres, declared)
  using call = rig.hold('confirm')
  await rig.start(declared, { id: 't1' })
  await rig.until(declared, 't1', ({ steps }) => steps.join() === 'c')
  call.open()

  assert.equal((await rig.until(declared, 't1')).status, 'completed')
  assert.equal(rig.count('step-failed'), 0)
})

test('slow steps leave connections for requests, /readyz and other workflows', async (t) => {
  const gate = Promise.withResolvers<void>()
  let running = 0
  const hold = (): Promise<void> => {
    running += 1
    return gate.promise
  }
  const slow = workflow(trips, database, {
    ...defaults,
    run: (w) => w.transaction('hold', hold, { timeout: '50s' }),
  })
  const quick = workflow(trips, database, {
    ...defaults,
    name: 'quick',
    run: (w) => w.transaction('pass', () => {}),
  })
  await using rig = await WorkflowRig.open(postgres)
  const pool = connectPostgres({ url: rig.url ?? '', poolSize: 10 })
  t.after(() => pool.close())
  const instance = await rig.addInstance([slow, quick], { pool })
  try {
    await rig.insert(slow, ...Array.from({ length: 40 }, (_, n) => ({ id: `t${n}` })))
    await rig.time.advanceUntil(() => running >= 6)

    assert.equal((await instance.health.readiness()).ready, true)
    await rig.start(quick, { id: 'q' }, instance)
    assert.equal((await rig.until(quick, 'q')).status, 'completed')
    assert.equal(running, 6)
  } finally {
    gate.resolve()
  }
  await rig.time.advanceUntil(() => rig.count('completed') === 41)
  assert.equal(rig.count('step-failed'), 0)
})
