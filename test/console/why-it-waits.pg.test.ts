/** Holds work back in each way that the engine can, and asks the database why it waits. */
import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { job, workflow } from 'holdfast'
import { z } from 'zod'
import { runCli } from '../support/command-line.ts'
import { eventually } from '../support/eventually.ts'
import { openStoredWork } from './stored-work.ts'

const keyed = { input: z.string(), key: (input: string) => input }

function fail(): never {
  throw new Error('The secret vendor is down.')
}

async function open(t: TestContext) {
  const stored = await openStoredWork(t)
  const show = (name: string, id: string) =>
    stored.operate(name === 'claim' ? 'workflows.show' : 'jobs.show', { name, id }, false)
  /** Waits until exactly these reasons are given. */
  const expect = ({ name }: { name: string }, { id }: { id: string }, ...patterns: RegExp[]) =>
    eventually(async () => {
      const { waitsFor, status, error } = await show(name, id)
      const lines = waitsFor.map(({ kind, text }) => `${kind}: ${text}`)
      assert.equal(lines.length, patterns.length, [id, status, error, ...lines].join('\n'))
      for (const [index, pattern] of patterns.entries()) assert.match(lines[index] ?? '', pattern)
      assert.doesNotMatch(lines.join(), /secret/)
      return waitsFor
    })
  return { ...stored, expect }
}

test('a delay, a retry, a pause and a breaker are told apart', async (t) => {
  const { start, expect, operate } = await open(t)
  const mail = job({ name: 'mail', ...keyed, retry: ['1h'], run: fail })
  const poll = job({ name: 'poll', run: ({ retryAfter }) => retryAfter('1h') })
  const breaker = { failures: 1, cooldown: '1h' } as const
  const hook = job({ name: 'hook', ...keyed, retry: ['2h'], breaker, run: fail })
  const { jobs } = await start({ jobs: [mail, poll, hook] })

  const delay = new Date('2099-01-01')
  const later = await jobs.enqueue(mail, 'a', { delay, tenant: 'acme' })
  assert.equal((await expect(mail, later, /^delay: It is scheduled/))[0]?.untilMs, delay.getTime())
  await expect(poll, await jobs.enqueue(poll), /^delay: .*retryAfter/)
  const retried = await jobs.enqueue(mail, 'a')
  await expect(mail, retried, /^delay: .*retry after/)

  await jobs.override(mail, { pause: true }, { tenant: 'acme', reason: 'unpaid' })
  await expect(mail, later, /^pause: .*for acme by the application \(unpaid\)/, /^delay/)
  await expect(mail, retried, /^delay/)
  await jobs.override(mail, null, { tenant: 'acme' })
  await expect(mail, later, /^delay/)

  // The cooldown ends before this job is due, so the breaker is not why it waits.
  const first = await jobs.enqueue(hook, 'secret')
  await expect(hook, await jobs.enqueue(hook, 'secret', { delay: '30m' }), /^delay/, /^breaker/)
  await expect(hook, first, /^delay/)
  await expect(hook, await jobs.enqueue(hook, 'other', { delay: '30m' }), /^delay/)
  const held = await jobs.enqueue(hook, 'secret')
  await expect(hook, held, /^breaker: .*for its key is open/)
  assert.equal((await operate('jobs.retry', { name: 'hook', id: held.id })).count, 1)
})

