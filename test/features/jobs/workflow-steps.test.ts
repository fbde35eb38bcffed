import assert from 'node:assert/strict'
import { once } from 'node:events'
import { suite, test } from 'node:test'
import { job, workflow, service } from 'holdfast'
import { z } from 'zod'
import { retryWorkflow } from '../../../packages/holdfast/src/features/workflows/index.ts'
import { engines } from '../../support/databases.ts'
import { byLevel } from '../../support/level.ts'
import { defaults as common, rooms, WorkflowRig, trips } from '../workflows/rig.ts'
import { database, defaults, eventually, JobRig, log, media, until } from './rig.ts'

const range = (from: number, limit: number, end: number): number[] =>
  Array.from({ length: Math.min(limit, end - from) }, (_, index) => from + index)

/** The item 7 is refused, and the item 6 never ends. */
const item = workflow(media, database, {
  ...common,
  name: 'item',
  steps: (steps) =>
    steps
      .local(
        'book',
        ({ tx, state, abort }) => (state.n === 7 ? abort('full') : log(tx, `do ${state.n}`)),
        {
          compensate: ({ tx, state }) => log(tx, `undo ${state.n}`),
        },
      )
      .sleep('linger', '1h', { if: ({ state }) => state.n === 6 }),
})

test('a child must belong to the service, and one with a pivot cannot be compensated', () => {
  const pay = workflow(media, database, {
    ...common,
    name: 'pay',
    steps: (steps) => steps.localPivot('pay', () => {}),
  })
  const parent = workflow(media, database, {
    ...common,
    steps: (steps) => steps.child('pay', pay, { input: ({ state }) => state }),
  })
  assert.throws(
    () => service(media, database, { handlers: {}, workflows: [parent] }),
    /is not in `workflows`/,
  )
  assert.throws(
    () => service(media, database, { handlers: {}, workflows: [parent, pay] }),
    /compensate: false/,
  )
})

