/**
 * Tests how instances share workflows on PostgreSQL: limits, fairness, shutdown and retention.
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import {
  type WorkflowConcurrency,
  workflow,
  sql,
} from '../../../packages/holdfast/src/model/index.ts'
import {
  listWorkflows,
  setWorkflowPaused,
  showWorkflow,
} from '../../../packages/holdfast/src/features/workflows/index.ts'
import { purgeExpired } from '../../../packages/holdfast/src/features/workflows/retention.ts'
import { nodeTimers, sleep, type Timers } from '../../../packages/holdfast/src/base/world/index.ts'
import { postgres } from '../../support/databases.ts'
import { database, defaults, eventually, hotel, log, rooms, WorkflowRig, trips } from './rig.ts'

const input = ({ id }: { readonly id: string }) => ({ item: id })
const tenantOf = ({ id }: { readonly id: string }): string => id.split('/')[0] ?? ''
const operator = { actor: 'ann' }

function limited(concurrency: WorkflowConcurrency<{ readonly id: string }>) {
  return workflow(trips, database, {
    ...defaults,
    concurrency,
    steps: (steps) => steps.pivot('confirm', rooms.confirm, { input }),
  })
}

function states(count: number, idOf: (index: number) => string): { id: string }[] {
  return Array.from({ length: count }, (_, index) => ({ id: idOf(index) }))
}

async function untilAllFinished(rig: WorkflowRig): Promise<void> {
  await eventually(
    async () => (await listWorkflows(rig.trips, { status: 'unfinished', limit: 1 })).length === 0,
  )
}

/** Records the most workflows that are claimed at once, in total and for one key. */
function watchClaims(rig: WorkflowRig, untilClaimed: number): { total: number; perKey: number } {
  const peak = { total: 0, perKey: 0 }
  const observe = async (): Promise<boolean> => {
    const { rows } = await rig.trips.query<{ count: number }>(
      'select count(*)::int from hf.workflow where owner is not null group by key',
    )
    const counts = rows.map(({ count }) => count)
    peak.total = Math.max(
      peak.total,
      counts.reduce((sum, count) => sum + count, 0),
    )
    peak.perKey = Math.max(peak.perKey, ...counts)
    return peak.total >= untilClaimed
  }
  rig.intercept = (_operation, send) => eventually(observe).then(send)
  return peak
}

const isSmall = (line: string): boolean => line.includes('small')

