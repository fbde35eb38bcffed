/**
 * Tests how events are sent to a run, and which it keeps once it holds many that no wait has taken.
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { z } from 'zod'
import { workflowsIn } from '../../../packages/holdfast/src/adapters/index.ts'
import { workflow } from '../../../packages/holdfast/src/model/index.ts'
import { postgres } from '../../support/databases.ts'
import { database, decisions, defaults, trips, WorkflowRig } from './rig.ts'

const trip = workflow(trips, database, {
  ...defaults,
  events: { ...decisions, paid: z.object({ note: z.string(), at: z.date().optional() }) },
  async run(w) {
    const first = await w.wait('first', 'paid', { timeout: '1h' })
    const second = await w.wait('second', 'paid', { timeout: '1h' })
    return [first?.payload, second?.payload]
  },
})

function send(rig: WorkflowRig, note: string, at?: Date): Promise<string> {
  return rig.trips.transaction({ timeoutMs: 30_000 }, (tx) =>
    workflowsIn(tx).send(trip, 't1', 'paid', { note, ...(at && { at }) }),
  )
}

/** Adds copies of the only event that is stored, until there are 1,000. */
async function fill(rig: WorkflowRig): Promise<void> {
  await rig.trips.query(`insert into hf.workflow_event (run, number, type, version, payload)
    select run, -n, type, version, payload from hf.workflow_event, generate_series(1, 999) as n`)
}

describe('events', { concurrency: 3 }, () => {
  test('an event without a tenant fails if every run has one, instead of reaching no run', async () => {
    const principal = z.object({ id: z.string(), tenant: z.string() })
    const owned = { ...trip, job: { ...trip.job, principal } }
    await using rig = await WorkflowRig.open(postgres, owned)
    const asAcme = workflowsIn(rig.trips, { principal: { id: 'ann', tenant: 'acme' } })
    const anonymous = workflowsIn(rig.trips)
    await asAcme.start(owned, { id: 't1' })

    await assert.rejects(anonymous.send(owned, 't1', 'paid', { note: '' }), /has no tenant/)
    assert.equal(await rig.deliver('approved', 't1'), 500)
    assert.equal((await rig.trips.query('select from hf.workflow_event')).rowCount, 0)
    assert.equal(await asAcme.send(owned, 't2', 'paid', { note: '' }), 'not-started')

    await anonymous.start(owned, { id: 't3' })
    assert.equal(await anonymous.send(owned, 't4', 'paid', { note: '' }), 'not-started')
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
        workflowsIn(rig.trips).send(
          trip,
          't1',
          type as never,
          { tripId: 't1', by: 'ann' } as never,
        ),
        { code: 'HF_WORKFLOW_INVALID' },
      )
    for (const note of ['b', 'c']) await send(rig, note)

    assert.deepEqual((await rig.until(trip, 't1')).result, [{ note: 'b' }, { note: 'c' }])
  })

  test('C4: a run holds 1,000 events, and a further one fails unless the run has ended', async () => {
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

  test('C4: a run holds 4 MiB of events', async () => {
    await using rig = await WorkflowRig.open(postgres, trip)
    for (let sent = 0; sent < 5; sent += 1) await send(rig, 'x'.repeat(900_000))

    await assert.rejects(send(rig, 'a'), { code: 'HF_WORKFLOW_EVENTS_FULL' })
  })
})
