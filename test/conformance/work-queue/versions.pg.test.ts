/**
 * Workers that declare different versions of one name share its queue.
 */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { JOB_TABLE } from '../../../src/core/jobs/worker.ts'
import { selectNextWork } from '../../../src/core/queue/next-work.ts'
import { jobDriver } from '../../core/jobs/driver.ts'
import { engines } from '../../support/databases.ts'
import type { Ending, Item, User, Work } from './driver.ts'
import { KINDS } from './kinds.ts'
import { assertCovered, countTurns, range, SECOND, tenant, WorkRig } from './rig.ts'

const ONE_SLOT = { concurrency: { perInstance: 1 } }
const run = (): Ending => 'done'

const release = (version: number): Partial<Work> => ({
  version,
  upcast: Object.fromEntries(range(version - 1).map((n) => [n + 1, (old: unknown) => old])),
})

/** Enqueues items whose labels end in their versions. `wakeAt` is the SQL for when they became ready. */
async function enqueue(
  rig: WorkRig,
  labels: string,
  {
    user,
    wakeAt = 'clock_timestamp()',
    ...options
  }: Partial<Item> & { user?: User; wakeAt?: string } = {},
): Promise<void> {
  await rig.enqueue(
    labels.split(' ').map((label) => ({ label, delay: '1h', ...options })),
    user,
  )
  for (const label of labels.split(' '))
    await rig.db.query(
      `update hf.job set version = $2, status = 'ready', wake_at = ${wakeAt} where id = $1`,
      [rig.idOf(label), label.at(-1)],
    )
  await rig.time.notify()
  await assertCovered(rig.db, 'job')
}

/** True if the probe of an idle worker with this version would wake it. */
async function hasDueWork(rig: WorkRig, version: number): Promise<boolean> {
  const params: unknown[] = []
  const dueAt = selectNextWork(
    JOB_TABLE,
    [{ name: 'main', version }],
    (each) => `$${params.push(each)}`,
  )
  return (await rig.db.query(`select 1 where ${dueAt} <= now()`, params)).rows.length > 0
}

for (const engine of engines)
  suite(engine.name, () => {
    for (const kind of KINDS)
      test(`${kind.name}: neither release waits for the other in one lane`, async () => {
        await using rig = await WorkRig.open(engine, kind, ONE_SLOT)
        await enqueue(rig, 'a2 b2 c1 d2 e1')
        rig.assertStarted('c1')
        await rig.assertItem('a2', 'ready', { failures: 0 })
        await rig.addWorker(release(2))
        rig.assertStarted('a2')
        await rig.end('c1')
        rig.assertStarted('e1')
        await enqueue(rig, 'f2')
        for (const label of ['a2', 'b2']) await rig.end(label)
        await rig.end([...rig.running.keys()].at(-1) ?? '')
        assert.deepEqual(rig.takeStarted().toSorted(), ['b2', 'd2', 'f2'])
      })

    test('each of three releases runs all that it can, in any order of versions, and then sleeps', async () => {
      await using rig = await WorkRig.open(
        engine,
        jobDriver(),
        { run, concurrency: { perInstance: 3, maxPerKey: 1 } },
        0,
      )
      const labels: string[] = []
      for (const [index, order] of ['123', '132', '213', '231', '312', '321'].entries())
        for (const [key, wakeAt] of Object.entries({
          apart: 'clock_timestamp()',
          tied: `'2020-01-01'`,
        })) {
          const lane = order.split('').map((version) => `${key}${index}-${version}`)
          await enqueue(rig, lane.join(' '), { key, wakeAt, user: tenant(order) })
          labels.push(...lane)
        }
      for (const version of [1, 2, 3]) {
        assert.equal(await hasDueWork(rig, version), true)
        await rig.addWorker(release(version))
        await rig.time.advance(SECOND, 3)
        const expected = labels.filter((label) => label.endsWith(`${version}`))
        assert.deepEqual(rig.takeStarted().toSorted(), expected.toSorted())
        assert.equal(await hasDueWork(rig, version), false)
        await assertCovered(rig.db, 'job')
      }
      assert.equal(await countTurns(rig.db, 'job'), 0)
    })

    test('after a rollback, the items that were passed over take turns and keep their priority', async () => {
      await using rig = await WorkRig.open(engine, jobDriver(), ONE_SLOT)
      await enqueue(rig, 'a2 b2', { user: tenant('acme') })
      rig.kill()
      await rig.time.advance(SECOND)
      await enqueue(rig, 'urgent2', { user: tenant('acme'), priority: 1 })
      await enqueue(rig, 'x2 y2', { user: tenant('bolt') })
      await rig.time.advance(SECOND)
      await rig.addWorker(release(2))
      for (const label of ['urgent2', 'x2', 'a2', 'y2', 'b2']) {
        rig.assertStarted(label)
        await rig.time.advance(10)
        await rig.end(label)
      }
    })

    test('an old worker counts no crash of a newer item, which stops using the limit', async () => {
      await using rig = await WorkRig.open(engine, jobDriver(), { concurrency: { max: 1 } }, 0)
      await rig.addWorker(release(2))
      await enqueue(rig, 'a2 b1')
      await rig.crash()
      rig.assertStarted('a2 b1')
      await rig.assertItem('a2', 'running', { crashes: 0 })
      await rig.end('b1')
      assert.equal(await hasDueWork(rig, 1), false)
      await rig.addWorker(release(2))
      await rig.time.advance(5 * SECOND)
      rig.assertStarted('a2')
      await rig.assertItem('a2', 'running', { crashes: 1 })
    })

    test('an item that 0.2 has parked for its version resumes', async () => {
      await using rig = await WorkRig.open(engine, jobDriver(), { run })
      await rig.enqueue([{ label: 'a', delay: '1s' }])
      await rig.db.query(`update hf.job set version = 2, status = 'parked', error = 'unreadable'`)
      await rig.time.advance(2 * SECOND)
      await rig.assertItem('a', 'ready')
      await rig.addWorker(release(2))
      await rig.assertItem('a', 'completed')
    })
  })
