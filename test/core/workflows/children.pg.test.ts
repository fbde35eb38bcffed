/**
 * Steps, children and fan-outs, also together with deploys, retention, restores and sharding.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { suite, test } from 'node:test'
import { job, type Workflow, workflow } from 'holdfast'
import { service } from 'holdfast/services'
import { sharded } from 'holdfast/sharding'
import { z } from 'zod'
import { migrate } from '../../../src/core/schema/migrate.ts'
import { purge } from '../../../src/core/queue/purge.ts'
import { JOB_TABLE } from '../../../src/core/jobs/worker.ts'
import { findUnassignedProblems } from '../../../src/extensions/sharding/routing/unassigned.ts'
import { retryRun } from '../../../src/core/operate/repairs/retry-run.ts'
import { ALL_FEATURES } from '../../support/all-features.ts'
import { engines, postgres } from '../../support/databases.ts'
import { byLevel } from '../../support/level.ts'
import { defaults as jobDefaults, JobRig, media } from '../jobs/rig.ts'
import { database, defaults, log, rooms, trips, WorkflowRig } from './rig.ts'
import { operatorStore } from '../../../src/core/jobs/store.ts'
import { holdfast } from '../../support/holdfast.ts'

const range = (from: number, limit: number, end: number): number[] =>
  Array.from({ length: Math.min(limit, end - from) }, (_, index) => from + index)

const start = (rig: JobRig, flow: Workflow<{ id: string }>, id = 'a') =>
  rig.handle(({ workflows }) => workflows.start(flow, { id }))

const cancel = (rig: JobRig, flow: Workflow) =>
  rig.handle(({ workflows }) => workflows.cancel(flow, 'a'))

/** Waits until a run has a status. */
function until<Result>(rig: JobRig, flow: Workflow<never, Result>, status: string, id = 'a') {
  return rig.time.advanceUntil(async () => {
    const found = await holdfast.in(rig.db).workflows.get(flow, id)
    return found?.status === status && found
  })
}

/** The item 7 is refused once the items before it are booked, and the item 6 never ends. */
const item = workflow(media, database, {
  ...defaults,
  name: 'item',
  async run(w, { n, note }) {
    await w.transaction(
      'book',
      async ({ tx }) => {
        if (n !== 7) return log(tx, `do ${n}`)
        assert.equal((await tx.query('select from log')).rowCount, 6)
        return w.abort('full')
      },
      { compensate: ({ tx }) => log(tx, `undo ${n}`) },
    )
    if (n === 6) await w.sleep('linger', '1h')
    return note
  },
})

/** A parent that sleeps once a child workflow and a job have completed. */
function declareFamily(stepName: string) {
  const child = workflow(media, database, {
    ...defaults,
    name: 'child',
    run: (w) =>
      w.transaction(stepName, ({ tx }) => log(tx, 'do'), {
        compensate: ({ tx }) => log(tx, 'undo'),
      }),
  })
  const mark = job(media, database, {
    ...jobDefaults,
    run: ({ complete }) => complete(({ tx }) => log(tx, 'mark')),
  })
  const parent = workflow(media, database, {
    ...defaults,
    async run(w, input) {
      await w.child('book', child, input)
      await w.child('mark', mark, '')
      await w.sleep('linger', '1h')
    },
  })
  return { jobs: [mark], workflows: [parent, child] as const }
}

async function startFamily(rig: JobRig, parent: Workflow<{ id: string }>): Promise<void> {
  await start(rig, parent)
  await rig.time.advanceUntil(
    async () => (await holdfast.in(rig.db).workflows.get(parent, 'a'))?.steps[0] === 'linger',
  )
  await rig.stop()
}

