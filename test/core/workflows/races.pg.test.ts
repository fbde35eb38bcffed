/**
 * Tests the races of a run on PostgreSQL. Each test stops one party at the critical point, so that
 * the order of events does not depend on timing.
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import type { Connection } from '../../../src/core/db/connection.ts'
import { HoldfastError } from '../../../src/core/base/errors/error.ts'
import { workflow } from '../../../src/core/model/workflows/workflow.ts'
import { postgres } from '../../support/databases.ts'
import {
  database,
  decisions,
  defaults,
  expireClaims,
  Gate,
  log,
  rooms,
  trips,
  undoable,
  WorkflowRig,
} from './rig.ts'
import { eventually } from '../../support/eventually.ts'

const booking = workflow(trips, database, {
  ...defaults,
  deadline: '1h',
  async run(w, { id }) {
    await w.call('reserve', rooms.reserve, { item: id }, undoable)
    await w.call('charge', rooms.charge, { item: id }, { pivot: true })
  },
})

function waiting(timeout: '1h' | '1ms') {
  return workflow(trips, database, {
    ...defaults,
    events: decisions,
    async run(w) {
      const note = (await w.wait('review', 'approved', { timeout }))?.type ?? 'timed out'
      await w.transaction('record', ({ tx }) => log(tx, note))
      return note
    },
  })
}

/** Declares a workflow whose second transaction, which can be the pivot, stops at the gate once. */
function gated(gate: Gate, kind: 'transaction' | 'pivot' = 'transaction', isLast = true) {
  return workflow(trips, database, {
    ...defaults,
    async run(w) {
      await w.transaction('open', ({ tx }) => log(tx, 'open'), {
        compensate: ({ tx }) => log(tx, 'close'),
      })
      await w.transaction('ship', ({ tx }) => log(tx, 'ship').then(() => gate.pass()), {
        timeout: '60s',
        ...(kind === 'pivot' && { pivot: true }),
      })
      if (!isLast) await w.transaction('bill', ({ tx }) => log(tx, 'bill'))
    },
  })
}

/** Passes each statement, or each pipeline of statements, through `around`. */
function intercepting(around: <T>(text: string, send: () => Promise<T>) => Promise<T>) {
  return (connection: Connection): Connection => ({
    query: (text, params) => around(text, () => connection.query(text, params)),
    script: (text) => around(text, () => connection.script(text)),
    release: (options) => connection.release(options),
  })
}

const isSave = (text: string): boolean => text.includes('job.checkpoint::text =')

/** Returns a rig whose only instance stops at the gate before its first save. */
async function openStoppingAtSave(gate: Gate, declared: ReturnType<typeof waiting>) {
  const rig = await WorkflowRig.open(postgres)
  const wrap = intercepting(async (text, send) => {
    if (isSave(text)) await gate.pass()
    return send()
  })
  return { rig, instance: await rig.addInstance([declared], { wrap }) }
}

