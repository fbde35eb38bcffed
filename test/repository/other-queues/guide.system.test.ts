/** Runs the tables and the recipes of docs/library/from-other-queues.md on the real queues. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { after, describe, test, type TestContext } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { type Job, job, type Schedule, schedule, startWorker, type WorkerOptions } from 'holdfast'
import { eventually } from '../../support/eventually.ts'
import { blockWith, loadRecipe, ROWS } from './guide.ts'
import { startServers } from './queues.ts'
import { runDuplicates, SCENARIOS } from './scenarios.ts'
import { startTrial } from './trial.ts'

describe('the migration guide', async () => {
  const servers = await startServers()
  after(() => servers.stop())
  const { environment, pool, boss } = servers
  const { jobs } = servers.holdfast

  describe('the tables', { concurrency: 3 }, () => {
    for (const { title, cells } of ROWS)
      test(title, { concurrency: true }, async (row) => {
        const scenario = SCENARIOS[title] ?? assert.fail('The row has no scenario.')
        const tests = cells.map(({ queue, code }) =>
          row.test(`${queue}: ${code}`, async (t) => {
            const start = (text: string) => startTrial(t, servers, queue, text)
            await scenario(await start(code), start)
          }),
        )
        await Promise.all(tests)
      })
  })

  test("BullMQ's jobId also drops a duplicate of a finished job", async (t) => {
    const trial = await startTrial(t, servers, 'BullMQ', 'jobId: id')
    assert.deepEqual(await runDuplicates(trial), ['first'])
  })

  test("pg-boss's singletonKey drops nothing under the standard policy", async (t) => {
    const trial = await startTrial(t, servers, 'pg-boss', 'singletonKey')
    assert.equal((await runDuplicates(trial)).length, 4)
  })

  async function work(t: TestContext, options: WorkerOptions) {
    const worker = await startWorker({ ...options, environment, lease: '5m' })
    t.after(() => worker.drain())
    return worker
  }

  test('a handler that ignores its signal still completes after its timeout', async (t) => {
    const late = job({ name: 'late', timeout: '10ms', run: () => sleep(100) })
    const { id } = await jobs.enqueue(late, undefined)
    await (await work(t, { jobs: [late] })).settle()

    const { status, failures } = (await jobs.get(late, id)) ?? assert.fail()
    assert.deepEqual([status, failures], ['completed', 0])
  })

  test('a schedule that skips missed occurrences is listed with its own expression', async () => {
    const skipping = job({ name: 'skipping' })
    await jobs.schedule(skipping, 'a', { cron: '0 3 * * *', missed: 'skip', input: undefined })

    assert.equal((await jobs.schedules(skipping)).items[0]?.cron, '0 3 * * *')
  })

  const statusesOf = async (declared: Job) =>
    (await jobs.list(declared)).items.map(({ status }) => status)

  test('a chain without retries survives a deploy and a failure, and keeps the stack', async (t) => {
    let starts = 0
    async function readFeed(signal: AbortSignal): Promise<void> {
      if ((starts += 1) === 1) await once(signal, 'abort')
      throw new Error('The feed is down.')
    }
    const scope = { job, readFeed, ...loadRecipe<object>('function withoutRetries', {}) }
    const { poll } = loadRecipe<{ poll: Job<undefined> }>('const poll', scope)
    const { id } = await jobs.enqueue(poll, undefined, { uniqueKey: 'poll' })
    const old = await work(t, { jobs: [poll] })
    await eventually(() => starts === 1)
    await old.drain({ timeout: '1ms' })

    await jobs.enqueue(poll, undefined, { uniqueKey: 'poll' })
    await work(t, { jobs: [poll] })
    const failed = await jobs.wait(poll, id, { timeout: '3m' })

    assert.equal(failed?.error, 'Error: The feed is down.')
    assert.match(failed.stack ?? '', /at readFeed/)
    assert.equal(starts, 2)
    await eventually(async () => {
      await jobs.runNow(poll, { status: 'scheduled' })
      return starts > 2
    })
    await eventually(
      async () => (await statusesOf(poll)).filter((is) => is !== 'failed').length === 1,
    )
  })

  test('a schedule of a job without retries survives a deploy and a failure', async (t) => {
    const { withoutRetries } = loadRecipe<{
      withoutRetries: (fail: unknown, work: () => Promise<void>) => Promise<void>
    }>('function withoutRetries', {})
    const occurrences = new Set<number>()
    async function handler(scheduledAt: Date | undefined, signal: AbortSignal): Promise<void> {
      const isFirst = occurrences.size === 0
      occurrences.add(Number(scheduledAt))
      if (isFirst) await once(signal, 'abort')
      throw new Error('The handler has failed.')
    }
    const tick = job({
      name: 'tick',
      run: ({ fail, scheduledAt, signal }) =>
        withoutRetries(fail, () => handler(scheduledAt, signal)),
    })
    const options = {
      jobs: [tick],
      schedules: [schedule({ name: 'ticks', every: '1s', job: tick })],
    }
    const old = await work(t, options)
    await eventually(() => occurrences.size === 1)
    await old.drain({ timeout: '1ms' })

    await work(t, options)

    await eventually(() => occurrences.size > 1)
  })

  test("a schedule's job with a unique key is dropped while one with that key runs", async (t) => {
    let canEnd = false
    const occurrences = new Set<number>()
    const { purge, weekly } = loadRecipe<{ purge: Job<undefined>; weekly: Schedule }>(
      'const purge',
      {
        job,
        deleteOldRows: () => eventually(() => canEnd),
        schedule: ({ name, run }: { name: string; run: (context: object) => Promise<void> }) =>
          schedule({
            name,
            every: '1s',
            async run(context) {
              await run(context)
              occurrences.add(Number(context.scheduledAt))
            },
          }),
      },
    )
    await jobs.enqueue(purge, undefined, { uniqueKey: 'purge' })
    await work(t, { jobs: [purge], schedules: [weekly] })
    await eventually(() => occurrences.size > 1)

    assert.equal((await statusesOf(purge)).length, 1)
    canEnd = true
    await eventually(async () => (await statusesOf(purge)).length > 1)
  })

  test("onFailed enqueues once after the last attempt, as pg-boss's deadLetter does", async (t) => {
    await boss.createQueue('dead')
    const trial = await startTrial(t, servers, 'pg-boss', "retryLimit: 1, deadLetter: 'dead'")
    await trial.work()
    await trial.finish(await trial.add('throws'))
    const calls: string[] = []
    const { send, dead } = loadRecipe<Record<'send' | 'dead', Job<string>>>('const dead', {
      job,
      upload: () => Promise.reject(new Error(`Attempt ${calls.push('upload')} has failed.`)),
      tellSupport: (file: string) => calls.push(file),
    })
    const { id } = await jobs.enqueue(send, 'report.pdf')
    await (await work(t, { jobs: [send, dead] })).settle({ timeout: '10m' })

    assert.deepEqual([trial.seen.started.length, (await boss.findJobs('dead')).length], [2, 1])
    assert.deepEqual(calls, ['upload', 'upload', 'report.pdf'])
    assert.equal((await jobs.retry(send, id)).changed, 0)
    assert.equal((await jobs.retry(send, id, { allow: ['handled'] })).changed, 1)
  })

  test("a job from SQL needs no worker, and only Graphile Worker's has the transaction's time", async () => {
    const client = await pool.connect()
    try {
      await client.query('begin; select pg_sleep(0.01)')
      const { rows } = await client.query<{ now: Date; created_at: Date }>(
        `select now(), created_at from graphile_worker.add_job('invoice.send')`,
      )
      await client.query(blockWith('hf.enqueue'))
      await client.query('commit')

      const { now, created_at: graphileCreatedAt } = rows[0] ?? assert.fail()
      const [stored] = (await jobs.list(job({ name: 'invoice.send' }))).items
      assert.deepEqual(graphileCreatedAt, now)
      assert.deepEqual([stored?.input, stored?.status], [{ id: 7 }, 'scheduled'])
      assert.ok(Number(stored?.createdAt) > Number(now))
    } finally {
      client.release()
    }
  })
})