test('each limit is named, and so is the job with the same unique key', async (t) => {
  const { start, expect, database, held, release } = await open(t)
  const cases = [
    [{ concurrency: { max: 1 } }, /^limit: The `concurrency.max` of 1/],
    [{ concurrency: { max: 2 } }, /^limit: The account acme .*`concurrency.max` of 2/],
    [{ concurrency: { maxPerKey: 1 } }, /^limit: .*maxPerKey` of 1 for its key/],
    [{ concurrency: 1 }, /^limit: Each worker.*perInstance` of 1/],
    [{ concurrency: 2 }, /^limit: The account acme .*perInstance` of 2/],
    [{ rate: { max: 1, per: '1h' } }, /^limit: .*rate.max` of 1 per 3600 s/],
    [{ rate: { maxPerKey: 1, per: '1h' } }, /^limit: .*1 per 3600 s for its key/],
  ] as const
  const limited = cases.map(([options, pattern], index) => ({
    declared: job({ name: `limited${index}`, ...keyed, ...options, run: () => held }),
    pattern,
  }))
  const sync = job({ name: 'sync', ...keyed, onDuplicate: 'replace', run: () => held })
  const { jobs } = await start({ jobs: [sync, ...limited.map(({ declared }) => declared)] })

  await Promise.all(
    limited.map(async ({ declared, pattern }) => {
      const enqueue = () => jobs.enqueue(declared, 'secret', { tenant: 'acme' })
      await expect(declared, await enqueue())
      await expect(declared, await enqueue(), pattern)
      await expect(declared, await enqueue(), pattern, /^earlier-item: At least 1 job is ahead/)
    }),
  )

  // A second worker with free slots means that `perInstance` is not the obstacle.
  await database.query(`insert into hf.job_process (id, name, names, seen_at)
    values (gen_random_uuid(), 'idle', '["limited3"]', now() + interval '1 hour')`)
  const { declared } = limited[3] ?? assert.fail()
  await expect(declared, await jobs.enqueue(declared, 'other'), /^turn/)

  const first = await jobs.enqueue(sync, 'a', { uniqueKey: 'secret' })
  await expect(sync, first)
  const second = await jobs.enqueue(sync, 'b', { uniqueKey: 'secret' })
  assert.equal((await expect(sync, second, /^earlier-item: .*unique key/))[0]?.jobId, first.id)
  release()
  await expect(sync, second)
})

test('an ordered job names the job that holds its key, and how to skip that', async (t) => {
  const { start, expect, operate } = await open(t)
  const track = job({
    name: 'track',
    ...keyed,
    ordered: true,
    retry: ['1h'],
    run: ({ attempt, fail: giveUp }) => (attempt === 1 ? fail() : giveUp('no')),
  })
  const flush = job({ name: 'flush', batch: { maxWait: '1h', run() {} } })
  const worker = await start({ jobs: [track, flush] })
  const first = await worker.jobs.enqueue(track, 'secret')
  const second = await worker.jobs.enqueue(track, 'secret')

  const [reason] = await expect(track, second, /^earlier-item: .*waits for a retry.*cancel it/)
  assert.equal(reason?.jobId, first.id)
  await worker.jobs.runNow(track, first.id)
  await expect(track, second, /^earlier-item: .*has failed.*dismiss it/)
  assert.match(
    (await operate('jobs.show', { name: 'track', id: first.id })).remark ?? '',
    /holds back its key/,
  )
  await worker.jobs.dismiss(track, first.id)
  await expect(track, second, /^delay: .*retry after/)

  const waiting = await worker.jobs.enqueue(flush)
  await expect(flush, waiting, /^delay: .*batch to fill/)
  await worker.settle()
  assert.equal((await worker.jobs.get(flush, waiting.id))?.status, 'completed')
})

test('a missing worker is reported, and a limit that one release lacks is not blamed', async (t) => {
  const { start, expect, database } = await open(t)
  const mail = job({ name: 'mail', rate: { max: 1, per: '1h' }, run() {} })
  const worker = await start({ jobs: [mail] })
  await expect(mail, await worker.jobs.enqueue(mail))
  const waiting = await worker.jobs.enqueue(mail)
  await expect(mail, waiting, /^limit/)

  await database.query(`insert into hf.job_worker (id, service, versions, limits, seen_at)
    select 'canary', service, versions, limits #- '{mail,starts}', now() + interval '1 hour' from hf.job_worker`)
  await expect(mail, waiting, /^turn: .*no certain obstacle/)
  await database.query(`update hf.job set version = 2 where id = $1`, [waiting.id])
  await expect(mail, waiting, /^no-worker: .*version 2.*only know version 1/)

  await worker.drain()
  await database.query(`update hf.job_worker set seen_at = now() - interval '1 minute'`)
  await expect(mail, waiting, /^no-worker: No live worker/)
  await database.query(`update hf.job set status = 'running', owner = 'dead' where id = $1`, [
    waiting.id,
  ])
  await expect(mail, waiting, /^no-worker/, /lease has expired/)
})

