/**
 * Tests each rule of the work queue, for each kind of work.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { suite, test } from 'node:test'
import { HoldfastError } from '../../../src/core/base/errors/error.ts'
import { SCOPE_SQL } from '../../../src/core/queue/limits.ts'
import { engines } from '../../support/databases.ts'
import { byLevel, isFull } from '../../support/level.ts'
import type { Driver, Ending, Work } from './driver.ts'
import { KINDS } from './kinds.ts'
import { DAY, HOUR, keyed, log, MINUTE, range, readLog, SECOND, tenant, WorkRig } from './rig.ts'

type Open = (work?: Partial<Work>, workers?: number) => Promise<WorkRig>

const BROKEN = new TypeError('broken')
const UNREACHABLE = new HoldfastError('HF_DB_UNREACHABLE', { detail: 'the test has cut it off' })
const ONE_SLOT = { concurrency: { perInstance: 1 } }
/** A busy worker waits this long after a claim, so that the next one fills several slots. */
const GATHER_MS = 20
const MANY = byLevel({ push: 1_050, full: 2_500 })

const run = (): Ending => 'done'
const logging = (line: string): Ending => ({ commit: (tx) => log(tx, line) })

/** Lets an item be retried until it has ended, and returns the delays. */
async function followRetries(rig: WorkRig, label: string): Promise<number[]> {
  const delaysMs: number[] = []
  while (delaysMs.length < 100) {
    const { status, dueInMs } = await rig.read(label)
    if (status !== 'scheduled') break
    delaysMs.push(dueInMs)
    await rig.time.advance(dueInMs + 1)
  }
  return delaysMs
}

function states(open: Open, { hasJobFeatures }: Driver): void {
  test('an item is scheduled, ready and running, and is kept for 7 days after its end', async () => {
    await using rig = await open(ONE_SLOT)
    await rig.enqueue([{ label: 'a' }, { label: 'b', delay: '10s' }, { label: 'c', delay: '9d' }])
    await rig.time.advance(9_900)
    await rig.assertItem('b', 'scheduled')
    await rig.time.advance(100)
    await rig.assertItem('b', 'ready')
    await rig.end('a')
    await rig.assertItem('b', 'running')
    await rig.end('b')
    await rig.time.advance(7 * DAY - MINUTE)
    await rig.assertItem('b', 'completed')
    await rig.time.advance(HOUR)
    await rig.assertItem('b', 'deleted')
    await rig.assertItem('c', 'scheduled')
  })

  test('each name has its own 20 slots', async () => {
    await using rig = await open()
    await rig.enqueue(range(21).join(' '))
    await rig.enqueue('other', undefined, 'other')
    await rig.time.advance(GATHER_MS)
    rig.assertStarted(`${range(20).join(' ')} other`)
  })

  if (hasJobFeatures)
    test('a blocked item takes no slot, and a canceled one does not start', async () => {
      await using rig = await open({ concurrency: { perInstance: 2 } })
      for (const label of ['a', 'b']) await rig.enqueue([{ label, uniqueKey: 'k' }])
      await rig.enqueue('c d')
      await rig.assertItem('b', 'blocked')
      await rig.cancel('d')
      await rig.end('a')
      await rig.time.advance(SECOND)
      rig.assertStarted('a c b')
      await rig.assertItem('d', 'canceled')
    })
}