describe('a stale worker', () => {
  test('a call that a stale worker sends after the compensation has no effect', async () => {
    await using rig = await WorkflowRig.open(postgres, booking)
    using call = rig.hold('reserve')
    await rig.start(booking, { id: 't1' })
    await rig.time.advanceThrough(call.reached)
    await rig.cancel(booking, 't1')
    await expireClaims(rig.trips)
    await rig.addInstance([booking])
    assert.equal((await rig.until(booking, 't1')).status, 'compensated')

    call.open()
    await rig.stop()

    assert.deepEqual(await rig.lines('hotel'), [])
    assert.equal(rig.count('lease-lost'), 1)
  })

  test('a stale worker that learns of a success does not send the next call', async () => {
    await using rig = await WorkflowRig.open(postgres, booking)
    using response = new Gate()
    rig.intercept = async (_operation, send) => {
      const result = await send()
      await response.pass()
      return result
    }
    using release = rig.hold('release')
    await rig.start(booking, { id: 't1' })
    await rig.time.advanceThrough(response.reached)
    await rig.cancel(booking, 't1')
    await expireClaims(rig.trips)
    await rig.time.advanceThrough(release.reached)

    response.open()
    await rig.time.advanceUntil(() => rig.count('lease-lost') === 1)
    release.open()

    assert.equal((await rig.until(booking, 't1')).status, 'compensated')
    assert.deepEqual(await rig.lines('hotel'), ['reserve t1', 'release t1'])
  })

  test('saves-are-fenced: a stale worker cannot commit a transaction after the run was compensated', async () => {
    const gate = new Gate()
    const declared = workflow(trips, database, {
      ...defaults,
      run: (w) =>
        w.transaction(
          'ship',
          async ({ tx }) => {
            if (rig.count('step-started') > 1) w.abort('gaveUp')
            await log(tx, 'ship')
            return gate.pass()
          },
          { timeout: '60s' },
        ),
    })
    await using rig: WorkflowRig = await WorkflowRig.open(postgres, declared)
    using _ = gate
    await rig.start(declared, { id: 't1' })
    await rig.time.advanceThrough(gate.reached)
    await expireClaims(rig.trips)
    await rig.addInstance([declared])
    await rig.until(declared, 't1')

    gate.open()
    await rig.stop()

    assert.deepEqual(await rig.lines('trips'), [])
    assert.equal((await rig.until(declared, 't1')).status, 'compensated')
  })

  test('a transaction that hangs is run by another worker, and commits once', async () => {
    const gate = new Gate()
    const declared = gated(gate)
    await using rig = await WorkflowRig.open(postgres, declared)
    using _ = gate
    await rig.start(declared, { id: 't1' })
    await rig.time.advanceThrough(gate.reached)
    await expireClaims(rig.trips)
    assert.equal((await rig.until(declared, 't1')).status, 'completed')

    gate.open()
    await rig.stop()

    assert.deepEqual(await rig.lines('trips'), ['open', 'ship'])
  })
})

describe('an event', () => {
  test('saves-notice-wakeups: an event that arrives while the run is being suspended wakes it', async () => {
    const gate = new Gate()
    const declared = waiting('1h')
    const opened = await openStoppingAtSave(gate, declared)
    await using rig = opened.rig
    using _ = gate
    await rig.start(declared, { id: 't1' }, opened.instance)
    await rig.time.advanceThrough(gate.reached)
    assert.equal(await rig.deliver('approved', 't1', opened.instance), 204)
    gate.open()

    assert.equal((await rig.until(declared, 't1')).result, 'approved')
  })

  test('saves-notice-wakeups: an event that commits before the timeout is saved wins', async () => {
    const gate = new Gate()
    const declared = waiting('1ms')
    await using rig = await WorkflowRig.open(postgres)
    using _ = gate
    let saves = 0
    const wrap = intercepting(async (text, send) => {
      if (isSave(text) && (saves += 1) === 2) await gate.pass()
      return send()
    })
    const instance = await rig.addInstance([declared], { wrap })
    await rig.start(declared, { id: 't1' }, instance)
    await rig.time.advanceThrough(gate.reached)
    await rig.deliver('approved', 't1', instance)
    // It has arrived in time, in a transaction that was slow to commit.
    await rig.trips.query(
      `update hf.workflow_event set received_at = received_at - interval '1 minute'`,
    )
    gate.open()
    await rig.until(declared, 't1')

    assert.deepEqual(await rig.lines('trips'), ['approved'])
  })

  test('an event after the timeout changes nothing, and is kept and reported', async () => {
    const declared = waiting('1ms')
    await using rig = await WorkflowRig.open(postgres, declared)
    await rig.start(declared, { id: 't1' })
    await rig.until(declared, 't1')

    assert.equal(await rig.deliver('approved', 't1'), 204)

    const { status, events } = await rig.show('t1')
    assert.deepEqual([status, events], ['completed', 1])
    assert.deepEqual([await rig.lines('trips'), rig.count('event-unmatched')], [['timed out'], 1])
  })

  test('early-events-create-the-row: an event that arrives during the transaction that starts the run reaches it', async () => {
    const declared = waiting('1h')
    await using rig = await WorkflowRig.open(postgres, declared)
    const blocked = `select from pg_stat_activity where wait_event_type = 'Lock' and datname = current_database()`
    using commit = new Gate()
    const started = rig.handle({
      run: ({ workflows }) => workflows.start(declared, { id: 't1' }).then(() => commit.pass()),
    })
    await rig.time.advanceThrough(commit.reached)
    let hasResponded = false
    const delivery = rig.deliver('approved', 't1').finally(() => (hasResponded = true))
    await eventually(async () => hasResponded || (await rig.trips.query(blocked)).rowCount > 0)
    commit.open()
    await started
    // On a slow machine the delivery gives up waiting for the lock, and its producer repeats it.
    if ((await rig.time.advanceThrough(delivery)) !== 204) await rig.deliver('approved', 't1')

    assert.equal((await rig.until(declared, 't1')).result, 'approved')
  })
})