for (const engine of engines) {
  suite(`workflows with jobs and children on ${engine.name}`, () => {
    test('parallel functions and a declared job each change their own part of the state', async () => {
      const count = job(media, database, {
        ...defaults,
        result: z.int(),
        run: ({ input }) => input.length,
      })
      const flow = workflow(media, database, {
        ...common,
        steps: (steps) =>
          steps
            .parallel('both', [
              (one) =>
                one.run('flaky', ({ attempt }) => (attempt < 3 ? assert.fail() : { n: attempt })),
              (other) =>
                other.run('write', ({ complete }) =>
                  complete(({ tx }) => log(tx, 'once').then(() => ({ note: 'four' }))),
                ),
            ])
            .child('count', count, {
              input: ({ state }) => state.note ?? '',
              save: ({ state, output }) => ({ n: state.n + output }),
            }),
      })
      await using rig = await JobRig.open(engine, { workflows: [flow], jobs: [count] })
      await rig.handle(({ workflows }) => workflows.start(flow, { id: 'a' }))
      assert.deepEqual((await until(rig, flow, 'a', 'completed')).state, {
        id: 'a',
        n: 7,
        note: 'four',
      })
      assert.deepEqual(await rig.lines(), ['once'])
    })

    test('a cancellation stops the running function, and then compensates in reverse order', async () => {
      const seen: string[] = []
      const flow = workflow(media, database, {
        ...common,
        steps: (steps) =>
          steps
            .run('first', ({ idempotencyKey }) => ({ note: idempotencyKey }), {
              compensate: ({ state, stepKey }) => seen.push(`undo first ${state.note === stepKey}`),
            })
            .run(
              'second',
              async ({ signal }) => {
                seen.push('started')
                await once(signal, 'abort')
                seen.push('stopped')
              },
              { compensate: () => seen.push('undo second') },
            ),
      })
      await using rig = await JobRig.open(engine, { workflows: [flow] })
      await rig.handle(({ workflows }) => workflows.start(flow, { id: 'a' }))
      await eventually(() => seen.length > 0)
      await rig.handle(({ workflows }) => workflows.cancel(flow, 'a'))
      await until(rig, flow, 'a', 'compensated')
      assert.deepEqual(seen, ['started', 'stopped', 'undo second', 'undo first true'])
    })

    test('a pivot that aborts is compensated, and one that fails waits for a retry with the same key', async () => {
      const keys: string[] = []
      const flow = workflow(media, database, {
        ...common,
        steps: (steps) =>
          steps.runPivot(
            'charge',
            ({ id, abort, idempotencyKey }) => {
              if (id === 'declined') return abort(id)
              return keys.push(idempotencyKey) === 1 ? assert.fail('no response') : undefined
            },
            { retry: { maxAttempts: 1 } },
          ),
      })
      await using rig = await JobRig.open(engine, { workflows: [flow] })
      for (const id of ['declined', 'a'])
        await rig.handle(({ workflows }) => workflows.start(flow, { id }))
      assert.equal((await until(rig, flow, 'declined', 'compensated')).failure?.code, 'declined')
      assert.match((await until(rig, flow, 'a', 'stuck')).stuckReason ?? '', /no response/)
      assert.equal(await rig.handle(({ workflows }) => workflows.cancel(flow, 'a')), 'pending')
      await retryWorkflow(rig.db, { name: flow.name, id: 'a' }, { actor: 'test' })
      await until(rig, flow, 'a', 'completed')
      assert.deepEqual(keys, [keys[0], keys[0]])
    })

    test('a failing child cancels its siblings, and the completed ones are compensated', async () => {
      const flow = workflow(media, database, {
        ...common,
        steps: (steps) =>
          steps.fanOut('all', item, {
            concurrency: 2,
            items: ({ after, limit }) =>
              range((after?.n ?? 0) + 1, limit, 50).map((n) => ({ id: `i${n}`, n })),
          }),
      })
      await using rig = await JobRig.open(engine, { workflows: [flow, item] })
      await rig.handle(({ workflows }) => workflows.start(flow, { id: 'a' }))
      assert.equal((await until(rig, flow, 'a', 'compensated')).failure?.code, 'full')
      const expected = range(1, 6, 7).flatMap((n) => [`do ${n}`, `undo ${n}`])
      assert.deepEqual((await rig.lines()).toSorted(), expected.toSorted())
    })

    test('a fan-out runs each item once within its concurrency, and counts the failures that it allows', async () => {
      const items = byLevel({ push: 60, full: 150 })
      const unfinished: number[] = []
      const send = job(media, database, {
        ...defaults,
        input: z.int(),
        async run({ input, fail, read }) {
          unfinished.push(
            (await read((tx) => tx.query('select from hf.job where expires_at is null'))).rowCount,
          )
          return input % (items / 3) === 0 ? fail('bounced') : undefined
        },
      })
      const flow = workflow(media, database, {
        ...common,
        steps: (steps) =>
          steps.fanOut('all', send, {
            concurrency: 10,
            maxFailures: 3,
            items: ({ after = -1, limit }) => range(after + 1, limit, items),
            save: ({ completed, failed }) => ({ note: `${completed}/${failed}` }),
          }),
      })
      await using rig = await JobRig.open(engine, { workflows: [flow], jobs: [send] }, 2)
      await rig.handle(({ workflows }) => workflows.start(flow, { id: 'a' }))
      assert.equal((await until(rig, flow, 'a', 'completed')).state.note, `${items - 3}/3`)
      assert.deepEqual([unfinished.length, Math.max(...unfinished)], [items, 10])
    })

    test('each cycle has its own keys and pivot, and a cancellation after the pivot ends the next one', async () => {
      const flow = workflow(trips, database, {
        ...common,
        repeatWhile: () => true,
        steps: (steps) =>
          steps
            .call('reserve', rooms.reserve, {
              input: () => ({ item: 'a' }),
              compensate: rooms.release,
            })
            .localPivot('count', ({ state }) => ({ n: state.n + 1 }))
            .call('confirm', rooms.confirm, {
              input: () => ({ item: 'a' }),
              if: ({ state }) => state.n === 3,
            }),
      })
      await using rig = await WorkflowRig.open(engine, flow)
      using gate = rig.hold('confirm')
      await rig.start(flow, { id: 'a' })
      let reached: unknown
      await rig.handle({
        prepare: async (workflows) =>
          (reached = await workflows.wait(flow, 'a', { step: 'confirm' })),
      })
      assert.partialDeepStrictEqual(reached, {
        hasReachedStep: true,
        status: 'running',
        state: { n: 3 },
      })
      const { rows } = await rig.trips.query(
        `select jsonb_array_length(progress->'steps') as steps from hf.workflow`,
      )
      assert.deepEqual(rows, [{ steps: 3 }])
      assert.equal(await rig.cancel(flow, 'a'), 'pending')
      gate.open()
      assert.equal((await rig.until(flow, 'a')).failure?.reason, 'canceled')
      assert.deepEqual(await rig.lines('hotel'), [
        'reserve a',
        'reserve a',
        'reserve a',
        'confirm a',
      ])
    })

    test('a list has only the workflows of its own tenant, in pages', async () => {
      await using rig = await JobRig.open(engine, { workflows: [item] })
      const tenants = [undefined, 'a', 'a-', 'a0', 'a/']
      for (const tenant of tenants)
        for (const id of ['é', '@a/x', 'b'])
          await rig.handle(
            ({ workflows }) => workflows.start(item, { id, note: `${tenant}` }),
            tenant,
          )
      for (const tenant of tenants) {
        const first = await rig.handle(
          ({ workflows }) => workflows.list(item, { limit: 1 }),
          tenant,
        )
        const rest = await rig.handle(
          ({ workflows }) => workflows.list(item, { after: first[0]?.id }),
          tenant,
        )
        assert.deepEqual(
          [...first, ...rest].map(({ id, state }) => [id, state.note]),
          ['@a/x', 'b', 'é'].map((id) => [id, `${tenant}`]),
        )
      }
    })
  })
}