function turns(open: Open, { table, hasJobFeatures }: Driver): void {
  test('tenants, users without one, and items without a user take turns', async () => {
    await using rig = await open({ ...ONE_SLOT, run }, 0)
    await rig.enqueue('t1 t2', tenant('t', 'ada'))
    await rig.enqueue('t3', tenant('t', 'bob'))
    await rig.enqueue('z1 z2', { id: 'zoe' })
    await rig.enqueue('n1 n2')
    await rig.enqueue([{ label: 'a1', priority: 100 }, { label: 'a2' }], { id: 'ada' })
    await rig.addWorker()
    rig.assertStarted('t1 z1 n1 a1 t2 z2 n2 a2 t3')
  })

  test('accounts whose items hang leave slots for another', async () => {
    await using rig = await open()
    for (const name of 'abc')
      await rig.enqueue(
        range(20).map((n) => ({ label: `${name}${n}` })),
        tenant(name),
      )
    await rig.time.advance(GATHER_MS)
    assert.equal(rig.takeStarted().length, 15 + 3 + 1)
    await rig.enqueue('small', tenant('small'))
    await rig.time.advance(GATHER_MS)
    rig.assertStarted('small')
  })

  test('within an account, the priority decides, then the turn of the key, then the age', async () => {
    await using rig = await open({ ...ONE_SLOT, run }, 0)
    await rig.enqueue([
      { label: 'never', key: 'z', priority: 9, delay: '1h' },
      { label: 'z4', key: 'z', delay: '1s' },
      { label: 'low', key: 'a', priority: -1 },
      ...keyed('z1 z2 z3 a1 a2'),
      { label: 'high', key: 'a', priority: 1, delay: new Date(0) },
    ])
    await rig.time.advance(SECOND)
    await rig.addWorker()
    rig.assertStarted('high z1 a1 z2 a2 z3 z4 low')
  })

  for (const line of ['accounts', 'keys']) {
    const enqueue = (rig: WorkRig, labels: string) =>
      line === 'keys' ? rig.enqueue(keyed(labels)) : rig.enqueue(labels, tenant(labels.charAt(0)))

    test(`new ${line} with ever higher names go to the end of the line`, async () => {
      await using rig = await open(ONE_SLOT)
      await enqueue(rig, 'a1 a2 a3 a4')
      for (const label of 'bcdefg') {
        await enqueue(rig, label)
        await rig.end([...rig.running.keys()].join())
      }
      rig.assertStarted('a1 a2 b a3 c d a4')
    })

    test(`${line} keep their places across restarts, and gain none by enqueuing often`, async () => {
      await using rig = await open(ONE_SLOT, 0)
      for (const label of ['c1', 'c2', 'c3', 'a1', 'b1', 'a2']) await enqueue(rig, label)
      for (const label of ['c1', 'a1', 'b1', 'c2', 'a2']) {
        await rig.addWorker()
        await rig.drain()
        await rig.end(label)
        rig.assertStarted(label)
      }
    })

    test(`each of ${MANY} ${line} gets a turn before any gets a second one`, async () => {
      await using rig = await open({ concurrency: { perInstance: MANY / 5 } }, 0)
      const items = range(2 * MANY).map((n) => ({ label: `${n}`, key: `k${Math.floor(n / 2)}` }))
      await (line === 'keys' ? rig.enqueue(items) : rig.enqueueForTenants(items))
      // Each new worker runs nothing and remembers nothing, so only the stored line can decide.
      while (rig.workers.length < 5) await rig.addWorker()
      assert.deepEqual(new Set(rig.takeStarted()), new Set(range(MANY).map((n) => `${2 * n}`)))
    })

    test(`a new worker reaches an item behind many ${line} that are held back`, async () => {
      const count = byLevel({ push: 250, full: 1_000 })
      await using rig = await open({ rate: { maxPerKey: 1, per: '1d' }, run }, 0)
      const items = range(2 * count).map((n) => ({ label: `${n}`, key: `k${n % count}` }))
      await (line === 'keys' ? rig.enqueue(items) : rig.enqueueForTenants(items))
      await rig.addWorker()
      assert.equal(rig.takeStarted().length, count)
      rig.kill()
      await rig.time.advance(HOUR)
      await enqueue(rig, 'z')
      await rig.addWorker()
      rig.assertStarted('z')
    })
  }

  for (const [held, next] of [
    [1, 'low'],
    [1_000, 'b2'],
  ] as const) {
    if (!hasJobFeatures) continue
    test(`a free slot waits while an account's held keys are set aside, but not for long: ${held}`, async () => {
      const options = {
        concurrency: { perInstance: 1 },
        rate: { maxPerKey: 1, per: '1d' },
      } as const
      await using rig = await open(options)
      const items = range(held).map((n) => ({ label: `${n}`, key: `${n}`, priority: 1 }))
      await rig.enqueue([{ label: 'b1', key: 'x' }], tenant('b'))
      await rig.enqueue([...items, { label: 'low', key: 'low' }], tenant('a'))
      await rig.db
        .query(`insert into hf.${table}_start (owner, position, scope, count, window_ms, expires_at)
        select id, 1, ${SCOPE_SQL}, 1, 86400000, now() + interval '1 day' from hf.${table} where priority = 1`)
      await rig.enqueue([{ label: 'b2', key: 'y' }], tenant('b'))
      await rig.end('b1', 'done')
      rig.assertStarted(`b1 ${next}`)
    })
  }

  for (const [concurrency, workers, user] of [
    [{ perInstance: 8 }, 1, tenant('evil')],
    [{ max: 8 }, 2, { id: 'evil' }],
  ] as const)
    test(`an account gets three quarters of ${Object.keys(concurrency).join()}, whatever its keys and priorities`, async () => {
      await using rig = await open({ concurrency }, workers)
      await rig.enqueue(
        range(100).map((n) => ({ label: `${n}`, key: `${n}`, priority: 100 })),
        user,
      )
      assert.equal(rig.takeStarted().length, 6)
      await rig.enqueue('a1 a2 a3', tenant('a'))
      rig.assertStarted('a1')
      await rig.enqueue('b1 b2', tenant('b'))
      rig.assertStarted('b1')
    })
}