describe('the pivot', () => {
  test('a cancellation that arrives before the pivot is recorded prevents it', async () => {
    await using rig = await WorkflowRig.open(postgres, booking)
    using call = rig.hold('reserve')
    await rig.start(booking, { id: 't1' })
    await rig.time.advanceThrough(call.reached)
    assert.equal(await rig.cancel(booking, 't1'), 'canceled')
    call.open()

    assert.equal((await rig.until(booking, 't1')).failure?.reason, 'canceled')
    assert.deepEqual(await rig.lines('hotel'), ['reserve t1', 'release t1'])
  })

  test('a cancellation during a pivot transaction rolls the pivot back', async () => {
    const gate = new Gate()
    const declared = gated(gate, 'pivot')
    await using rig = await WorkflowRig.open(postgres, declared)
    using _ = gate
    await rig.start(declared, { id: 't1' })
    await rig.time.advanceThrough(gate.reached)
    assert.equal(await rig.cancel(declared, 't1'), 'canceled')
    gate.open()
    await rig.until(declared, 't1')

    assert.deepEqual(await rig.lines('trips'), ['open', 'close'])
  })

  test('an interrupted pivot is repeated, despite a cancellation and the timeout', async () => {
    await using rig = await WorkflowRig.open(postgres, booking)
    using call = rig.hold('charge')
    await rig.start(booking, { id: 't1' })
    await rig.time.advanceThrough(call.reached)
    assert.equal(await rig.cancel(booking, 't1'), 'pending')
    // The start time is part of each key, so the test shortens the timeout instead of moving it.
    await rig.trips.query(
      `update hf.job set checkpoint = (checkpoint::jsonb || '{"timeoutMs":1}')::json`,
    )
    await expireClaims(rig.trips)
    const drained = rig.firstInstance.drain()
    const next = await rig.addInstance([{ ...booking, timeoutMs: 1 }])
    assert.equal((await rig.until(booking, 't1')).status, 'completed')
    call.open()
    await rig.time.advanceThrough(drained)

    assert.deepEqual(await rig.lines('hotel'), ['reserve t1', 'charge t1'])
    await rig.stop(next)
  })
})

describe('events-cannot-block-a-commit: a transaction', () => {
  for (const [kind, isLast, rival, expected] of [
    ['transaction', true, 'timeout', ['open', 'ship']],
    ['transaction', false, 'timeout', ['open', 'close']],
    ['transaction', true, 'canceled', ['open', 'close']],
    ['transaction', false, 'canceled', ['open', 'close']],
    ['pivot', true, 'timeout', ['open', 'ship']],
    ['pivot', false, 'timeout', ['open', 'ship', 'bill']],
    ['pivot', false, 'canceled', ['open', 'close']],
  ] as const) {
    const commits = expected[1] === 'ship'
    test(`${rival} during a ${kind} that is ${isLast ? '' : 'not '}the last step ${commits ? 'lets it commit' : 'rolls it back'}`, async () => {
      const gate = new Gate()
      const declared = { ...gated(gate, kind, isLast), timeoutMs: 30_000 }
      let skippedMs = 0
      await using rig = await WorkflowRig.open(postgres)
      const clock = { wallMs: () => rig.time.wallMs, monotonicMs: () => rig.time.nowMs + skippedMs }
      using _ = gate
      const instance = await rig.addInstance([declared], { clock })
      await rig.start(declared, { id: 't1' }, instance)
      await rig.time.advanceThrough(gate.reached)
      if (rival === 'timeout') skippedMs = declared.timeoutMs + 1
      else assert.equal(await rig.cancel(declared, 't1', instance), 'canceled')
      gate.open()

      const { failure } = await rig.until(declared, 't1')
      assert.deepEqual(
        [await rig.lines('trips'), failure?.reason],
        [expected, commits ? undefined : rival],
      )
    })
  }
})

