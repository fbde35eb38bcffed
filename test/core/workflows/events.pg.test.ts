/**
 * Tests how events are sent to a run, also during one of its transactions, and which it keeps once it holds many that
 * no wait has taken.
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { z } from 'zod'
import { workflow } from '../../../src/core/model/workflows/workflow.ts'
import { sql } from '../../../src/core/model/executor.ts'
import { postgres } from '../../support/databases.ts'
import { database, decisions, defaults, Gate, log, trips, WorkflowRig } from './rig.ts'
import { holdfast } from '../../support/holdfast.ts'
import { eventually } from '../../support/eventually.ts'

const trip = workflow(trips, database, {
  ...defaults,
  events: { ...decisions, paid: z.object({ note: z.string(), at: z.date().optional() }) },
  async run(w) {
    const first = await w.wait('first', 'paid', { timeout: '1h' })
    const second = await w.wait('second', 'paid', { timeout: '1h', match: () => true })
    return [first?.payload, second?.payload]
  },
})

function send(rig: WorkflowRig, note: string, at?: Date): Promise<string> {
  return rig.trips.transaction({ timeoutMs: 30_000 }, (tx) =>
    holdfast.in(tx).workflows.send(trip, 't1', 'paid', { note, ...(at && { at }) }),
  )
}

/** Adds copies of the only event that is stored, until there are 1,000. */
async function fill(rig: WorkflowRig): Promise<void> {
  await rig.trips.query(`insert into hf.workflow_event (run, number, type, version, payload)
    select run, -n, type, version, payload from hf.workflow_event, generate_series(1, 999) as n`)
}