function limits(open: Open, { hasJobFeatures }: Driver): void {
  test('concurrency holds across instances, and a canceled item counts until it has stopped', async () => {
    await using rig = await open({ concurrency: { max: 3, maxPerKey: 2 } }, 2)
    await rig.enqueue(keyed('a1 a2 a3'))
    await rig.enqueue(keyed('b1 b2'))
    await rig.cancel('a1')
    await rig.time.advance(5 * SECOND, 4)
    rig.assertStarted('a1 a2 b1')
    await rig.end('b1')
    rig.assertStarted('b2')
    await rig.end('a1')
    rig.assertStarted('a3')
    await rig.assertItem('a1', 'canceled')
  })

  for (const limit of ['max', 'maxPerKey'])
    test(`rate.${limit} holds across instances, in any window`, async () => {
      await using rig = await open({ rate: { [limit]: 2, per: '1m' }, run }, 2)
      await rig.enqueue(keyed('a1'))
      await rig.time.advance(30 * SECOND)
      await rig.enqueue(keyed('a2 a3 a4'))
      await rig.time.advance(29 * SECOND)
      const started = rig.takeStarted()
      assert.equal(started.length, 2)
      await rig.time.advance(5 * SECOND)
      started.push(...rig.takeStarted())
      assert.equal(started.length, 3)
      // Steps on two workers race for a permit, so any run can be the last.
      const last = hasJobFeatures
        ? 'a4'
        : ['a2', 'a3', 'a4'].find((each) => !started.includes(each))
      await rig.assertItem(last ?? assert.fail(), 'ready', { failures: 0 })
      await rig.time.advance(30 * SECOND)
      assert.deepEqual(rig.takeStarted(), [last])
    })

  test('each tenant has its own keys, and without a key the limit applies to each account', async () => {
    await using rig = await open({ concurrency: { maxPerKey: 1 } })
    const users = [tenant('a', 'ada'), tenant('a', 'bob'), tenant('b'), { id: 'c' }, { id: 'd' }]
    for (const [n, user] of users.entries()) await rig.enqueue(keyed(`k${n}`), user)
    rig.assertStarted('k0 k2 k3')
    for (const [n, user] of users.entries()) await rig.enqueue(`n${n}`, user)
    rig.assertStarted('n0 n2 n3 n4')
  })

  test("all users who share a key get its place, despite one user's backlog", async () => {
    await using rig = await open({ concurrency: { maxPerKey: 1 } }, 0)
    await rig.enqueue(
      range(100).map((n) => ({ label: `backlog${n}`, key: 'k' })),
      { id: 'evil' },
    )
    const unserved = new Set(range(20).map((n) => `k${n}`))
    for (const id of unserved) await rig.enqueue(keyed(id), { id })
    await rig.addWorker()
    for (let starts = 0; unserved.size > 0; starts += 1) {
      assert.ok(starts < 60, `${unserved.size} users are still waiting`)
      const [label = '', ...more] = rig.takeStarted()
      assert.deepEqual(more, [])
      unserved.delete(label)
      await rig.end(label)
    }
  })
}

const openBreaker = async (rig: WorkRig): Promise<void> => {
  await rig.enqueue(keyed('a1 a2'))
  for (const label of rig.takeStarted()) await rig.end(label, BROKEN)
  await rig.enqueue(keyed('a3 a4 a5 a6'))
}

