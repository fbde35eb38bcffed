/**
 * The limit that all names of a worker share.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job, workflow } from 'holdfast'
import { range } from '../../conformance/work-queue/rig.ts'
import { hang, startCountedWorker } from './counted-worker.ts'
import { entries } from '../jobs/rig.ts'
import { holdfast } from '../../support/holdfast.ts'
import { eventually } from '../../support/eventually.ts'
import { openStoredWork } from '../../console/stored-work.ts'

/** Gives each name a backlog of jobs that hang, and returns how many of each have started. */
async function fill(
  perInstance: readonly (number | undefined)[],
  jobConcurrency?: number,
): Promise<number[]> {
  const started: number[] = []
  const types = perInstance.map((max, n) =>
    job({
      name: `job${n}`,
      concurrency: max ? { perInstance: max } : {},
      run: () => (started.push(n), hang()),
    }),
  )
  await using rig = await startCountedWorker(types, { jobConcurrency })
  for (const each of types) await rig.jobs.enqueueMany(each, entries(600 / types.length))
  await rig.time.advance(1_000, 2)
  // A busy worker waits briefly before it fills its last slots.
  await rig.time.advance(100)
  return types.map((_, n) => started.filter((each) => each === n).length)
}

test('many names run 100 jobs at once, and a few get equal parts', async () => {
  const counts = await fill(Array.from({ length: 100 }))
  assert.equal(
    counts.reduce((sum, each) => sum + each),
    100,
  )
  assert.deepEqual(await fill(Array.from({ length: 8 }), 40), Array(8).fill(5))
})

test('the default grows for each perInstance, and a given limit replaces the default of 20', async () => {
  assert.deepEqual(await fill([150, 110, undefined]), [150, 110, 20])
  assert.deepEqual(await fill([undefined], 50), [50])
  assert.deepEqual(await fill([150], 5), [5])
})

for (const jobConcurrency of [2, 8])
  test(`names take turns beside one that hangs, with ${jobConcurrency} slots`, async () => {
    const started: string[] = []
    const stuck = job({
      name: 'stuck',
      concurrency: { perInstance: jobConcurrency - 1 },
      run: hang,
    })
    const others = ['a', 'b', 'c'].map((name) => job({ name, run: () => void started.push(name) }))
    await using rig = await startCountedWorker([stuck, ...others], { jobConcurrency })
    await rig.jobs.enqueueMany(stuck, entries(10))
    await rig.time.notify()

    for (const each of others) await rig.jobs.enqueueMany(each, entries(4))
    await rig.time.notify()

    assert.equal(started.length, 12)
    assert.deepEqual(started.slice(0, 3).toSorted(), ['a', 'b', 'c'])
  })

test('a run gives the only slot to another name between its steps', async () => {
  const mail = job({ name: 'mail', run() {} })
  const loop = workflow({
    name: 'loop',
    id: (id: string) => id,
    async run(w): Promise<void> {
      for (const n of range(100)) await w.step(`step:${n}`, () => rig.time.sleep(500))
    },
  })
  await using rig = await startCountedWorker([mail], { jobConcurrency: 1, workflows: [loop] })
  await holdfast.in(rig.db).workflows.start(loop, 'a')
  await rig.time.notify()

  const { id } = await rig.jobs.enqueue(mail, '')
  await rig.time.advance(500, 6)

  assert.equal((await rig.jobs.get(mail, id))?.status, 'completed')
})

test('one name gets all slots while another name is idle', async (t) => {
  const concurrency = 5
  const { start, held } = await openStoredWork(t)
  const busy = job({ name: 'import', run: () => held })
  const idle = job({ name: 'cleanup', run() {} })
  const { jobs } = await start({ jobs: [busy, idle], concurrency, lease: '5m' })

  await jobs.enqueueMany(busy, entries(2 * concurrency))

  await eventually(async () =>
    assert.equal((await jobs.count(busy, { status: 'running' })).count, concurrency),
  )
})
