/**
 * What a job's lease covers: a function that does not stop, many interruptions, and the limits of its current key.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job, workflow } from 'holdfast'
import { z } from 'zod'
import { changeJobs } from '../../../src/core/operate/jobs/changes.ts'
import { JOBS } from '../../../src/core/operate/search/job-snapshots.ts'
import { operatorStore } from '../../../src/core/jobs/store.ts'
import { appendStatement } from '../../../src/core/operate/overrides/store.ts'
import { hang, untilAborted } from '../../conformance/attempts/rig.ts'
import { postgres } from '../../support/databases.ts'
import { holdfast } from '../../support/holdfast.ts'
import { database, defaults, JobRig, media, type Release } from '../jobs/rig.ts'

const select = (id: string) => ({ kind: JOBS, bucketSql: 'true', names: ['encode'], ids: [id] })

/** Declares a job whose first start never returns. */
function declareHanging(starts: string[]) {
  return job(media, database, {
    ...defaults,
    timeout: '1s',
    run: ({ input }) => (starts.push(input) === 1 ? hang() : undefined),
  })
}

async function redeploy(rig: JobRig, release: Release, times: number): Promise<void> {
  for (let count = 0; count < times; count += 1) {
    await rig.time.advance(1_000)
    await rig.stop()
    await rig.addInstance(release)
  }
}

test('a canceled job holds its unique key while its function runs, until an operator cancels it again', async () => {
  const starts: string[] = []
  const encode = declareHanging(starts)
  await using rig = await JobRig.open(postgres, { jobs: [encode] })
  const enqueue = (input: string) => rig.outside().enqueue(encode, input, { uniqueKey: 'video' })
  const first = await enqueue('first')
  await rig.until(encode, first.id, 'running')
  await rig.outside().cancel(encode, first.id)
  const second = await enqueue('second')
  await rig.time.advance(5_000, 8)
  await redeploy(rig, { jobs: [encode] }, 1)
  await rig.time.advance(5_000, 4)
  assert.deepEqual(starts, ['first'])

  await changeJobs(operatorStore(rig.db), 'cancel', select(first.id), {})
  await rig.until(encode, second.id)
})

test('an operator who allows a duplicate can retry a job whose function never returns', async () => {
  const starts: string[] = []
  const encode = declareHanging(starts)
  await using rig = await JobRig.open(postgres, { jobs: [encode] })
  const id = await rig.enqueue(encode, 'video')
  await rig.time.advance(5_000, 9)

  await changeJobs(operatorStore(rig.db), 'retry', select(id), {})
  await rig.time.advance(1_000, 2)
  assert.equal(starts.length, 1)
  await changeJobs(operatorStore(rig.db), 'retry', select(id), { allow: ['duplicate'] })
  await rig.until(encode, id)
})

for (const perInstance of [undefined, 20])
  test(`functions that never return keep their slots only under a declared limit (${perInstance})`, async () => {
    let starts = 0
    const encode = job(media, database, {
      ...defaults,
      timeout: '1s',
      concurrency: perInstance === undefined ? {} : { perInstance },
      run: () => ((starts += 1) <= 20 ? hang() : undefined),
    })
    await using rig = await JobRig.open(postgres, { jobs: [encode] })
    const entries = Array.from({ length: 21 }, () => ({ input: 'video' }))
    await rig.outside().enqueueMany(encode, entries)
    await rig.time.advance(5_000, 10)
    assert.equal(starts, perInstance ?? 21)
  })

test('a function that never returns still counts against an override of the concurrency', async () => {
  const starts: string[] = []
  const encode = declareHanging(starts)
  await using rig = await JobRig.open(postgres, { jobs: [encode] })
  const startsAtMs = rig.time.wallMs
  const selector = { target: 'media#encode', tenant: '', caller: '' }
  const change = { id: crypto.randomUUID(), actor: 'test', reason: '', limits: { concurrency: 1 } }
  await rig.db.queryAll([
    appendStatement({ ...selector, ...change, startsAtMs, endsAtMs: startsAtMs + 3_600_000 }),
  ])
  await rig.time.advance(5_000)
  await rig.outside().enqueueMany(encode, [{ input: 'first' }, { input: 'second' }])

  await rig.time.advance(5_000, 10)

  assert.deepEqual(starts, ['first'])
})

test('a job that saves a checkpoint between its interruptions is never parked', async () => {
  const encode = job(media, database, {
    ...defaults,
    checkpoint: z.number(),
    async run(context) {
      if (context.attempt % 4 === 0) await context.saveCheckpoint(context.attempt)
      if (context.attempt <= 8) await untilAborted(context)
    },
  })
  await using rig = await JobRig.open(postgres, { jobs: [encode] })
  const id = await rig.enqueue(encode, 'video')
  await redeploy(rig, { jobs: [encode] }, 8)
  await rig.until(encode, id)
})

test('jobs and runs obey the limit of the key that their worker computes', async () => {
  const starts: string[] = []
  const start = (name: string) => (starts.push(name), rig.time.sleep(10_000))
  const declare = (key: (input: string) => string) => {
    const options = { input: z.string(), key, concurrency: { maxPerKey: 1 } }
    const encode = job(media, database, { ...options, name: 'encode', run: () => start('job') })
    const publish = workflow(media, database, {
      ...options,
      name: 'publish',
      id: (input) => input,
      run: (w) => w.step('main', () => start('run')),
    })
    return { encode, publish }
  }
  const [old, current] = [declare((input) => input), declare(() => 'shared')]
  await using rig: JobRig = await JobRig.open(postgres, {
    jobs: [current.encode],
    workflows: [current.publish],
  })
  for (const input of ['a', 'b']) {
    await rig.outside().enqueue(old.encode, input)
    await holdfast.in(rig.db).workflows.start(old.publish, input)
  }
  await rig.time.advance(1_000, 4)
  assert.deepEqual(starts.toSorted(), ['job', 'run'])
})

test('a job starts although its `key` function gives a new key each time', async () => {
  let calls = 0
  const encode = job(media, database, {
    ...defaults,
    key: () => `key ${(calls += 1)}`,
    concurrency: { maxPerKey: 1 },
    run() {},
  })
  await using rig = await JobRig.open(postgres, { jobs: [encode] })
  await rig.until(encode, await rig.enqueue(encode, 'video'))
  assert.equal(calls, 4)
})