/** From version 2, the field `n` of an item is named `m`. The second page fails while `isHeld()`. */
function declareFanOut(version: 1 | 2, ran: unknown[], isHeld: () => boolean) {
  const field = version === 1 ? 'n' : 'm'
  const child = job(media, database, {
    ...jobDefaults,
    input: z.object({ [field]: z.int() }),
    ...(version === 2 && { version, upcast: { 1: (old) => ({ m: Object(old).n }) } }),
    run: ({ input }) => void ran.push(input[field]),
  })
  const flow = workflow(media, database, {
    ...defaults,
    retry: { ...defaults.retry, maxAttempts: version === 1 && !isHeld() ? 1 : 10_000 },
    run: (w) =>
      w.fanOut('all', child, {
        items({ after }) {
          const last = after?.[field] ?? 0
          assert.ok(last === 0 || !isHeld())
          return last === 3 ? [] : [{ [field]: last + 1 }]
        },
      }),
  })
  return { jobs: [child], workflows: [flow] as const }
}

for (const engine of engines) {
  suite(`steps and children on ${engine.name}`, () => {
    test('a child must belong to the service', async () => {
      const flow = workflow(media, database, {
        ...defaults,
        run: (w, input) => w.child('item', item, input),
      })
      await using rig = await JobRig.open(engine, { workflows: [flow] })
      await start(rig, flow)
      const { error = '' } = await until(rig, flow, 'parked')
      assert.match(error, /is not listed in `workflows`/)
      assert.deepEqual(await rig.lines(), [])
    })

    test('parallel steps and a declared job each return their own result', async () => {
      const count = job(media, database, {
        ...jobDefaults,
        result: z.int(),
        run: ({ input }) => input.length,
      })
      const flow = workflow(media, database, {
        ...defaults,
        async run(w) {
          const [n, note] = await Promise.all([
            w.step('flaky', ({ attempt }) => (attempt < 3 ? assert.fail() : attempt)),
            w.transaction('write', ({ tx }) => log(tx, 'once').then(() => 'four')),
          ])
          return [n, note, await w.child('count', count, note)]
        },
      })
      await using rig = await JobRig.open(engine, { workflows: [flow], jobs: [count] })
      await start(rig, flow)
      assert.deepEqual((await until(rig, flow, 'completed')).result, [3, 'four', 4])
      assert.deepEqual(await rig.lines(), ['once'])
    })

    test('a cancellation stops the running step, and then compensates in reverse order', async () => {
      const seen: string[] = []
      const flow = workflow(media, database, {
        ...defaults,
        async run(w) {
          await w.step('first', ({ idempotencyKey }) => idempotencyKey, {
            compensate: ({ output, stepKey }) => seen.push(`undo first ${output === stepKey}`),
          })
          await w.step(
            'second',
            async ({ signal }) => {
              seen.push('started')
              await once(signal, 'abort')
              seen.push('stopped')
            },
            { compensate: () => seen.push('undo second') },
          )
        },
      })
      await using rig = await JobRig.open(engine, { workflows: [flow] })
      await start(rig, flow)
      await rig.time.advanceUntil(() => seen.length > 0)
      await cancel(rig, flow)
      await until(rig, flow, 'compensated')
      assert.deepEqual(seen, ['started', 'stopped', 'undo second', 'undo first true'])
    })

    test('a pivot that aborts is compensated, and one that fails waits for a retry with the same key', async () => {
      const keys: string[] = []
      const flow = workflow(media, database, {
        ...defaults,
        run: (w, { id }) =>
          w.step(
            'charge',
            ({ idempotencyKey }) => {
              if (id === 'declined') w.abort(id)
              if (keys.push(idempotencyKey) === 1) assert.fail('no response')
            },
            { pivot: true, retry: { maxAttempts: 1 } },
          ),
      })
      await using rig = await JobRig.open(engine, { workflows: [flow] })
      for (const id of ['declined', 'a']) await start(rig, flow, id)
      assert.equal((await until(rig, flow, 'compensated', 'declined')).failure?.code, 'declined')
      assert.match((await until(rig, flow, 'parked')).error ?? '', /no response/)
      assert.equal(await cancel(rig, flow), 'pending')
      // The cancellation wakes the run, and an operator cannot retry it while a worker has it.
      await rig.time.advanceUntil(() =>
        retryRun(
          operatorStore(rig.db),
          { name: flow.name, id: 'a', allow: ['duplicate', 'canceled'] },
          { actor: 'test' },
        ).catch(() => false),
      )
      await until(rig, flow, 'completed')
      assert.deepEqual(keys, [keys[0], keys[0]])
    })

    test('a failing child cancels its siblings, and the completed ones are compensated', async () => {
      const flow = workflow(media, database, {
        ...defaults,
        run: (w) =>
          w.fanOut('all', item, { items: range(1, 7, 8).map((n) => ({ id: `${n}`, n })) }),
      })
      await using rig = await JobRig.open(engine, { workflows: [flow, item] })
      await start(rig, flow)
      assert.equal((await until(rig, flow, 'compensated')).failure?.code, 'full')
      const expected = range(1, 6, 7).flatMap((n) => [`do ${n}`, `undo ${n}`])
      assert.deepEqual((await rig.lines()).toSorted(), expected.toSorted())
    })

    test("a fan-out runs each item once within the child's concurrency, and counts the failures that it allows", async () => {
      const items = byLevel({ push: 60, full: 150 })
      const counts: number[] = []
      const full = Promise.withResolvers<void>()
      let running = 0
      const send = job(media, database, {
        ...jobDefaults,
        input: z.int(),
        concurrency: { max: 10 },
        async run({ input, fail, read }) {
          if (counts.push((running += 1)) === 10) full.resolve()
          await full.promise
          await read((tx) => tx.query('select'))
          running -= 1
          return input % (items / 3) === 0 ? fail('bounced') : undefined
        },
      })
      const flow = workflow(media, database, {
        ...defaults,
        run: (w) =>
          w.fanOut('all', send, {
            maxFailures: 3,
            items: ({ after = -1, limit }) => range(after + 1, limit, items),
          }),
      })
      await using rig = await JobRig.open(engine, { workflows: [flow], jobs: [send] }, 2)
      await start(rig, flow)
      const { result } = await until(rig, flow, 'completed')
      assert.deepEqual(result, { completed: items - 3, failed: 3 })
      assert.deepEqual([counts.length, Math.max(...counts)], [items, 10])
    })

    test('each cycle has its own keys and pivot, and a cancellation after the pivot ends the next one', async () => {
      const flow = workflow(trips, database, {
        ...defaults,
        async run(w, { id, n }) {
          await w.call('reserve', rooms.reserve, { item: id }, { compensate: rooms.release })
          await w.transaction('count', () => {}, { pivot: true })
          if (n === 2) await w.call('confirm', rooms.confirm, { item: id }, { compensate: false })
          return w.again({ id, n: n + 1 })
        },
      })
      await using rig = await WorkflowRig.open(engine, flow)
      using gate = rig.hold('confirm')
      await rig.start(flow, { id: 'a' })
      let reached: unknown
      await rig.time.advanceThrough(
        rig.handle({
          prepare: async (workflows) =>
            (reached = await workflows.wait(flow, 'a', { step: 'confirm' })),
        }),
      )
      assert.partialDeepStrictEqual(reached, { hasReachedStep: true, endedAt: undefined })
      const { rows } = await rig.trips.query(
        `select json_array_length(checkpoint->'entries') as entries from hf.job`,
      )
      assert.deepEqual(rows, [{ entries: 3 }])
      assert.equal(await rig.cancel(flow, 'a'), 'too-late')
      gate.open()
      assert.equal((await rig.until(flow, 'a')).failure?.reason, 'canceled')
      assert.equal((await rig.lines('hotel')).join(), 'reserve a,reserve a,reserve a,confirm a')
    })

    test('a step whose failure is caught undoes its completed children, also after a pivot', async () => {
      const flow = workflow(media, database, {
        ...defaults,
        name: 'parent',
        async run(w) {
          await w.transaction('pay', () => {}, { pivot: true })
          const items = [1, 2, 3, 4, 5, 8, 7].map((n) => ({ id: `${n}`, n }))
          await w.fanOut('book', item, { items }).catch(() => {})
        },
      })
      await using rig = await JobRig.open(engine, { workflows: [flow, item] })
      await start(rig, flow)

      await until(rig, flow, 'completed')

      assert.equal((await holdfast.in(rig.db).workflows.get(item, '1'))?.status, 'compensated')
    })

    test('a list has only the runs of its own tenant, in pages', async () => {
      await using rig = await JobRig.open(engine, { workflows: [item] })
      const tenants = [undefined, 'a', 'a-', 'a0', 'a/']
      for (const tenant of tenants)
        for (const id of ['é', '@a/x', 'b'])
          await rig.handle(
            ({ workflows }) => workflows.start(item, { id, note: `${tenant}` }),
            tenant,
          )
      await rig.time.advanceUntil(async () => (await rig.lines()).length === 15)
      for (const tenant of tenants) {
        const list = (options: object) =>
          rig.handle(({ workflows }) => workflows.list(item, options), tenant)
        const first = await list({ limit: 1 })
        const rest = await list({ after: first.next })
        assert.deepEqual(
          [...first.items, ...rest.items].map(({ id, result }) => [id, result]),
          ['b', '@a/x', 'é'].map((id) => [id, `${tenant}`]),
        )
      }
    })

    test('a fan-out continues after a deploy that renames the field of its cursor', async () => {
      const ran: unknown[] = []
      const [before, after] = [
        declareFanOut(1, ran, () => true),
        declareFanOut(2, ran, () => false),
      ]
      await using rig = await JobRig.open(engine, before)
      await start(rig, before.workflows[0])
      await rig.time.advanceUntil(() => ran.length > 0)
      await rig.stop()
      await rig.addInstance(after)
      await until(rig, after.workflows[0], 'completed')
      assert.equal(ran.toSorted((a, b) => Number(a) - Number(b)).join(), '1,2,3')
    })

    test('a fan-out waits during a rollback to a release that cannot read its cursor', async () => {
      const ran: unknown[] = []
      let isHeld = true
      const newer = declareFanOut(2, ran, () => isHeld)
      const [flow] = newer.workflows
      await using rig = await JobRig.open(engine, newer)
      await start(rig, flow)
      await rig.time.advanceUntil(() => ran.length > 0)
      await rig.stop()
      isHeld = false
      await rig.addInstance(declareFanOut(1, ran, () => false))
      assert.equal((await until(rig, flow, 'parked')).failure, undefined)
      await rig.stop()
      await rig.addInstance(newer)
      await until(rig, flow, 'completed')
      assert.equal(ran.length, 3)
    })

    test('neither retention nor a deploy takes a completed child from its parent', async () => {
      const family = declareFamily('book')
      const [parent] = family.workflows
      await using rig = await JobRig.open(engine, family)
      const countAfterPurge = async () => {
        await rig.db.query('update hf.job set expires_at = now() where parent is not null')
        await purge(rig.db, JOB_TABLE, -Infinity)
        return (await rig.db.query('select from hf.job where parent is not null')).rowCount
      }
      await startFamily(rig, parent)
      assert.equal(await countAfterPurge(), 2)
      // Without this, the new release could be a rollback, because `declareFamily` keeps the text of `run`.
      await rig.db.query('delete from hf.workflow_start')
      await assert.rejects(rig.addInstance(declareFamily('reserve')), /'child'/)

      await rig.addInstance(family)
      await cancel(rig, parent)
      await until(rig, parent, 'compensated')
      await rig.stop()
      assert.deepEqual(await rig.lines(), ['do', 'mark', 'undo'])
      assert.equal(await countAfterPurge(), 2, 'a restart of the parent needs them')
      await rig.db.query('update hf.job set expires_at = now()')
      assert.equal(await countAfterPurge(), 0)
    })

    test('work that a restore repeats has the same idempotency keys, and no two pieces share one', async () => {
      const keys: string[] = []
      const run = ({ idempotencyKey }: { idempotencyKey: string }) => void keys.push(idempotencyKey)
      const task = job(media, database, { ...jobDefaults, run })
      const child = workflow(media, database, {
        ...defaults,
        name: 'child',
        run: (w) => w.step('own', run),
      })
      const flow = workflow(media, database, {
        ...defaults,
        async run(w, input) {
          await w.step('own', run, { compensate: run })
          await w.child('workflow', child, input)
          await w.child('job', task, 'a')
          await w.fanOut('all', task, { items: ['a', 'a'] })
          w.abort('stop')
        },
      })
      const release = { jobs: [task], workflows: [flow, child] }
      await using rig = await JobRig.open(engine, release)
      await rig.stop()
      await holdfast.in(rig.db).workflows.start(flow, { id: 'a' })
      for (const tenant of ['one', 'two'])
        await rig
          .outside(tenant)
          .schedule(task, 'id', { cron: '@yearly', missed: 'latest', input: 'a' })
      await rig.db.query('create table backup as table hf.job')
      const restoreAndRun = async () => {
        await rig.db.query('truncate hf.job, hf.workflow_step')
        await rig.db.query('insert into hf.job table backup')
        await rig.db.query(
          `update hf.job_schedule set slot_at = '2020-01-01Z', next_at = now(), last_slot_at = null`,
        )
        await rig.addInstance(release)
        await rig.time.advanceUntil(() => keys.length === 8)
        await rig.stop()
        return new Set(z.array(z.uuid()).parse(keys.splice(0)))
      }
      const first = await restoreAndRun()
      assert.equal(first.size, 8)
      assert.deepEqual(await restoreAndRun(), first)
    })

    test('the first move is refused if it would separate a child from its parent', async () => {
      const family = declareFamily('book')
      await using rig = await JobRig.open(engine, family)
      await startFamily(rig, family.workflows[0])
      await migrate(rig.db, [], ALL_FEATURES)
      const db = sharded(database, { tables: { log: 'line' }, shards: ['a'] })
      const findProblems = (keyOf: (name: string) => string) => {
        const workflows = family.workflows.map(({ name }) =>
          workflow(media, db, { ...defaults, name, shardBy: () => keyOf(name), async run() {} }),
        )
        const jobs = [job(media, db, { ...jobDefaults, shardBy: () => keyOf('trip'), run() {} })]
        return findUnassignedProblems({
          service: service(media, db, { workflows, jobs, handlers: {}, shardBy: {} }),
          database: rig.db,
        })
      }
      assert.deepEqual(await findProblems(() => 'same'), [])
      assert.match((await findProblems((name) => name)).join(), /its parent '.*trip'/)
    })
  })
}