function breakers(open: Open, { table, hasJobFeatures }: Driver): void {
  const work = { breaker: { failures: 2, cooldown: '10m' }, retry: ['1d'] } as const

  test('a key that keeps failing gets one attempt per cooldown, until one succeeds', async () => {
    await using rig = await open(work, 2)
    await openBreaker(rig)
    for (const [label, ending] of [
      ['a3', BROKEN],
      ['a4', 'done'],
    ] as const) {
      await rig.time.advance(9 * MINUTE)
      rig.assertStarted('')
      await rig.time.advance(MINUTE + SECOND)
      await rig.time.advance(5 * SECOND)
      rig.assertStarted(label)
      await rig.end(label, ending)
    }
    rig.assertStarted('a5 a6')
  })

  if (hasJobFeatures)
    test('an attempt that neither fails nor succeeds uses up the cooldown too', async () => {
      await using rig = await open(work)
      await openBreaker(rig)
      await rig.time.advance(11 * MINUTE)
      await rig.end('a3', { retryAfter: '1d' })
      rig.assertStarted('a3')
      await rig.time.advance(11 * MINUTE)
      rig.assertStarted('a4')
    })

  test('a success during a shutdown closes the circuit breaker', async () => {
    await using rig = await open(work)
    await openBreaker(rig)
    await rig.time.advance(11 * MINUTE)
    await rig.drain()
    await rig.end('a3')
    await rig.addWorker()
    rig.assertStarted('a3 a4 a5 a6')
  })

  test('only failures in a row count', async () => {
    await using rig = await open({ ...work, ...ONE_SLOT })
    await rig.enqueue(keyed('a0 a1 a2 a3 a4 a5'))
    const neither = hasJobFeatures ? ({ retryAfter: '1d' } as const) : UNREACHABLE
    const endings = [BROKEN, 'done', BROKEN, neither, BROKEN] as const
    for (const [n, ending] of endings.entries()) await rig.end(`a${n}`, ending)
    rig.assertStarted('a0 a1 a2 a3 a4')
  })

  test('the items of a key that is held back are not written to, and delay no others', async () => {
    await using rig = await open(work)
    await openBreaker(rig)
    const versions = `select xmin::text, xmax::text, ctid::text from hf.${table} where status = 'ready' order by id`
    const { rows } = await rig.db.query(versions)
    await rig.time.advance(2 * MINUTE, 4)
    await rig.enqueue([{ label: 'b', key: 'b', priority: -1 }])
    await rig.enqueue(keyed('a7'), tenant('other'))
    rig.assertStarted('b a7')
    assert.equal(rows.length, 4)
    assert.deepEqual((await rig.db.query(versions)).rows, rows)
  })
}