describe('events', () => {
  test('an event without a tenant fails if any run has one, instead of reaching no run', async () => {
    const principal = z.object({ id: z.string(), tenant: z.string() })
    const owned = { ...trip, job: { ...trip.job, principal } }
    await using rig = await WorkflowRig.open(postgres, owned)
    const asAcme = holdfast.in(rig.trips, { principal: { id: 'ann', tenant: 'acme' } }).workflows
    const anonymous = holdfast.in(rig.trips).workflows
    await asAcme.start(owned, { id: 't1' })

    await assert.rejects(anonymous.send(owned, 't1', 'paid', { note: '' }), /has no tenant/)
    assert.equal(await rig.deliver('approved', 't1'), 500)
    assert.equal((await rig.trips.query('select from hf.workflow_event')).rowCount, 0)
    assert.equal(await asAcme.send(owned, 't2', 'paid', { note: '' }), 'not-started')

    await anonymous.start(owned, { id: 't3' })
    await assert.rejects(anonymous.send(owned, 't1', 'paid', { note: '' }), /has no tenant/)
    assert.equal(await rig.deliver('approved', 't1'), 500)
    assert.equal(await anonymous.send(owned, 't3', 'paid', { note: '' }), 'sent')
    const meant = { tenant: null }
    assert.equal(await anonymous.send(owned, 't4', 'paid', { note: '' }, meant), 'not-started')
  })

  test('`send` delivers events in order, and says whether the run has started or ended', async () => {
    await using rig = await WorkflowRig.open(postgres, trip)
    const results = [await send(rig, 'early', new Date(5))]
    await rig.start(trip, { id: 't1' })
    await rig.untilWaiting('t1', 'second')
    results.push(await send(rig, 'in time'))
    const { result } = await rig.until(trip, 't1')
    results.push(await send(rig, 'late'))

    assert.deepEqual(results, ['not-started', 'sent', 'too-late'])
    assert.deepEqual(result, [{ note: 'early', at: new Date(5) }, { note: 'in time' }])
  })

  test('`send` stores nothing if its handler refuses, or its type or payload is invalid', async () => {
    await using rig = await WorkflowRig.open(postgres, trip)
    await rig.start(trip, { id: 't1' })
    await rig.handle({
      run: ({ workflows }) =>
        workflows.send(trip, 't1', 'paid', { note: 'a' }).then(() => 'refuse'),
    })
    for (const type of ['paid', 'approved', 'toString'])
      await assert.rejects(
        holdfast
          .in(rig.trips)
          .workflows.send(trip, 't1', type as never, { tripId: 't1', by: 'ann' } as never),
        { code: 'HF_WORKFLOW_INVALID' },
      )
    for (const note of ['b', 'c']) await send(rig, note)

    assert.deepEqual((await rig.until(trip, 't1')).result, [{ note: 'b' }, { note: 'c' }])
  })

  test('needed-events-are-never-dropped: a run holds 1,000 events, and a further one fails unless the run has ended', async () => {
    await using rig = await WorkflowRig.open(postgres, trip)
    await rig.deliver('approved', 't1')
    await fill(rig)
    await assert.rejects(send(rig, 'before the start'), { code: 'HF_WORKFLOW_EVENTS_FULL' })
    await rig.start(trip, { id: 't1' })
    assert.ok((await rig.deliver('approved', 't1')) >= 400)
    await rig.cancel(trip, 't1')
    await rig.until(trip, 't1')

    assert.equal(await rig.deliver('approved', 't1'), 204)
    assert.deepEqual([(await rig.show('t1')).events, rig.count('event-dropped')], [1_000, 1])
  })

  test('a key sends one event: concurrently, before the start, in a later cycle and after the end', async () => {
    const Paid = z.object({ cents: z.int(), nonce: z.number().default(Math.random) })
    const sum = workflow(trips, database, {
      ...defaults,
      events: { paid: Paid, other: Paid },
      async run(w, { id, n }) {
        const paid = await w.wait(`paid:${n}`, 'paid', { timeout: '1h', match: () => true })
        const cents = paid?.payload.cents ?? 0
        return n === 0 ? w.again({ id, n: cents }) : n + cents
      },
    })
    await using rig = await WorkflowRig.open(postgres, sum)
    const pay = (
      idempotencyKey: string,
      cents: number,
      workflows = holdfast.in(rig.trips).workflows,
    ) => workflows.send(sum, 't1', 'paid', { cents }, { idempotencyKey })
    const conflict = { code: 'HF_WORKFLOW_CONFLICT' }

    const results = await Promise.all(
      [1, 2, 3].flatMap(() => [
        pay('a', 1),
        rig.trips.transaction({ timeoutMs: 30_000 }, (tx) =>
          pay('a', 1, holdfast.in(tx).workflows),
        ),
      ]),
    )
    assert.deepEqual(new Set(results), new Set(['not-started']))
    await rig.start(sum, { id: 't1' })
    await rig.untilWaiting('t1', 'paid:1')
    await pay('a', 1)
    await assert.rejects(pay('a', 2), conflict)
    await assert.rejects(
      holdfast
        .in(rig.trips)
        .workflows.send(sum, 't1', 'other', { cents: 1 }, { idempotencyKey: 'a' }),
      conflict,
    )
    await rig.handle({ run: ({ workflows }) => pay('b', 10, workflows) })

    assert.equal((await rig.until(sum, 't1')).result, 11)
    assert.deepEqual([await pay('b', 10), (await rig.show('t1')).events], ['sent', 0])
    await rig.trips.query('update hf.job set expires_at = now()')
    assert.equal(await pay('b', 20), 'not-started')
  })

  test('event-and-key-store-together, runs-keep-their-latest-keys: a run keeps its latest 10,000 keys, and none of an event that it has refused', async () => {
    await using rig = await WorkflowRig.open(postgres, trip)
    const pay = (idempotencyKey: string) =>
      holdfast.in(rig.trips).workflows.send(trip, 't1', 'paid', { note: '' }, { idempotencyKey })
    await pay('a')
    await fill(rig)
    assert.equal(await pay('a'), 'not-started')
    await assert.rejects(pay('refused'), { code: 'HF_WORKFLOW_EVENTS_FULL' })
    await rig.trips.query('delete from hf.workflow_event')
    for (const key of ['b', 'c']) await pay(key)
    await rig.trips.query(`update hf.workflow_event_key set ordinal = 10000 where key = 'c'`)
    await pay('d')

    const { rows } = await rig.trips.query<{ key: string }>(
      'select key from hf.workflow_event_key order by key',
    )
    assert.deepEqual(
      rows.map(({ key }) => key),
      ['b', 'c', 'd'],
    )
  })

  test('leftover-events-stay-stored: an event is reported as left over, however its run ends and however late it arrives', async () => {
    let gate = new Gate()
    let attempts = 0
    const work = async (): Promise<void> => {
      attempts += 1
      await gate.pass()
    }
    const ending = workflow(trips, database, {
      ...defaults,
      events: decisions,
      async run(w, { id }) {
        await w.wait('taken', 'approved', { timeout: '1h' })
        await (id.includes('step') ? w.step('last', work) : w.transaction('last', work))
        if (id.includes('aborted')) w.abort('no')
      },
    })
    await using rig = await WorkflowRig.open(postgres, ending)
    const ids = ['step', 'transaction']
      .flatMap((id) => [id, `${id} aborted`])
      .flatMap((id) => [id, `${id} late`])
    for (const id of ids) {
      using last = (gate = new Gate())
      await rig.start(ending, { id })
      if (!id.includes('late')) await rig.deliver('rejected', id)
      await rig.deliver('approved', id)
      await rig.time.advanceThrough(last.reached)
      if (id.includes('late')) await rig.deliver('rejected', id)
    }

    await rig.time.advanceUntil(() => rig.count('event-left-over') === ids.length)
    for (const each of rig.telemetry)
      if (each.type === 'workflow' && each.change === 'event-left-over') {
        assert.match(each.detail ?? '', /has taken: 1 'rejected'\./)
        assert.equal((await rig.show(each.id)).events, 1)
      }
    assert.equal(attempts, ids.length)
  })

  test('needed-events-are-never-dropped: a run holds 4 MiB of events', async () => {
    await using rig = await WorkflowRig.open(postgres, trip)
    for (let sent = 0; sent < 5; sent += 1) await send(rig, 'x'.repeat(900_000))

    await assert.rejects(send(rig, 'a'), { code: 'HF_WORKFLOW_EVENTS_FULL' })
  })
})

