/** `settle` and `drain` of a worker, on a real database. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { test } from 'node:test'
import { job, schedule, startWorker, type WorkerOptions, workflow } from 'holdfast'
import { z } from 'zod'
import { runCli } from '../../support/command-line.ts'
import { freshPostgresUrl } from '../../support/databases.ts'
import { queryOnce } from '../../support/postgres-cluster.ts'

const url = await freshPostgresUrl()
const environment = { DATABASE_URL: url, HOLDFAST_LOG_OUTPUT: 'none' }

async function start(options: WorkerOptions) {
  const worker = await startWorker({ ...options, environment })
  return Object.assign(worker, { [Symbol.asyncDispose]: () => worker.drain({ timeout: 1 }) })
}

const override = (...args: string[]) =>
  runCli(['overrides', ...args, '--reason=test'], environment, 'docs')

function recordingJob(name: string, options: { rate?: { max: number; per: '1h' } } = {}) {
  const inputs: number[] = []
  const declared = job({
    name,
    input: z.int(),
    ...options,
    run: ({ input }) => void inputs.push(input),
  })
  return [declared, inputs] as const
}

test('it runs a due schedule, the run that it starts, its retried step and the job that follows', async () => {
  const [last, inputs] = recordingJob('last')
  let attempts = 0
  const chain = workflow({
    name: 'chain',
    input: z.string(),
    id: (id) => id,
    async run(w) {
      await w.step('flaky', async () => {
        if ((attempts += 1) === 1) throw new Error('not yet')
        await worker.jobs.enqueue(last, attempts)
      })
    },
  })
  const yearly = schedule({
    name: 'yearly',
    cron: '0 0 1 7 *',
    run: async ({ workflows }) => void (await workflows.start(chain, 'a')),
  })
  await using worker = await start({ jobs: [last], workflows: [chain], schedules: [yearly] })
  assert.deepEqual(await worker.settle(), { remaining: 'none' })
  const slot = `date_trunc('year', now(), 'UTC') - interval '6 months'`
  await queryOnce(url, `update hf.job_schedule set slot_at = ${slot}, next_at = ${slot}`)

  assert.deepEqual(await worker.settle(), { remaining: 'none' })
  assert.deepEqual(inputs, [2])
})

test('it runs a job that was blocked by an earlier one with its unique key, unless that is paused', async () => {
  const [follower, inputs] = recordingJob('follower')
  await using worker = await start({ jobs: [follower] })
  const block = async (input: number) => {
    const { id } = await worker.jobs.enqueue(follower, input, { uniqueKey: 'k', delay: '1h' })
    const set = `status = 'blocked', wake_at = now() + interval '1 second'`
    await queryOnce(url, `update hf.job set ${set} where id = '${id}'`)
  }

  await block(1)
  assert.deepEqual(await worker.settle(), { remaining: 'none' })
  await worker.jobs.override(follower, { pause: true })
  await worker.settle()
  await block(2)

  assert.deepEqual(await worker.settle(), { remaining: 'waiting' })
  assert.deepEqual(inputs, [1])
})

test('it does not wait for work that is delayed, rate-limited, paused, parked or running elsewhere', async () => {
  const [limited, limitedInputs] = recordingJob('limited', { rate: { max: 1, per: '1h' } })
  const [held, heldInputs] = recordingJob('held')
  await using worker = await start({ jobs: [limited, held] })
  assert.equal((await override('set', 'worker#held', '--pause')).code, 0)
  await worker.settle()
  for (const input of [1, 2]) await worker.jobs.enqueue(limited, input)
  await worker.jobs.enqueue(held, 1)
  await worker.jobs.enqueue(held, 2, { delay: '1h' })
  await queryOnce(
    url,
    `insert into hf.job (name, tenant, id, status, owner, wake_at) values
      ('held', '', gen_random_uuid(), 'running', 'other/1', now() + interval '1 hour'),
      ('held', '', gen_random_uuid(), 'parked', null, null)`,
  )

  assert.deepEqual(await worker.settle(), { remaining: 'waiting' })
  assert.deepEqual([limitedInputs, heldInputs], [[1], []])
  await override('clear', 'worker#held')
  assert.deepEqual(await worker.settle(), { remaining: 'waiting' })
  assert.deepEqual(heldInputs, [1])
})

test('after a crash, it counts the crash even if its time limit is shorter than the wait', async () => {
  const [crashed, inputs] = recordingJob('crashed')
  {
    await using worker = await start({ jobs: [crashed] })
    for (const input of [1, 2]) await worker.jobs.enqueue(crashed, input, { delay: '1h' })
  }
  await queryOnce(
    url,
    `update hf.job set wake_at = now() where name = 'crashed';
    update hf.job set status = 'running', owner = 'killed/1' where name = 'crashed' and input::text = '1'`,
  )
  {
    await using worker = await start({ jobs: [crashed] })
    await worker.settle({ timeout: '100ms' })
  }
  const rows = await queryOnce(url, `select from hf.job where owner = 'killed/1'`)
  assert.equal(rows.length, 0)

  await using worker = await start({ jobs: [crashed] })
  assert.deepEqual(await worker.settle(), { remaining: 'none' })
  assert.deepEqual(new Set(inputs), new Set([1, 2]))
})

test('the time limits of settle and drain end their waits for a job, which is handed over', async () => {
  const started = Promise.withResolvers<void>()
  const endless = job({
    name: 'endless',
    input: z.null(),
    async run({ signal }) {
      started.resolve()
      await once(signal, 'abort')
      signal.throwIfAborted()
    },
  })
  const worker = await startWorker({
    jobs: [endless],
    environment: { ...environment, HOLDFAST_SHUTDOWN_GRACE_MS: '86400000' },
  })
  await worker.jobs.enqueue(endless, null)
  await started.promise

  assert.deepEqual(await worker.settle({ timeout: '50ms' }), { remaining: 'due' })
  await worker.drain({ timeout: '0s' })
  const rows = await queryOnce(url, `select status from hf.job where name = 'endless'`)
  assert.deepEqual(rows, [{ status: 'ready' }])
  await assert.rejects(worker.settle(), { code: 'HF_USAGE' })
})

const rewind = (name: string, days: number) =>
  queryOnce(
    url,
    `update hf.job_schedule
     set slot_at = slot_at - interval '${days * 24}h', next_at = next_at - interval '${days * 24}h'
     where name like '%${name}'`,
  )

test('it runs every missed slot', async () => {
  const [declared, inputs] = recordingJob('behind')
  await using worker = await start({ jobs: [declared] })
  await worker.jobs.schedule(declared, 's', { every: '300d', missed: 'all', input: 1 })
  await rewind('behind', 12 * 300)
  // The scheduler would not look at the schedule again by itself during this test.
  await queryOnce(
    url,
    `update hf.job_schedule set next_at = now() + interval '1h' where name = 'behind'`,
  )

  assert.deepEqual(await worker.settle(), { remaining: 'none' })
  assert.equal(inputs.length, 12)
})

test('a replaced schedule runs its overdue slots, and no past slots of the new times', async () => {
  const [declared, inputs] = recordingJob('replaced')
  await using client = await start({ jobs: [recordingJob('other')[0]] })
  await client.jobs.schedule(declared, 's', { every: '300d', missed: 'all', input: 1 })
  await rewind('replaced', 3 * 300)
  for (const every of ['50d', '100d', '100d'] as const)
    await client.jobs.schedule(declared, 's', { every, missed: 'all', input: 1 })

  await using worker = await start({ jobs: [declared] })
  await worker.settle()
  assert.equal(inputs.length, 3)
})
