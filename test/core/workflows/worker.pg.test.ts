/**
 * Tests how instances share runs on PostgreSQL. `test/conformance/work-queue` tests the rules of the queue itself.
 */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { z } from 'zod'
import { sql } from '../../../src/core/model/executor.ts'
import { workflow } from '../../../src/core/model/workflows/workflow.ts'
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
import { holdfast } from '../../support/holdfast.ts'

const prefixOf = ({ id }: { readonly id: string }): string => id.split('/')[0] ?? ''

function inputs(count: number, idOf: (index: number) => string): { id: string }[] {
  return Array.from({ length: count }, (_, index) => ({ id: idOf(index) }))
}

async function untilAllFinished(rig: WorkflowRig): Promise<void> {
  await rig.time.advanceUntil(
    async () =>
      (await rig.trips.query('select from hf.job where expires_at is null')).rowCount === 0,
  )
}

/** Records the most runs that are claimed at once, in total and for one key. */
function watchClaims(rig: WorkflowRig): { total: number; perKey: number } {
  const peak = { total: 0, perKey: 0 }
  rig.intercept = async (_operation, send) => {
    // Every instance polls meanwhile.
    await rig.time.sleep(1_100)
    const { rows } = await rig.trips.query<{ count: number }>(
      'select count(*)::int from hf.job where owner is not null group by key',
    )
    const counts = rows.map(({ count }) => count)
    peak.total = Math.max(
      peak.total,
      counts.reduce((sum, count) => sum + count, 0),
    )
    peak.perKey = Math.max(peak.perKey, ...counts)
    return send()
  }
  return peak
}