test('an event during a transaction does not repeat it', async () => {
  const gate = new Gate()
  let attempts = 0
  const declared = workflow(trips, database, {
    ...defaults,
    events: decisions,
    async run(w) {
      await w.transaction('l', () => gate.pass().then(() => (attempts += 1)), { timeout: '60s' })
      await w.wait('w', 'approved', { timeout: '1h' })
    },
  })
  await using rig = await WorkflowRig.open(postgres, declared)
  using _ = gate
  await rig.start(declared, { id: 't1' })
  await rig.time.advanceThrough(gate.reached)
  await rig.deliver('approved', 't1')
  gate.open()

  assert.equal((await rig.until(declared, 't1')).status, 'completed')
  assert.equal(attempts, 1)
})

test('under serializable isolation, an event waits for the transaction', async () => {
  const db = sql({ migrations: new URL('./', import.meta.url), isolation: 'serializable' })
  const gate = new Gate()
  let runs = 0
  const serial = workflow(trips, db, {
    ...defaults,
    events: decisions,
    async run(w) {
      await w.transaction(
        'l',
        async ({ tx }) => {
          runs += 1
          await log(tx, 'l')
          await gate.pass()
        },
        { timeout: '60s' },
      )
      await w.wait('w', 'approved', { timeout: '1h' })
    },
  })
  await using rig = await WorkflowRig.open(postgres)
  using _ = gate
  const instance = await rig.addInstance([serial], { db })
  await rig.start(serial, { id: 't1' }, instance)
  await rig.time.advanceThrough(gate.reached)
  const waiters = `select from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'`

  let isDelivered = false
  const delivery = rig.deliver('approved', 't1', instance).finally(() => (isDelivered = true))
  await eventually(async () => isDelivered || (await rig.trips.query(waiters)).rowCount > 0)
  gate.open()
  // On a slow machine the delivery gives up waiting for the lock, and its producer repeats it.
  if ((await rig.time.advanceThrough(delivery)) !== 204)
    await rig.deliver('approved', 't1', instance)
  await rig.until(serial, 't1')

  assert.deepEqual([runs, await rig.lines('trips')], [1, ['l']])
})