function failures(open: Open, { table, hasJobFeatures }: Driver): void {
  test('the delay doubles from 1 second to 1 hour, and 34 attempts last up to 23 hours', async () => {
    await using rig = await open({ run: () => BROKEN })
    await rig.enqueue('a')
    const delaysMs = await followRetries(rig, 'a')
    for (const [n, ms] of delaysMs.entries()) {
      const fullMs = Math.min(SECOND * 2 ** n, HOUR)
      assert.ok(ms >= fullMs / 2 && ms <= fullMs, `delay ${n} is ${ms} ms`)
    }
    assert.ok(rig.time.nowMs > 14 * HOUR && rig.time.nowMs < 23 * HOUR)
    assert.equal(rig.takeStarted().length, 34)
    await rig.assertItem('a', 'failed', { failures: 34 })
    assert.match((await rig.read('a')).error, /TypeError: broken/)
  })

  test("a list of delays applies exactly, and again after an operator's retry", async () => {
    await using rig = await open({ retry: ['1m', '8d', '5s'], run: () => BROKEN })
    await rig.enqueue('a')
    assert.deepEqual(await followRetries(rig, 'a'), [MINUTE, 8 * DAY, 5 * SECOND])
    await rig.assertItem('a', 'failed', { failures: 4 })
    if (!hasJobFeatures) return
    await rig.retry('a')
    await rig.assertItem('a', 'scheduled', { failures: 1, dueInMs: MINUTE })
  })

  test('a delay of zero in a list retries without a backoff', async () => {
    await using rig = await open({ retry: ['0s', '1h'], run: () => BROKEN })
    await rig.enqueue('a')
    await rig.time.advance(SECOND / 4)
    await rig.assertItem('a', 'scheduled', { failures: 2 })
  })

  test('a timeout fails the attempt of that item only', async () => {
    await using rig = await open({
      ...ONE_SLOT,
      timeout: '5s',
      run: ({ label, useSignal }) =>
        label === 'slow' ? once(useSignal(), 'abort').then(run) : 'done',
    })
    await rig.enqueue('slow next')
    await rig.time.advance(5 * SECOND)
    await rig.assertItem('slow', 'scheduled', { failures: 1 })
    assert.match((await rig.read('slow')).error, /`timeout`/)
    await rig.assertItem('next', 'completed', { failures: 0 })
  })

  test('onFailed runs once, in the transaction that records the last failure', async () => {
    await using rig = await open({
      retry: ['1s'],
      run: () => BROKEN,
      onFailed: (tx, label, error) => log(tx, `${label}: ${error}`),
    })
    await rig.enqueue('a')
    assert.deepEqual(await readLog(rig.db), [])
    await followRetries(rig, 'a')
    await rig.assertItem('a', 'failed', { failures: 2 })
    const { rows } = await rig.db.query(
      `select line, log.xmin = item.xmin as "isAtomic" from log, hf.${table} as item`,
    )
    assert.deepEqual(rows, [{ line: 'a: TypeError: broken', isAtomic: true }])
  })

  test('if onFailed throws, the item is parked alone, and only onFailed runs again', async () => {
    let bad = 'a'
    await using rig = await open({
      retry: ['0s'],
      run: () => BROKEN,
      onFailed: (tx, label) => log(tx, label).then(() => assert.notEqual(label, bad)),
    })
    await rig.enqueue('a b')
    await rig.time.advance(8 * DAY)
    // A workflow retries it like a step.
    await rig.assertItem('a', hasJobFeatures ? 'parked' : 'scheduled')
    bad = ''
    await rig.time.advance(5 * MINUTE)
    await rig.assertItem('a', 'failed', { failures: 2, error: 'TypeError: broken' })
    assert.deepEqual(await readLog(rig.db), ['b', 'a'])
    assert.deepEqual(rig.takeStarted().toSorted(), ['a', 'a', 'b', 'b'])
  })

  test('an unreadable input parks that item alone, until a deploy repairs it', async () => {
    await using rig = await open({ run }, 0)
    await rig.addWorker({ unreadable: 'a' })
    await rig.enqueue('a b')
    await rig.time.advance(8 * DAY)
    rig.assertStarted('b')
    await rig.assertItem('a', 'parked')
    assert.match((await rig.read('a')).error, /does not match its schema/)
    assert.ok(rig.telemetry.some((each) => 'change' in each && each.change === 'parked'))
    await rig.drain()
    await rig.addWorker()
    await rig.time.advance(5 * MINUTE)
    await rig.assertItem('a', 'completed', { failures: 0 })
  })

  if (hasJobFeatures)
    test('a function runs again if its last transaction throws, but not if its result is unstorable', async () => {
      await using rig = await open()
      await rig.enqueue('a b')
      await rig.end('a', 'unstorable')
      await rig.end('b', { commit: (tx) => log(tx, 'b').then(() => Promise.reject(BROKEN)) })
      await rig.time.advance(SECOND)
      rig.assertStarted('a b b')
      await rig.assertItem('a', 'failed')
      assert.deepEqual(await readLog(rig.db), [])
    })

  test('after an outage, only the commit is repeated, and workers let each other renew', async () => {
    await using rig = await open()
    await rig.enqueue('a b')
    await rig.addWorker()
    for (const { process } of rig.workers) process.outage = UNREACHABLE
    await rig.end('a', logging('a'))
    await rig.time.advance(5 * SECOND, 6)
    for (const { process } of rig.workers.toReversed()) {
      process.outage = undefined
      await rig.time.advance(2 * SECOND, 2)
    }
    await rig.time.advance(5 * SECOND)
    await rig.end('b', logging('b'))
    rig.assertStarted('a b')
    assert.deepEqual(await readLog(rig.db), ['a', 'b'])
  })
}

