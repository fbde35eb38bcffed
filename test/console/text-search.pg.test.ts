/** The operations behind the console's search box. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { job, workflow } from 'holdfast'
import { z } from 'zod'
import { byLevel } from '../support/level.ts'
import { openStoredWork } from './stored-work.ts'

const mail = job({ name: 'mail', input: z.any(), key: () => 'smtp-7', run() {} })
const claim = workflow({ name: 'claim', input: z.string(), id: (id) => id, async run() {} })

test('work is found by its ID, keys, tenant and input, and payloads need their permission', async (t) => {
  const { start, operate } = await openStoredWork(t)
  const { jobs, workflows } = await start({ jobs: [mail], workflows: [claim] })
  const input = {
    lines: [{ to: 'Ada+x@example.com', note: 'a "quoted" C:\\path\nsecond \0 東京都' }],
    customer: 'c12',
    amounts: [4711, 9_007_199_254_740_993n],
    at: new Date('2027-03-04T05:06:07Z'),
  }
  const { id } = await jobs.enqueue(mail, input, { tenant: 'a/b', uniqueKey: 'welcome-1' })
  await workflows.start(claim, 'r1', { tenant: 'a/b' })
  await workflows.start(claim, 'r1', { tenant: null })
  const find = async (text: string, canReadPayloads = true): Promise<string[]> => {
    const ids = new Set<string>()
    for (const name of ['jobs.find', 'workflows.find'] as const)
      for (const by of ['id', 'tenant', 'content']) {
        const { items, next } = await operate(name, { text, by }, canReadPayloads)
        assert.equal(next, null)
        if (!canReadPayloads) assert.doesNotMatch(JSON.stringify(items), /smtp|example/)
        for (const item of items) ids.add(item.id)
      }
    return [...ids].toSorted()
  }

  for (const text of [id, id.toUpperCase(), id.slice(-8)])
    assert.deepEqual(await find(text, false), [id], text)
  assert.deepEqual(await find('a/b', false), [id, '@a%2Fb/r1'])
  assert.deepEqual(await find('r1', false), ['@a%2Fb/r1', 'r1'])
  assert.deepEqual(await find('@a%2Fb/r1', false), ['@a%2Fb/r1'])
  const strings = ['ada+x@example.com', 'example.com', '"quoted" C:\\path', 'second', '東京', 'c12']
  const others = ['smtp-7', 'welcome-1', '4711', '9007199254740993', '2027-03-04T05:06:07.000Z']
  for (const text of [...strings, ...others]) {
    assert.deepEqual(await find(text), [id], text)
    assert.deepEqual(await find(text, false), [], text)
  }
  for (const text of [
    'c1',
    '471',
    '900719925474099',
    '.*',
    '%',
    "'",
    '(',
    '***=',
    'ffffffff-ffff-ffff-ffff-ffffffffffff',
  ])
    assert.deepEqual(await find(text), [], text)
})

test('among many jobs and tenants, an ID is found at once, and other searches continue', async (t) => {
  const { start, operate, database } = await openStoredWork(t)
  const worker = await start({ jobs: [mail] })
  const options = { tenant: 'zeta', uniqueKey: 'oldest', delay: '1h' } as const
  const { id } = await worker.jobs.enqueue(mail, 'needle', options)
  await worker.drain()
  await database.query(
    `insert into hf.job (name, tenant, id, status, input, enqueued_at, expires_at)
     select 'a' || n % 2, 't' || n % 12000, gen_random_uuid(), 'completed', '"hay"',
       now() + n * interval '1 ms', now() + interval '1 day'
     from generate_series(1, $1::int) as n`,
    [byLevel({ push: 30_000, full: 300_000 })],
    { timeoutMs: 200_000 },
  )
  await database.query('analyze hf.job')
  const countPages = async (text: string, by: string): Promise<number> => {
    let after: string | undefined
    for (let pages = 1; ; pages += 1) {
      const { items, next, stoppedEarly } = await operate('jobs.find', { text, by, after })
      if (items.some((each) => each.id === id)) return pages
      assert.ok(stoppedEarly && next !== null && next !== after)
      after = next
    }
  }

  assert.equal(await countPages(id, 'id'), 1)
  assert.equal(await countPages('zeta', 'tenant'), 1)
  assert.equal(await countPages('oldest', 'id'), 2)
  assert.ok((await countPages('needle', 'content')) > 1)
})
