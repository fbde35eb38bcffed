/** Runs the Prisma entry of the simulator's compatibility table, and a worker that uses Prisma. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job } from 'holdfast'
import { system } from 'holdfast/services'
import { simulate, sweep } from 'holdfast-dev/sim'
import { testGroup } from '../../../test/dev/compatibility/harness.ts'

await testGroup('prisma')

test('a simulated job commits once through Prisma, and its seed is repeatable', async () => {
  const record = job({ name: 'record' })
  const run = () =>
    simulate(system('shop', { services: [] }), {
      programs: { app: { entry: new URL('worker.js', import.meta.url) } },
      seeds: 1,
      faults: ['crash'],
      workload: (w) => w.concurrently(3, (n) => w.jobs.enqueue(record, n, { delay: '2d' })),
      finally: {
        'each order exists once': async ({ sql }) =>
          (await sql('app')`select from orders`).length === 3,
      },
    })

  const [first, second] = [await run(), await run()]

  assert.deepEqual(first.violations, [])
  assert.equal(second.traceHash, first.traceHash)
})

const sweepJob = (name) =>
  sweep({
    programs: { app: { entry: new URL('worker.js', import.meta.url) } },
    database: 'pglite',
    flows: { [name]: (app) => app.jobs.enqueue(job({ name }), 5) },
  })

test('the sweep passes a job that commits through Prisma, and finds the write of one that does not', async () => {
  assert.equal((await sweepJob('record')).disturbances.fault.run, 3)
  await assert.rejects(
    sweepJob('recordUnsafely'),
    /the rows of app.orders differ[^]* at prisma\/worker.js:\d+/,
  )
})
