/**
 * Tests which events a workflow keeps once it holds many that no step has consumed.
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { workflow } from '../../../packages/holdfast/src/model/index.ts'
import { showWorkflow } from '../../../packages/holdfast/src/features/workflows/index.ts'
import { signalWorkflow } from '../../../packages/holdfast/src/features/workflows/signals.ts'
import { postgres } from '../../support/databases.ts'
import { database, defaults, hotel, WorkflowRig, trips } from './rig.ts'

const wait = { id: ({ tripId }: { readonly tripId: string }) => tripId, timeout: '1h' } as const

const looping = workflow(trips, database, {
  ...defaults,
  steps: (steps) =>
    steps.repeat('loop', { until: () => false, max: 102 }, (loop) =>
      loop.waitFor('w', hotel.approved, wait),
    ),
})

async function deliverMany(rig: WorkflowRig, count: number): Promise<void> {
  for (let sent = 0; sent < count; sent += 1) assert.equal(await rig.deliver('approved', 't1'), 204)
}

async function countEvents(rig: WorkflowRig): Promise<readonly number[]> {
  const { unconsumedEvents, droppedEvents } = await showWorkflow(rig.trips, 'trip', 't1')
  return [unconsumedEvents, droppedEvents]
}

describe('unconsumed events', { concurrency: 3 }, () => {
  test('S1: events for a past wait or a finished workflow fail no delivery, and displace no needed event', async () => {
    const declared = workflow(trips, database, {
      ...defaults,
      steps: (steps) => steps.waitFor('a', hotel.approved, wait).waitFor('b', hotel.rejected, wait),
    })
    await using rig = await WorkflowRig.open(postgres, declared)
    await rig.start(declared, { id: 't1' })
    await deliverMany(rig, 1)
    await rig.untilWaiting('t1', 'b')
    await deliverMany(rig, 102)
    await rig.deliver('rejected', 't1')
    assert.equal((await rig.until(declared, 't1')).status, 'completed')
    assert.equal(await rig.deliver('rejected', 't1'), 204)

    assert.deepEqual([await countEvents(rig), rig.count('signal-dropped')], [[100, 3], 3])
  })

  test('S2: a workflow that has not started keeps as many events as its waits can consume', async () => {
    await using rig = await WorkflowRig.open(postgres, looping)
    await deliverMany(rig, 103)

    assert.deepEqual(await countEvents(rig), [102, 1])
  })

  test('S2: a needed event for which there is no room fails its delivery', async () => {
    await using rig = await WorkflowRig.open(postgres, looping)
    const payload = 'x'.repeat(4 * 1024 * 1024)
    const signal = { event: 'hotel.approved', eventId: 'e', version: 1, payload, waits: ['w'] }
    await signalWorkflow(rig.trips, looping, 't1', signal)

    await assert.rejects(signalWorkflow(rig.trips, looping, 't1', signal), {
      code: 'HF_WORKFLOW_EVENTS_FULL',
    })
  })
})