function waiting(open: Open, { hasJobFeatures }: Driver): void {
  const retry = { maxAttempts: 2, maxDuration: '30m' } as const
  const LATER = { retryAfter: '10m' } as const

  if (hasJobFeatures)
    test('retryAfter uses no attempt, and ends at maxDuration', async () => {
      await using rig = await open({ run: () => ({ retryAfter: '1d' }) })
      await rig.enqueue('a')
      assert.deepEqual(
        await followRetries(rig, 'a'),
        range(7).map(() => DAY),
      )
      await rig.assertItem('a', 'failed', { failures: 0 })
      assert.match((await rig.read('a')).error, /retry.maxDuration/)
    })

  if (hasJobFeatures)
    test('an error names its cause, and retryAfter clears it', async () => {
      await using rig = await open({})
      await rig.enqueue('a')
      await rig.end('a', new TypeError('fetch failed', { cause: { code: 'ECONNREFUSED' } }))
      assert.equal((await rig.read('a')).error, 'TypeError: fetch failed (ECONNREFUSED)')
      await rig.time.advance(2 * SECOND)
      await rig.end('a', { retryAfter: '1h' })
      assert.ok(!(await rig.read('a')).error)
    })

  test('work that is turned away uses no attempt, and its delay grows to 5 minutes', async () => {
    await using rig = await open({ retry, run: () => UNREACHABLE })
    await rig.enqueue('a')
    const delaysMs = await followRetries(rig, 'a')
    assert.ok(Math.min(...delaysMs) <= SECOND && Math.max(...delaysMs) <= 5 * MINUTE)
    assert.ok(delaysMs.slice(-4).every((ms) => ms >= 2.5 * MINUTE))
    await rig.assertItem('a', 'failed', { failures: 0 })
  })

  for (const cause of hasJobFeatures ? ['the first failure', 'a new checkpoint'] : [])
    test(`maxDuration begins again at ${cause}`, async () => {
      let runs = 0
      await using rig = await open({
        retry,
        async run({ saveCheckpoint }) {
          runs += 1
          if (cause === 'the first failure') return runs === 4 ? BROKEN : LATER
          await saveCheckpoint(runs < 4 ? 'old' : 'new')
          return LATER
        },
      })
      await rig.enqueue('a')
      await followRetries(rig, 'a')
      assert.equal(Math.round(rig.time.nowMs / MINUTE), 60)
    })

  if (hasJobFeatures)
    test('a pause does not use maxDuration', async () => {
      await using rig = await open({ retry, run: () => LATER })
      await rig.enqueue('a')
      await rig.override({ pause: true })
      await rig.time.advance(25 * MINUTE, 2)
      await rig.assertItem('a', 'ready')
      await rig.time.advance(11 * MINUTE)
      assert.equal((await followRetries(rig, 'a')).length, 2)
    })
}

