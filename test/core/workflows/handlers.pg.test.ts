/**
 * Tests how handlers and other code start, read, await and cancel runs.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { describe, test } from 'node:test'
import { Kysely, sql as raw } from 'kysely'
import { z } from 'zod'
import { kysely } from '../../../src/services/sql-clients/kysely.ts'
import { workflow } from '../../../src/core/model/workflows/workflow.ts'
import type { SqlExecutor } from '../../../src/core/model/executor.ts'
import { postgres } from '../../support/databases.ts'
import { openSqlLibraries } from '../../support/sql-libraries.ts'
import { database, decisions, defaults, log, WorkflowRig, trips } from './rig.ts'
import { holdfast } from '../../support/holdfast.ts'

const migrations = new URL('./', import.meta.url)

const simple = workflow(trips, database, {
  ...defaults,
  input: defaults.input.extend({ token: z.string().default(() => randomUUID()) }),
  run: (w, { id }) => w.transaction('work', ({ tx }) => log(tx, id), { pivot: true }),
})

const review = workflow(trips, database, {
  ...defaults,
  name: 'review',
  events: decisions,
  run: async (w) => (await w.wait('w', 'approved', { timeout: '1h' }))?.type,
})

const open = () => WorkflowRig.open(postgres, simple, review)
const storedIds = async (rig: WorkflowRig) =>
  (await rig.trips.query<{ id: string }>('select run_id as id from hf.job')).rows.map(
    ({ id }) => id,
  )

const restrict = (tx: SqlExecutor) => tx.query('set local role pg_read_all_settings')

describe('workflows in handlers', () => {
  test('run-exists-with-its-commit: a handler that throws or returns a business error starts no run', async () => {
    await using rig = await open()
    const thrown = await rig.handle({
      run: async ({ workflows }) => {
        await workflows.start(simple, { id: 'thrown' })
        throw new Error('after the start')
      },
    })
    const refused = await rig.handle({
      run: ({ workflows }) => workflows.start(simple, { id: 'refused' }).then(() => 'refuse'),
    })
    const notAwaited = await rig.handle({
      run: ({ workflows }) => {
        void workflows.start(simple, { id: 'not awaited' })
        return 'refuse'
      },
    })

    assert.ok(thrown === 500 && refused >= 400 && notAwaited === refused)
    assert.deepEqual([await storedIds(rig), rig.count('started')], [[], 0])
  })

  test('a start that is not awaited still commits, or fails the handler', async () => {
    await using rig = await open()
    await rig.handle({ run: ({ workflows }) => void workflows.start(simple, { id: 't1' }) })
    const invalid = await rig.handle({
      run: ({ workflows }) => void workflows.start(simple, { id: '' }),
    })

    assert.deepEqual([await storedIds(rig), invalid], [['t1'], 500])
  })

  test('concurrent starts of one ID start one run, and another input conflicts', async () => {
    await using rig = await open()
    await Promise.all([1, 2, 3, 4].map(() => rig.start(simple, { id: 't1' })))
    await rig.until(simple, 't1')

    assert.deepEqual(await holdfast.in(rig.trips).workflows.start(simple, { id: 't1' }), {
      id: 't1',
      isNew: false,
    })
    await assert.rejects(rig.insert(simple, { id: 't1', n: 1 }), { code: 'HF_WORKFLOW_CONFLICT' })
    assert.deepEqual([await rig.lines('trips'), rig.count('started')], [['t1'], 1])
    for (const input of [{ id: 'x'.repeat(256) }, { id: 'a\0' }, { id: 1 as never }])
      await assert.rejects(rig.insert(simple, input), { code: 'HF_WORKFLOW_INVALID' })
  })

  test('a workflow that the service does not declare cannot be started', async () => {
    await using rig = await WorkflowRig.open(postgres, simple)

    assert.equal(
      await rig.handle({ run: ({ workflows }) => workflows.start(review, { id: 't1' }) }),
      500,
    )
    assert.deepEqual(await storedIds(rig), [])
  })

  test('wait returns the finished run, the running one after its timeout, or nothing', async () => {
    await using rig = await open()
    await rig.start(review, { id: 't1' })
    await rig.until(review, 't1', ({ status }) => status === 'waiting')
    const seen: unknown[] = []
    await rig.time.advanceThrough(
      rig.handle({
        prepare: async (workflows) => {
          seen.push(await workflows.wait(review, 'unknown'))
          seen.push((await workflows.wait(review, 't1', { timeout: '20ms' }))?.status)
          const [found] = await Promise.all([
            workflows.wait(review, 't1'),
            rig.deliver('approved', 't1'),
          ])
          seen.push(found?.status)
        },
        run: async ({ workflows }) => seen.push((await workflows.get(review, 't1'))?.result),
      }),
    )

    assert.deepEqual(seen, [undefined, 'waiting', 'completed', 'approved'])
  })

  test('a cancellation commits with its handler, and says if it is too late', async () => {
    await using rig = await open()
    await rig.start(simple, { id: 't1' })
    await rig.start(review, { id: 't1' })
    await rig.handle({
      run: ({ workflows }) => workflows.cancel(review, 't1').then(() => 'refuse'),
    })
    await rig.deliver('approved', 't1')
    await rig.until(simple, 't1')

    assert.equal((await rig.until(review, 't1')).status, 'completed')
    assert.equal(await rig.cancel(simple, 't1'), 'too-late')
    assert.equal(await rig.cancel(simple, 'unknown'), 'not-found')
  })

  test('a transaction that aborts or throws leaves no writes, and starts no run', async () => {
    let attempts = 0
    const aborting = workflow(trips, database, {
      ...defaults,
      name: 'aborting',
      run: (w) =>
        w.transaction('check', async ({ tx, workflows }) => {
          await log(tx, 'checked')
          await workflows.start(simple, { id: 'child' })
          if ((attempts += 1) === 1) throw new Error('a bug')
          return w.abort('overLimit')
        }),
    })
    await using rig = await WorkflowRig.open(postgres, simple, aborting)
    await rig.start(aborting, { id: 't1' })

    assert.equal((await rig.until(aborting, 't1')).failure?.code, 'overLimit')
    assert.deepEqual([await rig.lines('trips'), await storedIds(rig), attempts], [[], ['t1'], 2])
  })

  test('handlers and transactions work after SET LOCAL ROLE', async () => {
    const restricted = workflow(trips, database, {
      ...defaults,
      name: 'restricted',
      run: (w) => w.transaction('work', async ({ tx }) => void (await restrict(tx))),
    })
    await using rig = await WorkflowRig.open(postgres, restricted, review)
    await rig.handle({
      run: async ({ tx, workflows }) => {
        await restrict(tx as SqlExecutor)
        await workflows.start(restricted, { id: 't1' })
        await workflows.start(review, { id: 't1' })
        await workflows.cancel(review, 't1')
        assert.equal((await workflows.get(review, 't1'))?.status, 'ready')
      },
    })

    assert.deepEqual(await storedIds(rig), ['t1', 't1'])
    assert.equal((await rig.until(restricted, 't1')).status, 'completed')
    assert.equal((await rig.until(review, 't1')).status, 'compensated')
  })

  test('with serializable isolation and Kysely, each run commits its step once', async () => {
    const db = kysely<unknown>({ migrations, isolation: 'serializable' })
    const counting = workflow(trips, db, {
      ...defaults,
      run: (w) =>
        w.transaction('count', async ({ tx }) => {
          assert.ok(tx instanceof Kysely)
          await raw`insert into log (line) select count(*) from log`.execute(tx)
        }),
    })
    await using rig = await WorkflowRig.open(postgres)
    const instance = await rig.addInstance([counting], { db })
    const ids = ['a', 'b', 'c', 'd', 'e', 'f']
    await rig.insert(counting, ...ids.slice(1).map((id) => ({ id })))
    await rig.start(counting, { id: 'a' }, instance)
    for (const id of ids) await rig.until(counting, id)

    assert.deepEqual((await rig.lines('trips')).toSorted(), ['0', '1', '2', '3', '4', '5'])
  })
})

describe('workflows in the transactions of the application', () => {
  test('`holdfast.in` works in the transactions of every SQL library', async () => {
    await using rig = await open()
    for (const library of await openSqlLibraries(rig.url ?? '')) {
      const input = { id: library.name }
      try {
        const rolledBack = library.transaction(async (tx) => {
          await holdfast.in(tx).workflows.start(simple, { ...input, n: 1 })
          throw new Error('roll back')
        })
        await assert.rejects(rolledBack, /roll back/)
        for (const isNew of [true, false]) {
          const started = await library.transaction((tx) =>
            holdfast.in(tx).workflows.start(simple, input),
          )
          assert.equal(started.isNew, isNew, library.name)
        }
        const found = await library.transaction((tx) =>
          holdfast.in(tx).workflows.get(simple, input.id),
        )
        assert.equal(found?.id, library.name)
      } finally {
        await library.close()
      }
    }

    assert.equal((await rig.until(simple, 'pg')).status, 'completed')
  })
})
