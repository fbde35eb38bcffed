/**
 * Functions that each block the event loop for less than a lease. They block by moving the clock of their process.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Job, job, quota, type Workflow, workflow } from 'holdfast'
import { service } from 'holdfast/services'
import { z } from 'zod'
import { openDatabase } from '../../../src/core/db/create-database.ts'
import { range, startHost } from '../../conformance/work-queue/rig.ts'
import { VirtualTime } from '../../conformance/work-queue/virtual-time.ts'
import { postgres } from '../../support/databases.ts'
import { holdfast } from '../../support/holdfast.ts'
import { database, defaults, media } from '../jobs/rig.ts'

const BLOCK_MS = 6_000

/** Starts a worker in a world that has an event loop. `order` has its blocks, its renewals and the confirmations of starts. */
async function start(
  declare: (block: () => void) => { jobs?: Job<string>[]; workflows?: Workflow<string>[] },
) {
  const pool = await postgres.fresh('virtual workflows')
  const time = new VirtualTime(pool)
  await time.install()
  const order: string[] = []
  const work = declare(() => {
    order.push('block')
    time.nowMs += BLOCK_MS
  })
  const process = time.createProcess()
  process.intercept = (text, send) => {
    if (text.includes('Extend each lease') && order.at(-1) === 'block') order.push('renew')
    if (/update hf.job_start\s+set expires_at/.test(text)) order.push('confirm')
    return send()
  }
  const { connections } = process
  const timers = { ...process.world.timers, nextIteration: setImmediate, idleMs: () => 0 }
  const world = { ...process.world, timers }
  await startHost(service(media, database, { ...work, handlers: {} }), { world, connections }, [])
  await time.settle()
  const db = openDatabase(connections, world)
  const close = (): Promise<void> => pool.close()
  return { ...work, time, db, order, process, [Symbol.asyncDispose]: close }
}

const entries = range(3).map(() => ({ input: 'video' }))
const RENEWED_BETWEEN = ['block', 'renew', 'block', 'renew', 'block']

test('leases are renewed between the jobs of one claim, which block after an `await`', async () => {
  await using rig = await start((block) => ({
    jobs: [job(media, database, { ...defaults, run: () => Promise.resolve().then(block) })],
  }))
  await holdfast.in(rig.db).jobs.enqueueMany(rig.jobs?.[0] ?? assert.fail(), entries)
  await rig.time.notify()
  await rig.time.advanceUntil(() => rig.order.length >= RENEWED_BETWEEN.length)
  assert.deepEqual(rig.order.slice(0, 5), RENEWED_BETWEEN)
})

test('its lease is renewed between the parallel steps of a run', async () => {
  await using rig = await start((block) => ({
    workflows: [
      workflow(media, database, {
        name: 'publish',
        input: z.string(),
        id: (input) => input,
        run: (w) => Promise.all(range(3).map((n) => w.step(`render ${n}`, block))),
      }),
    ],
  }))
  await holdfast.in(rig.db).workflows.start(rig.workflows?.[0] ?? assert.fail(), 'video')
  await rig.time.notify()
  await rig.time.advanceUntil(() => rig.order.length >= RENEWED_BETWEEN.length)
  assert.deepEqual(rig.order.slice(0, 5), RENEWED_BETWEEN)
})

test('a stall extends all leases until the next heartbeat, although no function returns', async () => {
  const responses = range(3).map(() => Promise.withResolvers<void>())
  let starts = 0
  await using rig = await start((block) => {
    const run = async (): Promise<void> => {
      await responses[starts++]?.promise
      block()
      await responses[2]?.promise
    }
    return { jobs: [job(media, database, { ...defaults, run })] }
  })
  await holdfast.in(rig.db).jobs.enqueueMany(rig.jobs?.[0] ?? assert.fail(), entries)
  await rig.time.notify()
  const countExtended = async (): Promise<number> => {
    const text = `select from hf.job_renewal where expires_at > now() + interval '30 seconds'`
    return (await rig.db.query(text)).rows.length
  }

  rig.process.isFrozen = true
  responses[0]?.resolve()
  await rig.time.settle()
  assert.ok((await countExtended()) >= 2)
  rig.process.isFrozen = false
  await rig.time.settle()
  assert.equal(await countExtended(), 0)
})

test('a job starts after one function of another name that blocks, and not after all', async () => {
  const starts: string[] = []
  await using rig = await start((block) => ({
    jobs: ['slow', 'quick'].map((name) =>
      job(media, database, {
        ...defaults,
        name,
        run() {
          starts.push(name)
          if (name === 'slow') block()
        },
      }),
    ),
  }))
  for (const each of rig.jobs ?? []) await holdfast.in(rig.db).jobs.enqueueMany(each, entries)

  await rig.time.advanceUntil(() => starts.length === 6)

  assert.ok(starts.indexOf('quick') < starts.lastIndexOf('slow'), starts.join())
  assert.ok(starts.indexOf('slow') < starts.lastIndexOf('quick'), starts.join())
})

test('the window of a quota begins when its steps have been called, and not while they wait', async () => {
  const rate = quota({ name: 'provider', max: 2, per: '5s' })
  await using rig = await start((block) => ({
    workflows: [
      workflow(media, database, {
        name: 'publish',
        input: z.string(),
        id: (input) => input,
        run: (w) => Promise.all(range(2).map((n) => w.step(`render ${n}`, block, { rate }))),
      }),
    ],
  }))
  await holdfast.in(rig.db).workflows.start(rig.workflows?.[0] ?? assert.fail(), 'video')

  await rig.time.advanceUntil(() => rig.order.includes('confirm'))

  assert.deepEqual(
    rig.order.filter((each) => each !== 'renew'),
    ['block', 'block', 'confirm'],
  )
})

test('a transaction that has timed out while the process was busy is repeated, and its job is not', async () => {
  const counts = { runs: 0, transactions: 0 }
  await using rig = await start(() => ({
    jobs: [
      job(media, database, {
        ...defaults,
        async run({ transaction }) {
          counts.runs += 1
          await transaction(async ({ tx }) => {
            if ((counts.transactions += 1) === 1) await rig.time.sleep(BLOCK_MS)
            await tx.query('select 1')
          })
        },
      }),
    ],
  }))
  await holdfast.in(rig.db).jobs.enqueue(rig.jobs?.[0] ?? assert.fail(), 'video')

  await rig.time.advanceUntil(() => counts.transactions === 2)

  assert.equal(counts.runs, 1)
})