describe('a failing database or clock', () => {
  for (const isApplied of [true, false]) {
    test(`step-transaction-commits-once: a transaction commits once if a commit with an unknown outcome ${isApplied ? 'succeeded' : 'failed'}`, async () => {
      const gate = new Gate()
      gate.open()
      const declared = gated(gate)
      await using rig = await WorkflowRig.open(postgres)
      let phase = 'waiting'
      const wrap = intercepting(async (text, send) => {
        if (phase === 'waiting' && text.includes('assert_job_held(false)')) phase = 'saving'
        if (phase !== 'saving' || !/^commit/i.test(text)) return send()
        phase = 'lost'
        if (isApplied) await send()
        throw new HoldfastError('HF_DB_UNREACHABLE', { detail: 'the connection was lost' })
      })
      await rig.start(declared, { id: 't1' }, await rig.addInstance([declared], { wrap }))
      await rig.until(declared, 't1')

      assert.deepEqual([phase, await rig.lines('trips')], ['lost', ['open', 'ship']])
    })
  }

  test('returned-step-repeats-only-save: a step is not repeated if the response to the save of its result is lost', async () => {
    const ran: string[] = []
    const declared = workflow(trips, database, {
      ...defaults,
      async run(w) {
        for (const name of ['a', 'b']) await w.step(name, () => ran.push(name))
      },
    })
    await using rig = await WorkflowRig.open(postgres)
    let lost = 0
    const wrap = intercepting(async (text, send) => {
      const result = await send()
      if (!isSave(text) || ran.length !== 1 || (lost += 1) > 2) return result
      throw new HoldfastError('HF_DB_UNREACHABLE', { detail: 'the connection was lost' })
    })
    await rig.start(declared, { id: 't1' }, await rig.addInstance([declared], { wrap }))
    await rig.until(declared, 't1')

    assert.deepEqual([ran, lost, rig.count('lease-lost')], [['a', 'b'], 3, 0])
  })

  test('a transaction that conflicts at its commit is repeated with the variables that it first saw', async () => {
    let attempts = 0
    const declared = workflow(trips, database, {
      ...defaults,
      async run(w) {
        let cents = 500
        await w.transaction('pay', async ({ tx }) => {
          await log(tx, `pay ${cents}`)
          if ((attempts += 1) === 1)
            tx.defer(`do $$ begin raise exception using errcode = '40001'; end $$`)
        })
        cents = 0
      },
    })
    await using rig = await WorkflowRig.open(postgres, declared)
    await rig.start(declared, { id: 't1' })
    await rig.until(declared, 't1')

    assert.deepEqual([attempts, await rig.lines('trips')], [2, ['pay 500']])
  })

  test("timers follow the database's clock, even if the worker's is a day off", async () => {
    const declared = waiting('1h')
    await using rig = await WorkflowRig.open(postgres)
    for (const [id, skewMs] of [
      ['behind', -86_400_000],
      ['ahead', 86_400_000],
    ] as const) {
      const clock = { monotonicMs: () => rig.time.nowMs, wallMs: () => rig.time.wallMs + skewMs }
      const instance = await rig.addInstance([declared], { clock })
      await rig.start(declared, { id }, instance)
      await rig.untilWaiting(id, 'review')
      await rig.stop(instance)

      const { entries, startedAtMs } = await rig.show(id)
      const dueInMs =
        (entries[0]?.step.state === 'sleeping' ? entries[0].step.dueAtMs : 0) - startedAtMs
      assert.ok(dueInMs >= 3_600_000 && dueInMs < 7_200_000, `due in ${dueInMs} ms`)
    }
  })
})