describe('the worker', () => {
  for (const [concurrency, keys, expected] of [
    [{ max: 3 }, 8, { total: 3, perKey: 1 }],
    [{ maxPerKey: 2 }, 2, { total: 4, perKey: 2 }],
  ] as const) {
    test(`the limit ${JSON.stringify(concurrency)} holds across three instances`, async () => {
      const declared = workflow(trips, database, {
        ...defaults,
        key: prefixOf,
        concurrency,
        run: (w, { id }) => w.call('confirm', rooms.confirm, { item: id }, { pivot: true }),
      })
      await using rig = await WorkflowRig.open(postgres)
      const peak = watchClaims(rig)
      await rig.insert(declared, ...inputs(8, (index) => `${index % keys}/${index}`))
      for (let count = 0; count < 3; count += 1) await rig.addInstance([declared])
      await untilAllFinished(rig)

      assert.deepEqual([peak, (await rig.lines('hotel')).length], [expected, 8])
    })
  }

  test('a long run gives up its slot to another tenant between steps', async () => {
    const order: string[] = []
    const gate = new Gate()
    const declared = workflow(trips, database, {
      ...defaults,
      concurrency: { perInstance: 1 },
      async run(w, { id }) {
        if (id === 'long') await w.step('first', () => gate.pass())
        await w.step('last', () => order.push(id))
      },
    })
    await using rig = await WorkflowRig.open(postgres, declared)
    using _ = gate
    await rig.start(declared, { id: 'long' })
    await rig.time.advanceThrough(gate.reached)
    const job = { ...declared.job, principal: z.object({ id: z.string(), tenant: z.string() }) }
    const forTenant: typeof declared = { ...declared, job }
    await holdfast
      .in(rig.trips, { principal: { id: 'ann', tenant: 'acme' } })
      .workflows.start(forTenant, {
        id: 'short',
      })
    // A turn lasts a second.
    await rig.time.advance(1_100)
    gate.open()
    await untilAllFinished(rig)

    assert.deepEqual(order, ['short', 'long'])
  })

  test('an event reaches a run in a series of transactions', async () => {
    const declared = workflow(trips, database, {
      ...defaults,
      events: decisions,
      async run(w) {
        const state = { isApproved: false }
        const work = async (): Promise<boolean> => {
          for (let n = 0; n < 100 && !state.isApproved; n += 1)
            await w.transaction(`work:${n}`, () => rig.time.sleep(200))
          return state.isApproved
        }
        const approval = w.wait('approval', 'approved', { timeout: '1h' })
        return Promise.all([work(), approval.then(() => (state.isApproved = true))])
      },
    })
    await using rig: WorkflowRig = await WorkflowRig.open(postgres, declared)
    await rig.start(declared, { id: 't1' })
    await rig.time.advanceUntil(() => rig.count('step-completed') > 0)
    await rig.deliver('approved', 't1')

    assert.deepEqual((await rig.until(declared, 't1')).result, [true, true])
  })

  test('a telemetry listener that throws changes no outcome, and is reported once', async () => {
    const declared = workflow(trips, database, {
      ...defaults,
      run: (w) => w.transaction('credit', ({ tx }) => log(tx, 'credit')),
    })
    await using rig = await WorkflowRig.open(postgres, declared)
    rig.onTelemetry = () => assert.fail('a bug in the exporter')
    await rig.start(declared, { id: 't1' })
    await rig.until(declared, 't1')

    const errors = rig.telemetry.flatMap((each) => (each.type === 'error' ? [each.operation] : []))
    assert.deepEqual([await rig.lines('trips'), errors], [['credit'], ['telemetry listener']])
  })

  test('a run whose transaction parks it again is offered less and less often', async () => {
    const declared = workflow(trips, database, {
      ...defaults,
      run: (w) => w.transaction('unstorable', () => new Map()),
    })
    await using rig = await WorkflowRig.open(postgres, declared)
    await rig.start(declared, { id: 't1' })
    const matches = (text: string) => async () => (await rig.trips.query(text)).rowCount === 1

    await rig.time.advanceUntil(
      matches(
        `update hf.job set retrying_since = now() - interval '1 hour' where status = 'parked'`,
      ),
    )

    await rig.time.advanceUntil(
      matches(`select from hf.job where wake_at > now() + interval '2 minutes'`),
    )
  })

  test('a serialization conflict is not a failed attempt', async () => {
    let runs = 0
    const conflict = `do $$ begin raise exception using errcode = '40001'; end $$`
    const declared = workflow(trips, database, {
      ...defaults,
      retry: { maxAttempts: 1 },
      run: (w) =>
        w.transaction('work', async ({ tx }) => {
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

  test('unrelated runs do not conflict under serializable isolation', async () => {
    const db = sql({ migrations: new URL('./', import.meta.url), isolation: 'serializable' })
    let runs = 0
    const step = async ({ tx }: { readonly tx: Parameters<typeof log>[0] }): Promise<void> => {
      runs += 1
      await log(tx, 'step')
      await rig.time.sleep(10)
    }
    const declared = workflow(trips, db, {
      ...defaults,
      run: (w) => w.transaction('a', step).then(() => w.transaction('b', step)),
    })
    await using rig = await WorkflowRig.open(postgres)
    await rig.insert(declared, ...inputs(30, String))
    await rig.addInstance([declared], { db })
    await untilAllFinished(rig)

    assert.equal(runs, 60)
  })

  test('a run that waits does not count toward a limit', async () => {
    const declared = workflow(trips, database, {
      ...defaults,
      concurrency: { max: 1 },
      events: decisions,
      run: (w) => w.wait('w', 'approved', { timeout: '1h' }),
    })
    await using rig = await WorkflowRig.open(postgres, declared)
    for (const id of ['t1', 't2']) await rig.start(declared, { id })
    await rig.deliver('approved', 't2')

    assert.equal((await rig.until(declared, 't2')).status, 'completed')
  })

  test('a timer that expires while no instance runs fires after the restart', async () => {
    const declared = workflow(trips, database, {
      ...defaults,
      async run(w) {
        await w.transaction('first', () => stop())
        await w.sleep('rest', '50ms')
        await w.transaction('last', () => {})
      },
    })
    await using rig: WorkflowRig = await WorkflowRig.open(postgres, declared)
    const drained = Promise.withResolvers<void>()
    const stop = (): void => drained.resolve(rig.firstInstance.drain())
    await rig.insert(declared, { id: 't1' })
    await rig.time.advanceThrough(drained.promise)
    assert.equal((await rig.show('t1')).phase, 'running')
    await rig.time.advanceUntil(
      async () => (await rig.trips.query('select from hf.job where wake_at < now()')).rowCount > 0,
    )
    await rig.addInstance([declared])

    assert.equal((await rig.until(declared, 't1')).status, 'completed')
  })

  const twoCalls = workflow(trips, database, {
    ...defaults,
    async run(w, { id }) {
      await w.call('reserve', rooms.reserve, { item: id }, undoable)
      await w.call('confirm', rooms.confirm, { item: id }, { pivot: true })
    },
  })

  for (const endsInTime of [true, false]) {
    test(`shutdown releases a run whose call ${endsInTime ? 'ends in time' : 'hangs'}`, async () => {
      await using rig = await WorkflowRig.open(postgres)
      using call = rig.hold('reserve')
      const instance = await rig.addInstance([twoCalls], { shutdownGraceMs: 5_000 })
      await rig.start(twoCalls, { id: 't1' }, instance)
      await rig.time.advanceThrough(call.reached)
      const drained = instance.drain()
      if (endsInTime) call.open()
      await rig.time.advanceThrough(drained)

      const { entries, wakeAtMs } = await rig.show('t1')
      assert.notEqual(wakeAtMs, null, 'the lease is released')
      assert.deepEqual(
        entries.map((each) => [
          each.step.state === 'succeeded',
          each.step.effect,
          each.step.setback?.failures ?? 0,
        ]),
        [[endsInTime, 'possible', 0]],
      )
      await rig.addInstance([twoCalls])
      await rig.until(twoCalls, 't1')
      assert.deepEqual(await rig.lines('hotel'), ['reserve t1', 'confirm t1'])
    })
  }
})