function crashes(open: Open, { table }: Driver): void {
  test('a lease is renewed, expires after 15 seconds, and then fences its attempt', async () => {
    await using rig = await open()
    await rig.enqueue('a')
    await rig.addWorker()
    await rig.time.advance(5 * SECOND, 5)
    const endOld = rig.running.get('a') ?? assert.fail()
    const { process } = rig.workers[0] ?? assert.fail()
    process.isFrozen = true
    await rig.time.advance(7 * SECOND, 2)
    rig.assertStarted('a')
    await rig.time.advance(1_100)
    rig.assertStarted('a')
    endOld(logging('old'))
    await rig.time.settle()
    await rig.assertItem('a', 'running', { crashes: 1, failures: 0 })
    await rig.end('a', logging('new'))
    assert.deepEqual(await readLog(rig.db), ['new'])
  })

  test('an attempt that has lost its lease is interrupted, and cannot release its item', async () => {
    await using rig = await open({
      run: ({ useSignal }) => once(useSignal(), 'abort').then(() => BROKEN),
    })
    await rig.enqueue('a')
    await rig.db.query(`update hf.${table} set owner = 'other/1'`)
    await rig.time.advance(SECOND, 3)
    assert.ok(rig.telemetry.some((each) => 'change' in each && each.change === 'lease-lost'))
    await rig.assertItem('a', 'running', { failures: 0, dueInMs: 12 * SECOND })
  })

  test('an item that is canceled while it runs does not start again after a crash', async () => {
    await using rig = await open()
    await rig.enqueue('a')
    await rig.cancel('a')
    await rig.crash()
    rig.assertStarted('a')
  })

  test('late-leases-hold-their-names: a new worker starts the items of other names at once', async () => {
    await using rig = await open()
    await rig.enqueue('a')
    rig.assertStarted('a')
    rig.kill()
    await rig.time.advance(16 * SECOND)
    await rig.enqueue('held')
    await rig.enqueue('free', undefined, 'other')

    await rig.addWorker()
    await rig.time.advance(SECOND, 4)
    rig.assertStarted('free')
    await rig.time.advance(SECOND)
    assert.deepEqual(rig.takeStarted().toSorted(), ['a', 'held'])
  })

  test('only crashes in a row count', async () => {
    await using rig = await open()
    await rig.enqueue('a')
    await rig.crash()
    await rig.assertItem('a', 'running', { crashes: 1 })
    await rig.end('a', BROKEN)
    await rig.assertItem('a', 'scheduled', { crashes: 0 })
  })

  test("a crashed item precedes its account's others", async () => {
    await using rig = await open(ONE_SLOT)
    await rig.enqueue('a')
    await rig.enqueue([{ label: 'urgent', priority: 100 }])
    await rig.crash()
    rig.assertStarted('a a')
  })

  test('after two crashes, suspects start one at a time, beside other items', async () => {
    await using rig = await open()
    for (const label of 'ab') await rig.enqueue(label, tenant(label))
    await rig.crash()
    assert.equal(rig.takeStarted().length, 4)
    await rig.crash()
    await rig.enqueue('c')
    // Their leases have expired together, so either suspect can be first.
    const [first, second] = rig.running.has('a') ? (['a', 'b'] as const) : (['b', 'a'] as const)
    rig.assertStarted(`${first} c`)
    await rig.end(first)
    await rig.time.advance(SECOND)
    rig.assertStarted(second)
  })

  test("after three crashes, the account's other items wait up to a minute", async () => {
    await using rig = await open()
    await rig.enqueue('bad', { id: 'ada' })
    await rig.crash()
    await rig.crash()
    rig.kill()
    await rig.enqueue('own', { id: 'ada' })
    await rig.crash()
    await rig.enqueue('foreign', { id: 'bob' })
    await rig.time.advance(59 * SECOND)
    rig.assertStarted('bad bad bad bad foreign')
    await rig.time.advance(2 * SECOND)
    rig.assertStarted('own')
  })

  test('after six crashes, an item is parked until an operator retries it', async () => {
    await using rig = await open()
    await rig.enqueue('a')
    for (let count = 0; count < 6; count += 1) await rig.crash()
    await rig.time.advance(DAY)
    rig.assertStarted('a a a a a a')
    await rig.assertItem('a', 'parked', { failures: 0 })
    await rig.retry('a')
    rig.assertStarted('a')
  })

  test("three parked items stop only their account's work with that name", async () => {
    await using rig = await open()
    await rig.enqueue('a b c', tenant('evil'))
    await rig.db.query(`update hf.${table} set crashes = 5`)
    await rig.crash()
    await rig.time.advance(HOUR)
    await rig.enqueue('stopped', tenant('evil'))
    await rig.enqueue('other', tenant('evil'), 'other')
    await rig.enqueue('foreign', tenant('acme'))
    rig.assertStarted('a b c other foreign')
    await rig.cancel('a')
    await rig.time.advance(2 * SECOND)
    rig.assertStarted('stopped')
  })
}

function shutdowns(open: Open, { hasJobFeatures }: Driver): void {
  if (!hasJobFeatures)
    test('after 5 seconds, an item is handed over, and uses no attempt', async () => {
      await using rig = await open({
        retry: ['1h'],
        run: ({ useSignal }) => once(useSignal(), 'abort').then(() => logging('cut short')),
      })
      await rig.enqueue('a')
      await rig.drain()
      await rig.time.advance(4 * SECOND)
      await rig.assertItem('a', 'running')
      await rig.time.advance(SECOND)
      await rig.assertItem('a', 'ready', { failures: 0, crashes: 0 })
      await rig.addWorker({ run: () => logging('resumed') })
      assert.deepEqual(await readLog(rig.db), ['resumed'])
    })

  if (hasJobFeatures)
    test('after 5 seconds, an item is handed over with its checkpoint, and uses no attempt', async () => {
      await using rig = await open({
        retry: ['1h'],
        async run({ label, checkpoint, saveCheckpoint, useSignal }) {
          if (label === 'new') return 'done'
          if (checkpoint !== undefined) return logging(checkpoint)
          await once(useSignal(), 'abort')
          await saveCheckpoint('resumed')
          return logging('cut short')
        },
      })
      await rig.enqueue('a')
      await rig.drain()
      await rig.enqueue('new')
      await rig.time.advance(4 * SECOND)
      await rig.assertItem('a', 'running')
      await rig.time.advance(SECOND)
      await rig.assertItem('a', 'ready', { failures: 0, crashes: 0 })
      rig.assertStarted('a')
      await rig.addWorker()
      assert.deepEqual(await readLog(rig.db), ['resumed'])
    })
}

