import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { connect, type Job, job, startWorker } from 'holdfast'
import { z } from 'zod'
import { mergePages } from '../../../../src/core/operate/search/search.ts'
import { range } from '../../../conformance/work-queue/rig.ts'
import { runCli } from '../../../support/command-line.ts'
import { freshPostgresUrl } from '../../../support/databases.ts'
import { queryOnce } from '../../../support/postgres-cluster.ts'

const environment = { DATABASE_URL: await freshPostgresUrl() }
const client = connect({ environment })
const { jobs } = client
after(() => client.close())

const LATER = { delay: '1d' } as const
const start = async (...declared: Job[]) => {
  const worker = await startWorker({ jobs: declared, environment, lease: '5m', onLog() {} })
  return { ...worker, [Symbol.asyncDispose]: () => worker.drain() }
}
const idle = (name: string) => job({ name, input: z.unknown(), run() {} })

test('all names can be listed before any table exists', async () => {
  assert.deepEqual(await jobs.list('*'), { items: [], next: undefined, stoppedEarly: false })
})

test('pages of several names and statuses are newest first, by cursor and by offset', async () => {
  const names = [idle('page.a'), idle('page.b')] as const
  for (const n of range(9)) {
    await jobs.enqueue(names[n % 3 === 0 ? 0 : 1], n, n % 2 ? LATER : {})
    // A `Date` cannot tell apart two jobs that were created in the same millisecond.
    await queryOnce(environment.DATABASE_URL, 'select pg_sleep(0.001)')
  }
  await jobs.cancel(names, { input: 4 })
  const inputs: unknown[] = []
  let next: string | undefined
  do {
    const page = await jobs.list(names, { limit: 2, after: next })
    inputs.push(...page.items.map(({ input }) => input))
    next = page.next
  } while (next !== undefined)

  assert.deepEqual(inputs, range(9).toReversed())
  const numbered = await jobs.list(names, { status: 'unfinished', offset: 3, limit: 2 })
  assert.partialDeepStrictEqual(numbered.items, [{ input: 5 }, { input: 3, name: 'page.a' }])
  assert.equal((await jobs.count(names, { status: ['ready', 'canceled'] })).count, 5)
  assert.equal((await jobs.count(names, { status: [] })).count, 0)
  const createdAfter = numbered.items[0]?.createdAt
  assert.equal((await jobs.count(names, { createdAfter })).count, 4)
  const instant = createdAfter?.toTemporalInstant()
  assert.equal((await jobs.count(names, { createdAfter: instant })).count, 4)
  assert.equal((await jobs.count(names, { endedAfter: createdAfter })).count, 1)
  assert.equal((await jobs.count(names, { endedBefore: createdAfter })).count, 0)
})

const pageOf = (cursors: string[], next?: string) => ({
  items: cursors.map((cursor) => ({ cursor })),
  next,
  stoppedEarly: next !== undefined,
})

test('merged pages end where the first shard has stopped', () => {
  assert.deepEqual(mergePages([pageOf(['8', '2']), pageOf(['7'], '5')], 3), pageOf(['8', '7'], '5'))
})

test('a filter on the input tells odd values apart, and no other row fails it', async () => {
  const odd = idle('odd')
  const values = [
    'a\0',
    'a\\u0000',
    'a\u00010000',
    '\ud800',
    '\udc00',
    '\\',
    12n,
    new Date(5),
    12,
    Temporal.PlainDate.from('2027-03-01'),
    Temporal.PlainDate.from('2027-03-02'),
  ]
  await jobs.enqueueMany(
    odd,
    values.map((value) => ({ input: { value, more: [1, 2] } })),
  )

  for (const value of values) {
    const { items } = await jobs.list(odd, { input: { value, more: [2] } })
    assert.deepEqual(
      items.map(({ input }) => input),
      [{ value, more: [1, 2] }],
    )
  }
})

test('a job is found by its key, its unique key, or its ID alone', async () => {
  const keyed = job({ name: 'keyed', input: z.object({ at: z.date() }), key: () => 'k', run() {} })
  const input = { at: new Date(7) }
  const { id } = await jobs.enqueue(keyed, input, { uniqueKey: 'é"', priority: 3, ...LATER })
  await jobs.enqueue(keyed, input, { uniqueKey: 'other' })

  const { items } = await jobs.list(keyed, { uniqueKey: 'é"', key: 'k', input })
  assert.partialDeepStrictEqual(items, [{ id, input, priority: 3, attempts: 0 }])
  assert.equal(items.length, 1)
  assert.partialDeepStrictEqual(await jobs.get('*', id), { name: 'keyed', input })
  assert.equal(await jobs.cancel('*', id), 'canceled')
  assert.equal(await jobs.get('*', 'nonsense'), undefined)
})

test('a mistake in a filter changes nothing', async () => {
  const kept = idle('kept')
  const { id } = await jobs.enqueue(kept, { accountId: 1 })
  const mistakes = [
    undefined,
    {},
    { key: undefined },
    { status: 'ready', tenant: undefined },
    { error: '' },
    { input: {} },
    { input: { accountId: undefined } },
    { accountId: 2 },
  ]

  // @ts-expect-error These are not filters.
  for (const filter of mistakes) await assert.rejects(jobs.cancel(kept, filter), /HoldfastError/)
  await assert.rejects(jobs.cancel([], { status: 'ready' }), { code: 'HF_JOB_INVALID' })
  assert.equal((await jobs.cancel(kept, { id: [] })).changed, 0)
  assert.equal((await jobs.get(kept, id))?.status, 'ready')
})