const ITEMS = byLevel({ push: 1_200, full: 100_000 })

if (engines.includes(postgres))
  test(`a fan-out of ${ITEMS} runs each item once, seldom wakes its parent, and keeps a small journal`, async (t) => {
    const ran: number[] = []
    let replays = 0
    const send = job(media, database, {
      ...jobDefaults,
      input: z.int(),
      concurrency: { perInstance: 200 },
      run: ({ input }) => void ran.push(input),
    })
    const flow = workflow(media, database, {
      ...defaults,
      run(w) {
        replays += 1
        return w.fanOut('all', send, {
          items: ({ after = -1, limit }) => range(after + 1, limit, ITEMS),
        })
      },
    })
    await using rig = await JobRig.open(postgres, { workflows: [flow], jobs: [send] })
    await start(rig, flow)
    for (let seen = 0; seen < ITEMS;)
      seen = await rig.time.advanceUntil(() => ran.length > seen && ran.length)

    assert.deepEqual((await until(rig, flow, 'completed')).result, { completed: ITEMS, failed: 0 })
    assert.deepEqual([ran.length, new Set(ran).size], [ITEMS, ITEMS])
    const { rows } = await rig.db.query<{ wakes: number; bytes: number }>(
      'select wakes, length(checkpoint::text) as bytes from hf.job where run_id is not null',
    )
    const { wakes, bytes } = rows[0] ?? assert.fail()
    t.diagnostic(`${wakes} wakes, ${replays} replays, ${bytes} bytes`)
    assert.ok(wakes <= 20 && bytes < 1_000, `${wakes} wakes, ${bytes} bytes`)
  })