function pauses(open: Open): void {
  test('a pause of one name lets running items finish, and new ones be enqueued', async () => {
    await using rig = await open()
    await rig.enqueue('a')
    await rig.override({ pause: true })
    await rig.enqueue('b', tenant('b'))
    await rig.enqueue('other', undefined, 'other')
    await rig.end('a')
    await rig.assertItem('a', 'completed')
    rig.assertStarted('a other')
    await rig.time.advance(HOUR)
    rig.assertStarted('b')
  })

  test('an override limits one tenant or user', async () => {
    await using rig = await open()
    await rig.override({ concurrency: 1 }, ['a', 'b'])
    await rig.enqueue('a1 a2', tenant('a'))
    await rig.enqueue('b1 b2', { id: 'b' })
    await rig.enqueue('c1 c2', tenant('c', 'b'))
    await rig.end('b1')
    rig.assertStarted('a1 b1 c1 c2 b2')
  })

  test('many paused accounts do not delay the one behind them', async () => {
    await using rig = await open({ concurrency: { perInstance: 4 }, run }, 0)
    const paused = range(50).map((n) => `p${n}`)
    await rig.override({ pause: true }, paused)
    await rig.enqueueForTenants(paused.map((key) => ({ label: key, key })))
    await rig.enqueue('a', tenant('z'))
    await rig.addWorker()
    rig.assertStarted('a')
    await rig.time.advance(HOUR)
    assert.deepEqual(new Set(rig.takeStarted()), new Set(paused))
  })
}

function ownership(open: Open, { table }: Driver): void {
  test('a shard claims only the items of buckets that it owns', async () => {
    await using rig = await open({ ...ONE_SLOT, run }, 0)
    await rig.enqueue('0 1 2 3 4')
    await rig.db.query(
      `insert into hf.shard_bucket values (1, 'incoming', 0), (2, 'sealed', 0), (3, 'moved', 0), (4, 'owned', 0)`,
    )
    for (const n of range(5))
      await rig.db.query(`update hf.${table} set bucket = ${n} where id = $1`, [rig.idOf(`${n}`)])
    await rig.addWorker()
    rig.assertStarted('4')
    await rig.db.query(`update hf.shard_bucket set state = 'owned' where bucket = 1`)
    await rig.time.advance(2 * SECOND)
    rig.assertStarted('1')
  })

  test('after a restore, a shard claims nothing until it has checked its buckets', async () => {
    await using rig = await open()
    const setChecked = (isChecked: boolean) =>
      rig.db.query(
        `create or replace function hf.is_ownership_checked() returns boolean language sql stable as 'select ${isChecked}'`,
      )
    await setChecked(false)
    await rig.enqueue('a')
    rig.assertStarted('')
    await setChecked(true)
    await rig.time.advance(2 * SECOND)
    rig.assertStarted('a')
  })

  test('the copy of a running item that a move brings counts only toward the limit of its key', async () => {
    await using rig = await open({ concurrency: { max: 1, maxPerKey: 1 } })
    await rig.enqueue(keyed('a1'))
    await rig.db.query(`insert into hf.shard_bucket values (1, 'incoming', 0)`)
    await rig.db.query(`update hf.${table} set bucket = 1`)
    await rig.enqueue(keyed('a2 b'))
    rig.assertStarted('a1 b')
  })
}

/** It needs two connections. */
function locks(open: Open, { table }: Driver): void {
  test('a claim skips an item that another transaction has locked', async () => {
    await using rig = await open({ run }, 0)
    await rig.enqueue('a b')
    await rig.whileOpen(
      (tx) => tx.query(`select from hf.${table} where id = $1 for update`, [rig.idOf('a')]),
      () => rig.addWorker(),
    )
    rig.assertStarted('b')
    await rig.time.advance(2 * SECOND)
    rig.assertStarted('a')
  })
}

const SECTIONS = [states, limits, breakers, failures, waiting, crashes, shutdowns, pauses]

/** The claim alone decides these, so a push checks them for one kind. */
const CLAIM_SECTIONS = [turns, ownership]

for (const engine of engines)
  for (const [index, kind] of KINDS.entries())
    for (const section of [
      ...SECTIONS,
      ...(isFull || index === 0 ? CLAIM_SECTIONS : []),
      ...(engine.isConcurrent ? [locks] : []),
    ])
      suite(`${section.name} of ${kind.name} on ${engine.name}`, () => {
        section((work, workers) => WorkRig.open(engine, kind, work, workers), kind)
      })