test('a change spans batches, and reports what it has skipped', async () => {
  const bulk = idle('bulk')
  const entries = range(1_201).map((n) => ({ input: { isKept: n === 600 }, ...LATER }))
  await jobs.enqueueMany(bulk, entries)

  assert.equal((await jobs.cancel(bulk, { input: { isKept: false } })).changed, 1_200)
  const report = await jobs.delete(bulk, { createdAfter: new Date(0) })

  assert.partialDeepStrictEqual(report, { changed: 1_200, skipped: 1, reasons: [{ name: 'bulk' }] })
  assert.equal((await jobs.count(bulk)).count, 1)
})

test('another process awaits, retries, advances and erases jobs', async () => {
  let isDown = true
  const send = job({
    name: 'send',
    input: z.string(),
    result: z.string(),
    key: (to) => to,
    retry: ['1ms'],
    run({ input }) {
      if (isDown) throw new Error(`no route to ${input}`)
      return input
    },
  })
  await using _ = await start(send)
  const [ann, bob] = [await jobs.enqueue(send, 'ann'), await jobs.enqueue(send, 'bob')]
  const later = await jobs.enqueue(send, 'later', LATER)

  const failed = await jobs.wait('*', ann.id)
  await jobs.wait(send, bob.id)
  assert.partialDeepStrictEqual(failed, { status: 'failed', attempts: 2 })
  assert.match(failed?.stack ?? '', /verbs\.pg\.test\.ts/)
  assert.equal((await jobs.count(send, { errorCode: failed?.errorCode ?? '' })).count, 2)
  assert.equal((await jobs.wait(send, later.id, { timeout: '20ms' }))?.status, 'scheduled')

  assert.equal((await jobs.erase(send, { error: 'to bob' })).changed, 1)
  const erased = await jobs.get(send, bob.id)
  assert.partialDeepStrictEqual(erased, { status: 'failed', isErased: true })
  assert.doesNotMatch(JSON.stringify(erased), /bob|verbs/)

  isDown = false
  const report = await jobs.retry(send, { createdAfter: new Date(0) })
  assert.deepEqual([report.changed, report.reasons.map(({ id }) => id)], [1, [bob.id, later.id]])
  assert.equal((await jobs.wait(send, ann.id))?.result, 'ann')

  const waits = range(200).map(() => jobs.wait(send, later.id))
  assert.equal((await jobs.runNow(send, later.id)).changed, 1)
  assert.deepEqual(
    new Set((await Promise.all(waits)).map((each) => each?.result)),
    new Set(['later']),
  )
})

const listOverrides = async (): Promise<string> =>
  (await runCli(['overrides', 'list', 'test/core/jobs/letters'], environment)).out

test('an override from code lasts until it is cleared, and operators see it', async () => {
  const [held, free] = [idle('held'), idle('free')]
  await jobs.override(held, { rate: 2 })
  assert.match(await listOverrides(), /^held.*rate.*until it is cleared/)
  await jobs.override(held, { pause: true }, { reason: 'vendor outage' })
  await using worker = await start(held, free)

  const { id } = await jobs.enqueue(held, 1)
  await jobs.wait(free, (await jobs.enqueue(free, 1)).id)
  assert.equal((await jobs.get(held, id))?.status, 'ready')
  await assert.rejects(jobs.override(held, {}), { code: 'HF_USAGE' })

  await worker.jobs.override(held, null)
  assert.equal((await jobs.wait(held, id))?.status, 'completed')
})

test('schedules are listed in pages', async () => {
  const digest = idle('digest')
  for (const id of ['b', 'a']) await jobs.schedule(digest, id, { cron: '0 9 * * *', input: 1 })

  const first = await jobs.schedules('*', { limit: 1 })
  const second = await jobs.schedules(digest, { after: first.next })

  assert.partialDeepStrictEqual(first.items, [{ name: 'digest', id: 'a', cron: '0 9 * * *' }])
  assert.deepEqual([second.items.map(({ id }) => id), second.next], [['b'], undefined])
})

test('a transaction publishes the progress before it', async () => {
  const seen: unknown[] = []
  const steps = job({
    name: 'steps',
    async run({ id, progress, transaction }) {
      for (const done of range(3)) {
        progress({ done })
        await transaction(() => {})
        seen.push((await jobs.get('*', id))?.progress?.done)
      }
    },
  })
  await using _ = await start(steps)
  await jobs.wait(steps, (await jobs.enqueue(steps)).id)

  assert.deepEqual(seen, [0, 1, 2])
})

const findTables = (key: string) =>
  queryOnce(
    environment.DATABASE_URL,
    ['breaker', 'start', 'turn']
      .map((name) => `select '${name}' from hf.job_${name} as t where t::text like '%${key}%'`)
      .join(' union '),
  )

test('`erase` removes a key from the limits, unless unfinished work has it', async () => {
  const keyed = job({
    name: 'erased.keys',
    input: z.string(),
    key: (input) => input,
    breaker: { failures: 2, cooldown: '10m' },
    rate: { maxPerKey: 5, per: '1h' },
    retry: ['1ms'],
    run: () => assert.fail('down'),
  })
  await using worker = await start(keyed)
  for (const key of ['alice', 'carol']) await jobs.enqueue(keyed, key)
  await worker.settle()
  await worker.drain()
  for (const key of ['alice', 'carol']) await jobs.enqueue(keyed, key)
  await jobs.cancel(keyed, { input: 'alice' })

  assert.equal((await jobs.erase(keyed, { status: 'finished' })).changed, 3)
  assert.deepEqual(await findTables('alice'), [])
  assert.equal((await findTables('carol')).length, 3)
})