test('a run names the steps that it waits for, and what holds its queue back', async (t) => {
  const { start, expect } = await open(t)
  const check = job({ name: 'check', input: z.string(), retry: ['1h'], run: fail })
  const claim = workflow({
    name: 'claim',
    input: z.string(),
    id: (id) => id,
    events: { approved: z.object({}) },
    async run(w, id) {
      if (id === 'sleep') await w.sleep('rest', '1h')
      if (id === 'event') await w.wait('approval', 'approved', { timeout: '1h' })
      if (id === 'child') await w.child('verify', check, id)
      if (id === 'retry') await w.step('pay', fail, { retry: ['1h'] })
      if (id === 'bug') fail()
    },
  })
  const { workflows } = await start({ jobs: [check], workflows: [claim] })
  const cases = {
    sleep: /^delay: The step 'rest' sleeps/,
    event: /^event: The step 'approval'/,
    child: /^children: The step 'verify'/,
    retry: /^delay: The step 'pay' waits for a retry/,
    bug: /^operator: It is parked/,
  }
  for (const id of Object.keys(cases)) await workflows.start(claim, id)
  for (const [id, pattern] of Object.entries(cases)) await expect(claim, { id }, pattern)

  await workflows.start(claim, 'later', { delay: '1h' })
  await workflows.override(claim, { pause: true })
  await expect(claim, { id: 'later' }, /^pause/, /^delay: It is scheduled/)
})

function callVendor(id: string): void {
  if (id === 'c1') throw new Error('The vendor answered 503.')
}

test('workflows show prints results, events, and the ID, attempts and error of a child', async (t) => {
  const retry = ['1ms', '1ms', '1h'] as const
  const options = { input: z.string(), id: (id: string) => id }
  const check = job({
    name: 'check',
    input: z.string(),
    retry,
    run: ({ input }) => callVendor(input),
  })
  const review = workflow({
    name: 'review',
    ...options,
    run: (w, id) => w.step('ask', () => callVendor(id), { retry }),
  })
  const claim = workflow({
    name: 'claim',
    ...options,
    events: { approved: z.object({ by: z.string() }) },
    async run(w, id) {
      await w.step('reserve', () => 'reference-4711')
      await w.wait('approval', 'approved', { timeout: '1h' })
      const items = [...Array.from({ length: 25 }, (_, index) => `ok${index}`), id]
      await Promise.all([w.child('check', check, id), w.fanOut('reviews', review, { items })])
    },
  })
  const { start, operate, environment } = await openStoredWork(t)
  const worker = await start({ jobs: [check], workflows: [claim, review] })
  await worker.workflows.start(claim, 'c1')
  await worker.workflows.send(claim, 'c1', 'approved', { by: 'grace' })
  await eventually(async () => {
    const { children } = await operate('workflows.show', { name: 'claim', id: 'c1' })
    const failing = children.filter(
      (each) => each.unfinished === 1 && each.items[0]?.attempts === 3,
    )
    return failing.length === 2
  })
  const [child] = (await worker.jobs.list(check)).items
  await worker.drain()

  const { out } = await runCli(['workflows', 'show', 'claim', 'c1'], environment, 'docs')

  assert.match(out, /reserve.*\n +result +"reference-4711"/)
  assert.match(out, /approval.*\n +event approved +{"by":"grace"}/)
  assert.match(out, new RegExp(`check +${child?.id} +retrying +3 unsuccessful.*answered 503`))
  assert.match(
    out,
    /1 unfinished, 25 completed.*\n.*review +c1 +retrying +3 unsuccessful.*answered 503/,
  )
})