describe('the workflow worker', { concurrency: 3 }, () => {
  for (const [concurrency, expected] of [
    [{ max: 3 }, { total: 3, perKey: 3 }],
    [
      { key: tenantOf, maxPerKey: 2 },
      { total: 4, perKey: 2 },
    ],
  ] as const) {
    test(`R4: the limit ${JSON.stringify(concurrency)} holds across three instances`, async () => {
      const declared = limited(concurrency)
      await using rig = await WorkflowRig.openWithoutWorker(postgres)
      const peak = watchClaims(rig, expected.total)
      await rig.insert(declared, ...states(40, (index) => `${index % 2}/${index}`))
      await Promise.all([1, 2, 3].map(() => rig.addInstance([declared])))
      await untilAllFinished(rig)

      assert.deepEqual([peak, (await rig.lines('hotel')).length], [expected, 40])
    })
  }

  test("W2: one tenant's backlog does not delay more tenants than fit on a page", async () => {
    const declared = limited({ key: tenantOf, max: 4 })
    await using rig = await WorkflowRig.openWithoutWorker(postgres)
    await rig.insert(declared, ...states(500, (index) => `big/${index}`))
    await rig.insert(declared, ...states(70, (index) => `small${index}/1`))
    const instance = await rig.addInstance([declared])
    await eventually(async () => (await rig.lines('hotel')).filter(isSmall).length === 70)
    await instance.drain()

    const lastSmall = (await rig.lines('hotel')).findLastIndex(isSmall)
    assert.ok(lastSmall < 100, `${lastSmall - 69} workflows of the backlog ran first`)
  })

  for (const [limit, slots] of [
    [{}, 32],
    [{ max: 2 }, 2],
  ] as const) {
    test(`W3: a tenant that holds all ${slots} slots gives one up after a step`, async () => {
      const declared = workflow(trips, database, {
        ...defaults,
        concurrency: { key: tenantOf, ...limit },
        steps: (steps) =>
          steps
            .call('reserve', rooms.reserve, {
              input,
              compensate: rooms.release,
              if: ({ id }) => !isSmall(id),
            })
            .pivot('confirm', rooms.confirm, { input }),
      })
      await using rig = await WorkflowRig.open(postgres, declared)
      const firstSteps = Promise.withResolvers<void>()
      const order: string[] = []
      let held = 0
      rig.intercept = async (operation, send) => {
        held += 1
        if (operation === 'reserve') await firstSteps.promise
        // No workflow frees its slot by finishing.
        else await eventually(() => order.includes('small confirm'))
        return send()
      }
      rig.onTelemetry = (each) => {
        if (each.type === 'workflow' && each.change === 'step-started')
          order.push(`${tenantOf(each)} ${each.step}`)
      }
      await rig.insert(declared, ...states(slots + 4, (index) => `big/${index}`))
      await eventually(() => held === slots)
      await rig.start(declared, { id: 'small/1' })
      // The turns end, and a poll sees the waiting workflows.
      await sleep(nodeTimers, 1_500)
      firstSteps.resolve()
      await untilAllFinished(rig)

      const rest = order.slice(slots)
      assert.ok(rest.indexOf('small confirm') < slots, rest.join())
      assert.ok(
        rest.indexOf('big confirm') < rest.indexOf('big reserve'),
        'started workflows go first',
      )
    })
  }

  test('a telemetry listener that throws changes no outcome, and is reported once', async () => {
    const declared = workflow(trips, database, {
      ...defaults,
      steps: (steps) => steps.local('credit', ({ tx }) => log(tx, 'credit')),
    })
    await using rig = await WorkflowRig.open(postgres, declared)
    rig.onTelemetry = () => assert.fail('a bug in the exporter')
    await rig.start(declared, { id: 't1' })
    await rig.until(declared, 't1')

    const errors = rig.telemetry.flatMap((each) => (each.type === 'error' ? [each.operation] : []))
    assert.deepEqual([await rig.lines('trips'), errors], [['credit'], ['telemetry listener']])
  })

  test('a serialization conflict is not a failed attempt', async () => {
    let runs = 0
    const conflict = `do $$ begin raise exception using errcode = '40001'; end $$`
    const declared = workflow(trips, database, {
      ...defaults,
      retry: { maxAttempts: 1 },
      steps: (steps) =>
        steps.local('work', async ({ tx }) => {
          runs += 1
          if (runs <= 12) await tx.query(conflict)
          await log(tx, 'done')
        }),
    })
    await using rig = await WorkflowRig.open(postgres, declared)
    await rig.start(declared, { id: 't1' })

    assert.equal((await rig.until(declared, 't1')).status, 'completed')
    assert.deepEqual([await rig.lines('trips'), rig.count('step-failed')], [['done'], 0])
  })

  test('unrelated workflows do not conflict under serializable isolation', async () => {
    const db = sql({ migrations: new URL('./', import.meta.url), isolation: 'serializable' })
    let runs = 0
    const step = async ({ tx }: { readonly tx: Parameters<typeof log>[0] }): Promise<void> => {
      runs += 1
      await log(tx, 'step')
      await sleep(nodeTimers, 10)
    }
    const declared = workflow(trips, db, {
      ...defaults,
      steps: (steps) => steps.local('a', step).local('b', step),
    })
    await using rig = await WorkflowRig.openWithoutWorker(postgres)
    await rig.insert(declared, ...states(30, String))
    await rig.addInstance([declared], { db })
    await untilAllFinished(rig)

    assert.equal(runs, 60)
  })

  test('a workflow that waits does not count toward a limit', async () => {
    const declared = workflow(trips, database, {
      ...defaults,
      concurrency: { max: 1 },
      steps: (steps) => steps.waitFor('w', hotel.approved, { id: (e) => e.tripId, timeout: '1h' }),
    })
    await using rig = await WorkflowRig.open(postgres, declared)
    for (const id of ['t1', 't2']) await rig.start(declared, { id })
    await rig.deliver('approved', 't2')

    assert.equal((await rig.until(declared, 't2')).status, 'completed')
  })

  test('a paused name starts no steps, and resumes with the limit of the operator', async () => {
    const declared = limited({})
    await using rig = await WorkflowRig.openWithoutWorker(postgres)
    await setWorkflowPaused(rig.trips, { name: 'trip' }, { isPaused: true }, operator)
    await rig.insert(declared, ...states(10, String))
    const other = workflow(trips, database, {
      ...defaults,
      name: 'other',
      steps: (steps) => steps.local('work', ({ tx }) => log(tx, 'other')),
    })
    await rig.start(other, { id: 't1' }, await rig.addInstance([declared, other]))
    await rig.until(other, 't1')
    assert.deepEqual(await rig.lines('hotel'), [])

    const peak = watchClaims(rig, 2)
    await setWorkflowPaused(
      rig.trips,
      { name: 'trip' },
      { isPaused: false, maxConcurrency: 2 },
      operator,
    )
    await untilAllFinished(rig)
    assert.equal(peak.total, 2)
  })

  test('a timer that expires while no instance runs fires after the restart', async () => {
    const declared = workflow(trips, database, {
      ...defaults,
      steps: (steps) =>
        steps
          .local('first', () => stop())
          .sleep('rest', '50ms')
          .local('last', () => {}),
    })
    await using rig: WorkflowRig = await WorkflowRig.open(postgres, declared)
    const drained = Promise.withResolvers<void>()
    const stop = (): void => drained.resolve(rig.firstInstance.drain())
    await rig.insert(declared, { id: 't1' })
    await drained.promise
    assert.equal((await showWorkflow(rig.trips, 'trip', 't1')).status, 'running')
    await eventually(
      async () =>
        (await rig.trips.query('select from hf.workflow where wake_at < now()')).rowCount > 0,
    )
    await rig.addInstance([declared])

    assert.equal((await rig.until(declared, 't1')).status, 'completed')
  })

  const twoCalls = workflow(trips, database, {
    ...defaults,
    steps: (steps) =>
      steps
        .call('reserve', rooms.reserve, { input, compensate: rooms.release })
        .pivot('confirm', rooms.confirm, { input }),
  })

  for (const endsInTime of [true, false]) {
    test(`shutdown releases a workflow whose call ${endsInTime ? 'ends in time' : 'hangs'}`, async () => {
      await using rig = await WorkflowRig.openWithoutWorker(postgres)
      using call = rig.hold('reserve')
      let isDraining = false
      const graceMs = endsInTime ? 60_000 : 0
      const timers: Timers = {
        after: (ms, run) => nodeTimers.after(isDraining && ms === 5_000 ? graceMs : ms, run),
      }
      const instance = await rig.addInstance([twoCalls], { world: { timers } })
      await rig.start(twoCalls, { id: 't1' }, instance)
      await call.reached
      isDraining = true
      const drained = instance.drain()
      if (endsInTime) call.open()
      await drained

      const { progress, wakeAtMs } = await showWorkflow(rig.trips, 'trip', 't1')
      const [reserve] = progress?.steps ?? []
      assert.notEqual(wakeAtMs, null, 'the claim is released')
      assert.deepEqual(
        [reserve?.status, reserve?.mayHaveEffect, reserve?.failures],
        [endsInTime ? 'done' : 'running', true, undefined],
      )
      await rig.addInstance([twoCalls])
      await rig.until(twoCalls, 't1')
      assert.deepEqual(await rig.lines('hotel'), ['reserve t1', 'confirm t1'])
    })
  }

  test('after its retention a workflow is deleted, and its ID starts again with new keys', async () => {
    const declared = workflow(trips, database, {
      ...defaults,
      retention: '1ms',
      steps: (steps) =>
        steps
          .waitFor('w', hotel.approved, { id: (e) => e.tripId, timeout: '1h' })
          .pivot('confirm', rooms.confirm, { input }),
    })
    await using rig = await WorkflowRig.open(postgres, declared)
    await rig.start(declared, { id: 'waiting' })
    await rig.deliver('approved', 'unmatched')
    for (let round = 0; round < 2; round += 1) {
      await rig.start(declared, { id: 't1' })
      await rig.deliver('approved', 't1')
      await eventually(async () => {
        await purgeExpired(rig.trips)
        return (
          (await listWorkflows(rig.trips, { limit: 9 })).map(({ id }) => id).join() === 'waiting'
        )
      })
    }

    assert.deepEqual(await rig.lines('hotel'), ['confirm t1', 'confirm t1'])
  })
})
